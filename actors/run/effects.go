package run

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/internal/turn/modelcall"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/output"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// effect is something that the machine wants done; the actor does it.
type effect interface{ isEffect() }

type (
	// appendEntries writes to the journal.
	appendEntries struct {
		expected int64
		entries  []journal.Entry
	}
	// readOn reads what others have written to the journal.
	readOn struct{ after int64 }
	// published tells those who follow the Run of a record in the journal.
	published struct{ record *journal.Record }
	// armDeadline sets the Run's alarm.
	armDeadline struct{ at time.Time }
	// armRetry sets the timer of a wait in memory.
	armRetry struct{ at time.Time }
	// findTarget makes a server's key, which resolves its credential.
	findTarget struct {
		purpose purpose
		server  *spec.Server
		// after is the delay before a call is sent again.
		after time.Duration
	}
	// findTargetLater is asked back with findAgain after a while.
	findTargetLater struct {
		findAgain
		after time.Duration
	}
	// getCatalogue asks the pool.
	getCatalogue struct {
		requestID string
		target    *messages.Target
		view      *messages.View
		// optional means that the turn waits only briefly.
		optional bool
	}
	// askModel sends the turn's request.
	askModel struct {
		request int
		step    modelcall.Step
	}
	// prepareCall checks a call's arguments against the tool's schema, has the policy
	// judge it and makes its server's key; server is nil for a host tool.
	prepareCall struct {
		purpose   purpose
		tool      offer.Tool
		arguments json.RawMessage
		server    *spec.Server
	}
	// sendCall asks the pool.
	sendCall struct {
		callID     string
		target     *messages.Target
		tool       string
		arguments  json.RawMessage
		repeatable bool
		// timeout is the server's own limit; 0 for none.
		timeout time.Duration
		// input answers a server that asked for input; nil for a first call.
		input *messages.InputResponse
		// detach means that the Run polls a task itself. If task is set, this is such a poll.
		detach bool
		task   *journal.Task
	}
	// cancelTasks asks the servers to cancel the tasks of these calls.
	cancelTasks struct{ calls []journal.Call }
	// runHostTool runs a tool of the embedding program.
	runHostTool struct {
		callID, name string
		arguments    json.RawMessage
		// uninterruptible says that stopWork does not end it.
		uninterruptible bool
	}
	// readOutput reads a part of a large result.
	readOutput struct {
		callID string
		// text is the result, or its excerpt if full is set.
		text    string
		full    *model.FullText
		request output.Request
	}
	// checkSandbox asks whether programs can be run.
	checkSandbox struct{ callID string }
	// runProgram runs one; endProgram ends it, whose word still comes.
	runProgram struct {
		callID  string
		program sandbox.Program
	}
	endProgram struct{ callID string }
	// answerProgram answers the nth call of a program.
	answerProgram struct {
		callID string
		n      int
		// result is the call's outcome, and seq the number of its record.
		result *journal.ToolCallFinished
		seq    int64
	}
	// armProgram sets the alarm of the calls that a program has left behind.
	armProgram struct {
		callID string
		after  time.Duration
	}
	// cancelCall tells the pool that nobody waits any more.
	cancelCall struct {
		callID string
		target *messages.Target
	}
	// stopWork cancels the Run's own work: model, host tools, preparations.
	stopWork struct{}
	// giveUp stops without an end in the journal, because the journal refused.
	giveUp struct{ err error }
	// rested stops the actor of a Run that waits, handedOver that of a Run with which
	// another process goes on.
	rested     struct{}
	handedOver struct{}
	// stop stops the actor.
	stop struct{}
)

func (appendEntries) isEffect()   {}
func (readOn) isEffect()          {}
func (published) isEffect()       {}
func (armDeadline) isEffect()     {}
func (armRetry) isEffect()        {}
func (findTarget) isEffect()      {}
func (findTargetLater) isEffect() {}
func (getCatalogue) isEffect()    {}
func (askModel) isEffect()        {}
func (prepareCall) isEffect()     {}
func (sendCall) isEffect()        {}
func (runHostTool) isEffect()     {}
func (readOutput) isEffect()      {}
func (checkSandbox) isEffect()    {}
func (runProgram) isEffect()      {}
func (endProgram) isEffect()      {}
func (answerProgram) isEffect()   {}
func (armProgram) isEffect()      {}
func (cancelCall) isEffect()      {}
func (cancelTasks) isEffect()     {}
func (stopWork) isEffect()        {}
func (giveUp) isEffect()          {}
func (rested) isEffect()          {}
func (handedOver) isEffect()      {}
func (stop) isEffect()            {}

// purpose says what a target is wanted for.
type purpose struct {
	// turn and index name a server in a turn's resolution.
	turn, index int
	// callID names a call; "" for a resolution.
	callID string
}

func forCatalogue(turn, index int) purpose { return purpose{turn: turn, index: index} }

func forCall(callID string) purpose { return purpose{callID: callID} }

func (p purpose) String() string {
	if p.callID != "" {
		return "call " + p.callID
	}
	return fmt.Sprintf("turn %d server %d", p.turn, p.index)
}
