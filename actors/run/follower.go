package run

import (
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Follower receives the events of one Run. Its methods must not block. Except for Said, they are called on an
// actor's goroutine.
type Follower interface {
	// Recorded is called for each record once it is in the journal, in order. After a restart, earlier records
	// are delivered again. If the store is a [journal.Pager], the records are abridged.
	Recorded(record journal.Record)
	// Said is called with each delta of the model's text, on the goroutine of the model request.
	Said(piece string)
	// Ended is called once, when this process stops executing the Run. err is nil if the Run has finished, is suspended
	// or waits for a later retry. Otherwise err is the reason, such as a handover to another process.
	Ended(err error)
}

// safeFollower is the supervisor's wrapper of a Follower. It delivers Ended only once, and keeps a panicking
// follower from crashing the supervisor.
type safeFollower struct {
	Follower
	once   sync.Once
	ended  atomic.Bool
	runID  string
	logger *zap.Logger
}

func (l *safeFollower) hasEnded() bool { return l.ended.Load() }

// Ended implements [Follower].
func (l *safeFollower) Ended(err error) {
	l.ended.Store(true)
	l.once.Do(func() { l.protect(func() { l.Follower.Ended(err) }) })
}

// resetText calls the follower's TextReset method, if it has one, to discard the text of the current model
// response.
func resetText(follower Follower) {
	if resetter, ok := unwrap(follower).(interface{ TextReset() }); ok {
		resetter.TextReset()
	}
}

// showReasoning passes a delta of the model's reasoning to the follower's Reasoned method, if it has one.
func showReasoning(follower Follower, delta string) {
	if receiver, ok := unwrap(follower).(interface{ Reasoned(delta string) }); ok {
		receiver.Reasoned(delta)
	}
}

// Progress is a server's report on a call in flight. It is not recorded, and reports may be dropped.
type Progress struct {
	CallID string
	// Tool is the name that the model uses.
	Tool string
	// Progress is the work done so far, out of Total. Total is 0 if unknown. Both are 0 for the
	// status message of a task.
	Progress, Total float64
	// Message is untrusted text from the server. It may be empty.
	Message string
}

// ProgressFollower is an optional interface of a [Follower] that wants the servers' progress reports on tool calls.
type ProgressFollower interface {
	Progressed(progress Progress)
}

// onProgress handles a report from the pool about a request in flight. A report that a tool listing is queued, or that
// a call's result is waiting for memory, adjusts that request's timeout. Any other report is a server's progress, and
// goes to the follower if that is a [ProgressFollower].
func (r *run) onProgress(report *messages.CallProgress) {
	if report.Queued != nil {
		r.onListingQueued(report.GetCallId(), report.GetQueued())
		return
	}
	if report.GetStalled() {
		r.resetListingTimeout(report.GetCallId(), toolcall.SlowServerWait)
		return
	}
	if report.GetResultWaits() {
		if _, pending := r.timeouts[callOverdue{report.GetCallId()}]; pending && r.machine.ending == nil {
			r.setTimer(r.deadline.Sub(r.deps.Clock())+responseGrace, callOverdue{report.GetCallId()})
		}
		return
	}
	follower, follows := unwrap(r.drive.Follower).(ProgressFollower)
	if call, active := r.machine.table.find(report.GetCallId(), phasesActive); active && follows {
		follower.Progressed(Progress{call.id, call.route.Tool.Public, report.GetProgress(), report.GetTotal(), report.GetMessage()})
	}
}

func unwrap(follower Follower) Follower {
	if safe, ok := follower.(*safeFollower); ok {
		return safe.Follower
	}
	return follower
}

// catchUp delivers a Run's records to the follower after the Run's actor has died, because the actor may not
// have delivered all of them.
func (l *safeFollower) catchUp(records []journal.Record) {
	for _, record := range records {
		l.protect(func() { l.Follower.Recorded(record) })
	}
}

func (l *safeFollower) protect(notify func()) {
	defer func() {
		if reason := recover(); reason != nil {
			panics.Log(l.logger, "a follower panicked", reason, zap.String("run", l.runID))
		}
	}()
	notify()
}

// logPanic logs a panic of the Run's actor, and then panics again for the supervisor, which does not see the stack. The
// actor calls some of the embedding program's callbacks, such as the one for progress.
func (r *run) logPanic() {
	if reason := recover(); reason != nil {
		panics.Log(r.deps.Logger, "actor panicked", reason, zap.String("tenant", r.drive.Scope.Tenant), zap.String("run", r.drive.RunID))
		panic(reason)
	}
}
