package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/skillcopy"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// runBatches limits the batches of Runs that one pass deletes, so that a large erasure does not delay
	// other erasures.
	runBatches = 128
	// passCancellations limits the Runs that one pass cancels, and those that it aborts, for the same reason.
	passCancellations = 3000
	rowBatch          = 200
)

var errSuperseded = errors.New("the erasure has finished or was started again")

// pass deletes a Scope's data once. An erasure repeats it until nothing remains.
type pass struct {
	*Manager
	registry.Erasure
	afterGrace bool
}

// check fails with errSuperseded if a principal's erasure has finished or was started again. It must be called
// before each deletion, because the principal may create new data once another process has finished the
// erasure.
func (p pass) check(ctx context.Context) error {
	if p.Scope.Principal == "" || p.Revision == 0 {
		return ctx.Err()
	}
	if err := p.Registry.Sync(ctx); err != nil {
		return err
	}
	if current, _ := p.Registry.Erasure(p.Scope); current.Revision != p.Revision {
		return errSuperseded
	}
	return nil
}

// erasers implements the steps that the rows of the inventory name.
var erasers = map[inventory.EraseStep]func(pass, context.Context) error{
	inventory.EraseOnStart:      func(pass, context.Context) error { return nil }, // see Registry.StartErasure
	inventory.EraseSchedules:    pass.deleteSchedules,
	inventory.EraseRuns:         pass.eraseRuns,
	inventory.EraseTokenRecords: pass.eraseTokenRecords,
	inventory.EraseDirectories:  pass.eraseDirectories,
	inventory.EraseDeliveries:   pass.deleteDeliveries,
	inventory.EraseUsage:        pass.deleteUsage,
	inventory.EraseTotals:       pass.deleteTotals,
	inventory.EraseNotes:        pass.deleteNotes,
	inventory.EraseMemory:       pass.deleteMemory,
	inventory.EraseFeedback:     pass.deleteFeedback,
	inventory.EraseRevoked:      purge(inventory.EraseRevoked),
	inventory.EraseSkills:       pass.deleteSkills,
	inventory.EraseMarkers:      purge(inventory.EraseMarkers),
	inventory.EraseAudit:        func(p pass, ctx context.Context) error { return p.Registry.PurgeAudit(ctx, p.Scope.Tenant) },
}

func purge(step inventory.EraseStep) func(pass, context.Context) error {
	return func(p pass, ctx context.Context) error { return p.Registry.Purge(ctx, p.Scope, p.Revision, step) }
}

// run performs each deletion step once; a failed step does not prevent the others. The result empty is true if
// no Runs were left before the steps that delete their related data, so that no Run can have recreated that
// data.
func (p pass) run(ctx context.Context) (empty bool, failed error) {
	noDrafts := false
	for _, step := range inventory.Erasure(p.Scope) {
		if err := p.check(ctx); err != nil {
			return false, err
		}
		if step == inventory.EraseNotes && !empty {
			continue // the notes list the drafts, whose skills are held as long as a Run is left
		}
		if !noDrafts && (step == inventory.EraseRevoked || step == inventory.EraseAudit) {
			continue // the next pass needs the Specs and the audit log to recognize the remaining drafts of 0.4.0
		}
		failed = cmp.Or(failed, erasers[step](p, ctx))
		if step == inventory.EraseRuns {
			left, err := p.Store.Runs(ctx, journal.Query{Tenant: p.Scope.Tenant, Principal: p.Scope.Principal, Limit: 1})
			var draftsErr error
			noDrafts, draftsErr = p.eraseForeignDrafts(ctx)
			empty = len(left) == 0 && noDrafts
			failed = cmp.Or(failed, err, draftsErr)
		}
	}
	return empty, failed
}

// eraseDirectories also removes the sandbox's copies of skills that crashed processes have left on this machine. Nothing
// shows whose those are, so it removes them all.
func (p pass) eraseDirectories(context.Context) error {
	return errors.Join(p.removeDirectories(p.Scope), skillcopy.RemoveAbandoned())
}

func (p pass) eraseRuns(ctx context.Context) error {
	failed := p.cancelRuns(ctx)
	if err := p.check(ctx); err != nil {
		return err
	}
	return cmp.Or(failed, p.deleteRuns(ctx))
}

// eraseTokenRecords closes the Scope's connections first, because they could store new records and files.
func (p pass) eraseTokenRecords(ctx context.Context) error {
	return cmp.Or(p.Disconnect(ctx, p.Scope), p.deleteTokenRecords(ctx))
}

func (p pass) cancelRuns(ctx context.Context) error {
	var runs []journal.Summary
	for _, status := range []journal.Status{journal.StatusRunning, journal.StatusSuspended, journal.StatusCancelling} {
		for query := (journal.Query{Tenant: p.Scope.Tenant, Principal: p.Scope.Principal, Status: status}); ; {
			page, err := p.Store.Runs(ctx, query)
			if err := cmp.Or(err, p.check(ctx)); err != nil {
				return err
			}
			if len(page) == 0 {
				break
			}
			runs = append(runs, page...)
			query.Before = page[len(page)-1].RunID
		}
	}
	return p.cancel(ctx, runs)
}

