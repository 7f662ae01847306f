package scheduler

import (
	"context"

	"github.com/psych-systems/psych-go/actors/run"
)

// drop is the event that [Scheduler.Drop] posts. It stops the Run's actor, and passes err to the Ended method of the
// Run's [Handle].
type drop struct {
	request
	id  string
	err error
}

// Drop stops a Run's actor without writing anything, waits until it has stopped or ctx is done, and closes the Run's
// [Handle] with the error err. Use it when the records in memory no longer match the store, as after a database
// failover that lost commits. If the stored Run is unfinished, the next reconciliation finds it.
func (s *Scheduler) Drop(ctx context.Context, id string, err error) {
	replyTo := make(request, 1)
	s.call(ctx, replyTo, drop{replyTo, id, err})
}

func (m *machine) onDrop(e drop) {
	r := m.runs[e.id]
	if r != nil && r.phase == executing {
		r.dropped = &e
		m.emit(forward{run.Abandon{RunID: e.id}})
		return
	}
	m.finishDrop(r, e)
}

// finishDrop completes a call of [Scheduler.Drop] once the Run has no actor: it removes the Run from the machine,
// schedules a reconciliation and responds to the caller. r is nil if the machine does not know the Run.
func (m *machine) finishDrop(r *entry, e drop) {
	m.discardLog(e.id)
	if r != nil {
		m.forget(r, e.err)
	}
	m.reconcileSoon()
	m.reply(e.request, response{})
}
