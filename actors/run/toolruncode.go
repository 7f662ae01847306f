package run

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/sandbox"
)

// A program may have made calls with side effects, so it is never simply run again. After a wait it is replayed with
// the recorded outcomes of its calls, and after a crash its outcome is unknown. programs.go handles its calls.
func init() {
	register(toolkind.RunCode, executor{
		start:       (*callRunner).startProgram,
		execute:     (*callRunner).runProgram,
		resume:      (*callRunner).resumeProgram,
		interrupted: interruptedProgram,
	})
}

// startProgram begins a permitted call of run_code by checking that the sandbox works. The call's start is recorded
// only afterwards, so an unusable sandbox refuses the call.
func (c *callRunner) startProgram(call *toolCall) {
	call.program = &program{replay: newReplay(nil)}
	if !call.in(phasePreparing) {
		c.table.move(call, phasePreparing)
	}
	c.emit(checkSandbox{call.id})
}

func (c *callRunner) runProgram(call *toolCall, _ time.Time) {
	bound := c.turn.offer.Bind(*call.route.Program, c.rules.tenant)
	call.program.unavailable = bound.Unavailable
	program := sandbox.Program{Code: bound.Code, Bindings: bound.Bindings}
	// The program may be stopped for a sub-agent or an approval, and then replayed. Give each execution the same start
	// time and random seed, so that it makes the same calls.
	if c.programs.mayReplay() {
		call.program.version = c.log.Call(call.id).Started.Replay
		program.PackageDefaults = call.program.version == 0
		program.GlobalFloatFormat = call.program.version == 1
		program.PackagePrecision = call.program.version == 2
		program.Start = c.log.Call(call.id).StartedAt
		sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d", c.runID, call.id, program.Start.UnixMilli()))
		program.Seed = binary.BigEndian.Uint64(sum[:])
	}
	c.emit(runProgram{call.id, program, c.programs.mountsFor(call.id)})
}

func (c *callRunner) resumeProgram(call *toolCall, logged journal.Call, routeErr error) {
	switch {
	case !logged.Resumable():
		c.table.move(call, phaseFinishing)
		c.journal.enqueue(interruptedProgram(logged)...)
	case routeErr != nil:
		c.journal.enqueue(journal.SettlePrograms(logged, journalError(routeErr))...)
		c.settle(call, call.startedAt, failed(routeErr))
	default:
		c.programs.replay(call, logged)
	}
}

// interruptedProgram returns the outcomes of a program whose owner crashed, and of its unfinished calls.
func interruptedProgram(call journal.Call) []journal.Entry {
	waiting := call
	waiting.Nested = slices.DeleteFunc(slices.Clone(call.Nested), func(nested journal.Call) bool { return nested.Started != nil })
	outcome := withChangedFiles(interruptedOutcome(call).(journal.ToolCallFinished), call)
	interrupted := interruptedCalls(call)
	outcome = withManyWrites(outcome, withPendingOutcomes(call, interrupted))
	return slices.Concat(interrupted, journal.SettlePrograms(waiting, journalError(errProgramEnded)), []journal.Entry{outcome})
}

// interruptedCalls returns the outcomes of a program's calls that were in flight when its owner crashed.
func interruptedCalls(program journal.Call) (entries []journal.Entry) {
	for _, nested := range program.Nested {
		if nested.Started != nil && nested.Finished == nil && !nested.Delegated() {
			entries = append(entries, interruptedOutcome(nested))
		}
	}
	return entries
}