// cancel cancels unfinished Runs in an order that makes none of them proceed. Queued Runs come first, because each starts
// when the one before it ends. Sub-agents come after their parents, which would otherwise continue without them.
func (p pass) cancel(ctx context.Context, runs []journal.Summary) (failed error) {
	rank := func(run journal.Summary) int {
		if run.WaitsFor == journal.DependencyConversation {
			return -1
		}
		return len(runstore.ParentID(run.RunID))
	}
	slices.SortStableFunc(runs, func(a, b journal.Summary) int { return rank(a) - rank(b) })
	cancelled := 0
	aborted := 0
	for _, run := range runs {
		var err error
		switch {
		case ctx.Err() != nil || cancelled == passCancellations: // the next pass continues in the same order
			return cmp.Or(ctx.Err(), failed)
		case run.Status != journal.StatusCancelling:
			cancelled++
			err = runstore.Cancel(ctx, p.Store, run.RunID, "erasure")
		case p.afterGrace && aborted < passCancellations:
			aborted++
			err = runstore.AbortOrphan(ctx, p.Store, run.RunID)
		}
		if runstore.IsDamage(err) { // the Run, or a sub-agent for which it waits, can never finish
			err = p.Features.Internal.AbandonTree(ctx, run.RunID)
		}
		if err != nil && p.unfinished(ctx, run.RunID) {
			failed = cmp.Or(failed, err)
		}
	}
	return failed
}

// unfinished reports whether a Run may still be unfinished. It returns true if the store cannot be read.
func (p pass) unfinished(ctx context.Context, id string) bool {
	found, err := p.Store.Runs(ctx, journal.Query{RunID: id, Limit: 1})
	return err != nil || (len(found) > 0 && !found[0].Status.Ended())
}

func (p pass) deleteRuns(ctx context.Context) error {
	batches := 0
	return p.repeat(ctx, func() (int64, error) {
		batches++
		if batches > runBatches {
			return 0, nil
		}
		deleted, err := p.Features.Deleter.DeleteRuns(ctx, journal.Deletion{
			Tenant:    p.Scope.Tenant,
			Principal: p.Scope.Principal,
			Limit:     erasurePace.batch(),
		})
		return int64(deleted), err
	})
}

// deleteTokenRecords deletes grants, consents, client registrations and saved sessions.
func (p pass) deleteTokenRecords(ctx context.Context) error {
	keys, err := p.Tokens.List(ctx, ownerOf(p.Scope))
	for _, key := range keys {
		if err = cmp.Or(err, p.check(ctx)); err != nil {
			break
		}
		err = p.Tokens.Delete(ctx, key, 0)
	}
	return err
}

func (p pass) deleteDeliveries(ctx context.Context) error {
	return p.repeat(ctx, func() (int64, error) { return p.Features.Outbox.DeleteDeliveries(ctx, p.Scope, rowBatch) })
}

func (p pass) deleteUsage(ctx context.Context) error {
	return p.repeat(ctx, func() (int64, error) { return p.Features.Ledger.DeleteUsage(ctx, p.Scope.Tenant, rowBatch) })
}

func (p pass) deleteNotes(ctx context.Context) error {
	if err := p.releaseDrafts(ctx); err != nil {
		return err
	}
	return p.repeat(ctx, func() (int64, error) { return p.Features.Notes.DeleteNotes(ctx, p.Scope, rowBatch) })
}

// deleteMemory is final once no Run is left: a write commits with a record, which a deleted Run cannot append.
func (p pass) deleteMemory(ctx context.Context) error {
	return p.repeat(ctx, func() (int64, error) { return p.Features.MemoryFiles.DeleteMemory(ctx, p.Scope, rowBatch) })
}

func (p pass) deleteFeedback(ctx context.Context) error {
	return p.repeat(ctx, func() (int64, error) { return p.Features.Feedback.DeleteFeedbackBy(ctx, p.Scope, rowBatch) })
}

func (p pass) deleteSkills(ctx context.Context) error {
	return p.repeat(ctx, func() (int64, error) { return p.Features.Skills.Release(ctx, p.Scope.Tenant, rowBatch) })
}

func (p pass) deleteSchedules(ctx context.Context) error {
	return p.repeat(ctx, func() (int64, error) { return p.Features.Schedules.DeleteSchedules(ctx, p.Scope, rowBatch) })
}

// repeat calls batch, with pauses, until it deletes nothing.
func (p pass) repeat(ctx context.Context, batch func() (int64, error)) error {
	for {
		start := time.Now()
		if deleted, err := batch(); deleted == 0 || err != nil {
			return err
		}
		erasurePace.pause(ctx, start)
		if err := p.check(ctx); err != nil {
			return err
		}
	}
}
