package run

import (
	"fmt"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Follower is told what becomes of one Run, on the actor's goroutine; it must
// not block.
type Follower interface {
	// Recorded is told of each record once it is in the journal, in order. After
	// a restart it is told of earlier ones again. If the store is a [journal.Pager],
	// the records are abridged.
	Recorded(record journal.Record)
	// Said is told each piece of the model's text as it arrives, on the goroutine
	// of the model call.
	Said(piece string)
	// Ended is told once that nothing more will be recorded here: nil when the
	// end is in the journal or the Run rests, else why not.
	Ended(err error)
}

// lastWord is a Run's follower as its supervisor tells it: the end is told once,
// by whoever knows it first, and a follower that panics costs its own Run only.
type lastWord struct {
	Follower
	once   sync.Once
	spoken atomic.Bool
	logger *zap.Logger
}

// said reports whether the end has been told.
func (l *lastWord) said() bool { return l.spoken.Load() }

// Ended implements [Follower].
func (l *lastWord) Ended(err error) {
	l.spoken.Store(true)
	l.once.Do(func() { l.protect(func() { l.Follower.Ended(err) }) })
}

// resetText tells a follower that has a TextReset method that the text of the current model
// response is void.
func resetText(follower Follower) {
	if resetter, ok := unwrap(follower).(interface{ TextReset() }); ok {
		resetter.TextReset()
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

// ProgressFollower is an optional interface of a [Follower].
type ProgressFollower interface {
	Progressed(progress Progress)
}

func (r *run) onProgress(report *messages.CallProgress) {
	if report.GetResultWaits() {
		if _, pending := r.overdue[callOverdue{report.GetCallId()}]; pending && r.machine.ending == nil {
			r.setTimer(r.deadline.Sub(r.deps.Clock())+grace, callOverdue{report.GetCallId()})
		}
		return
	}
	follower, follows := unwrap(r.drive.Follower).(ProgressFollower)
	if call, active := r.machine.table.find(report.GetCallId(), phasesActive); active && follows {
		follower.Progressed(Progress{call.id, call.route.Tool.Public, report.GetProgress(), report.GetTotal(), report.GetMessage()})
	}
}

func unwrap(follower Follower) Follower {
	if last, ok := follower.(*lastWord); ok {
		return last.Follower
	}
	return follower
}

// catchUp tells the records that the Run's actor did not live to tell.
func (l *lastWord) catchUp(records []journal.Record) {
	for _, record := range records {
		l.protect(func() { l.Follower.Recorded(record) })
	}
}

func (l *lastWord) protect(tell func()) {
	defer func() {
		if reason := recover(); reason != nil {
			l.logger.Error("a follower panicked", zap.String("reason", fmt.Sprint(reason)), zap.Stack("stack"))
		}
	}()
	tell()
}
