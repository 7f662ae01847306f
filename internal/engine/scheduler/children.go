package scheduler

import (
	"context"
	"errors"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

type (
	// adopt is the event that [Scheduler.Adopt] posts. It makes this process responsible for claiming the Run.
	adopt struct{ id, tenant string }
	// wakeParent is the effect that notifies a parent, through the store, that its child has finished or is suspended.
	// If the parent can then continue, an adopt event follows.
	wakeParent struct {
		child, tenant string
		parent        *journal.Parent
		status        journal.Status
	}
	// wakeNext is the effect that starts the Run that is queued after a finished one, if there is any.
	wakeNext struct{ finished, tenant string }
)

// relatives describes the Runs that may be waiting for a Run to finish: its parent, and the next Run of its
// conversation.
type relatives struct {
	parent *journal.Parent
	// mayHaveNext means that the Run is part of a conversation, so a message may be queued after it. It is false for
	// sub-agents and gateway calls.
	mayHaveNext bool
}

func relativesOf(started *journal.RunStarted) relatives {
	return relatives{started.Parent, started.Parent == nil && started.Client == ""}
}

// StartChild creates the Run of a sub-agent. The Run executes in this process if there is a free slot. Otherwise it is
// stored without an owner, and passed to [Scheduler.Adopt] to be claimed later. If the store is not durable, the slot
// limits do not apply. A parent that has been recovered may start the same child again, so it is not an error if the
// Run exists. now is the time on the clock of Runs.
func (s *Scheduler) StartChild(ctx context.Context, id string, first journal.RunStarted, version spec.Version, now time.Time) error {
	// An append that is cancelled may still commit, and nothing would execute that Run. So ignore cancellation.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runstore.Timeout)
	defer cancel()
	ownedBy := func(owner string) []journal.Record {
		first.Owner = owner
		return []journal.Record{{RunID: id, Seq: 1, At: now.UTC(), Entry: first}}
	}
	durable := s.deps.Lease != nil
	slot, err := s.reserve(reserve{id: id, tenant: first.Scope.Tenant, optional: durable}, ContinueIfStored)
	if err == nil {
		drive := run.Drive{RunID: id, Version: version, Scope: first.Scope, Log: ownedBy(s.deps.Owner)}
		err = s.storeAndExecute(ctx, slot, drive)
		if err == nil {
			return nil
		}
	} else if durable {
		err = s.deps.Store.Append(ctx, id, 0, ownedBy(""))
	}
	if _, exists := errors.AsType[*journal.Conflict](err); err != nil && !exists {
		return err
	}
	s.Adopt(id, first.Scope.Tenant)
	return nil
}

// storeAndExecute writes the first record of a sub-agent's Run and executes it in slot. It releases the slot if it fails.
func (s *Scheduler) storeAndExecute(ctx context.Context, slot *Reservation, drive run.Drive) error {
	defer slot.Release()
	if err := s.deps.Store.Append(ctx, drive.RunID, 0, drive.Log); err != nil {
		return err
	}
	_, err := slot.Execute(drive, s.deps.NewHandle(drive.RunID))
	return err
}

// Adopt makes the scheduler claim a Run as soon as it is due and there is a free slot, unless another process claims it
// first. It does so even if no call of [Scheduler.Serve] is active, as in a Go program that only sends a message and
// waits for the response. Adopt does not block.
func (s *Scheduler) Adopt(id, tenant string) { s.post(adopt{id, tenant}) }

func (m *machine) onAdopt(e adopt) {
	if r := m.runs[e.id]; r != nil && r.phase != waiting {
		r.adoptAgain = true // what the actor or the inspection has read may be out of date
		if r.phase == executing {
			m.emit(forward{run.CancelRequested{RunID: e.id}}) // the actor reads the newer records
		}
		return
	}
	if m.handsOver(e.id) || m.starting[e.id] > 0 {
		return
	}
	r := m.entry(journal.Orphan{RunID: e.id, Tenant: e.tenant})
	r.tracked = true
	r.adopted = true
	if r.failures == 0 {
		r.claimAt = m.now
		r.idle = idleness{}
	}
	if m.claimable(r) || !m.durable { // without a durable store, there are no ticks
		m.startClaim(r)
	} else if r.checkAt.IsZero() {
		r.checkAt = m.nextCheck()
	}
}

// afterAttempt is called after each execution or inspection of the Run r, which now has the given status. It wakes r's
// parent, or the next Run of r's conversation, if that Run can now continue. If [Scheduler.Adopt] was called for r
// during the attempt, afterAttempt applies that call now.
func (m *machine) afterAttempt(r *entry, status journal.Status, waiting relatives) {
	if m.shouldWakeParent(waiting.parent, status) {
		wake := wakeParent{r.id, r.tenant, waiting.parent, status}
		if !m.continueParent(wake) {
			m.emit(wake)
			if m.finishAnswers.Keeps(waiting.parent.RunID) {
				// The process is draining, and will finish the parent before it exits. A drain ends as soon as m.runs
				// is empty, which could happen before the wake-up above returns. So add the parent to m.runs now.
				m.onAdopt(adopt{waiting.parent.RunID, r.tenant})
			}
		}
	} else if waiting.mayHaveNext && status.Ended() {
		m.emit(wakeNext{r.id, r.tenant})
	}
	if r.adoptAgain && r.phase != executing {
		r.adoptAgain = false
		if !status.Ended() {
			m.onAdopt(adopt{r.id, r.tenant})
		}
	}
}

// shouldWakeParent reports whether a Run that now has the given status must wake its parent, which is nil for a root
// Run. A child wakes its parent when it has finished or is suspended. The exception is a child that completes or fails
// while a sibling still executes in this process: the last sibling wakes the parent, which then reads the states of all
// children only once.
func (m *machine) shouldWakeParent(parent *journal.Parent, status journal.Status) bool {
	if parent == nil || !status.Rests() {
		return false
	}
	return runstore.IsUrgent(status) || !m.executesChildOf(parent.RunID)
}

// executesChildOf reports whether any child of a Run is executing in this process.
func (m *machine) executesChildOf(parent string) bool {
	for n := 1; n <= runstore.MaxChildren; n++ {
		if r := m.runs[runstore.ChildID(parent, n)]; r != nil && r.phase == executing {
			return true
		}
	}
	return false
}

func (s *Scheduler) wakeParent(e wakeParent) {
	s.workers.Go(func() {
		_ = s.work("cannot wake the parent of a run", func(ctx context.Context) error { // after an error, the parent wakes at its retry time
			woken, err := runstore.WakeParent(ctx, s.deps.Store, e.parent, e.child, e.status)
			if woken {
				s.Adopt(e.parent.RunID, e.tenant)
			}
			return err
		})
	})
}

func (s *Scheduler) wakeNext(e wakeNext) {
	s.workers.Go(func() {
		_ = s.work("cannot wake the next run of a conversation", func(ctx context.Context) error { // after an error, it wakes at its retry time
			next, err := runstore.WakeNext(ctx, s.deps.Store, e.tenant, e.finished)
			if next != "" {
				s.Adopt(next, e.tenant)
			}
			return err
		})
	})
}
