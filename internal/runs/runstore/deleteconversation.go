package runstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// deletionBatch is how many Runs of a conversation one transaction deletes. Other writes wait for it in SQLite.
	deletionBatch = 32
	// maxUnfinished limits the unfinished Runs with one status that are checked for damage.
	maxUnfinished = 1000
)

// ConversationDeletion describes the deletion of all Runs of a conversation.
type ConversationDeletion struct {
	Store    journal.Store
	Features storeext.Features
	// Log gets the same audit records for each Run as from [Delete], with Actor as the user who deleted it.
	Log   journal.AdminStore
	Actor messages.Scope
	// Owner is the conversation's Scope, and ID is its own ID.
	Owner messages.Scope
	ID    string
	// Authorize is called before each batch, and fails if the actor may not delete one of its Runs.
	Authorize func(context.Context, []journal.RunInfo) error
}

// Do deletes the Runs in batches, newest first, so that an interruption leaves a shorter conversation. It fails if one of
// them is unfinished and not damaged.
//
// A message may arrive during the deletion, and its new Run has a copy of the conversation's history. So Do searches again
// for each batch, until no Run remains. That also replaces [checkNotInQueue]: a Run that was queued after one of the batch is
// either unfinished, which stops the deletion, or newer, and so deleted no later.
func (d ConversationDeletion) Do(ctx context.Context) error {
	if !d.Features.Has.Deleter {
		return storeext.Unsupported("deletion")
	}
	for previous := ""; ; {
		stuck, err := d.findStuck(ctx)
		if err != nil {
			return err
		}
		runs, err := d.search(ctx, journal.KindAgent, "", deletionBatch)
		if len(runs) == 0 {
			return err
		}
		if runs[0].RunID == previous { // a custom store's search and its deletion disagree
			return failure.New(failure.KindInternal, "the store still lists run "+previous+" after deleting it", nil)
		}
		previous = runs[0].RunID
		if err := d.Authorize(ctx, runs); err != nil {
			return err
		}
		// The batch has one Scope, and no Run that is damaged or has arrived since findStuck.
		end := slices.IndexFunc(runs, func(run journal.RunInfo) bool {
			isStuck := slices.ContainsFunc(stuck, func(id string) bool { return InTree(run.RunID, id) })
			return isStuck || !run.Status.Ended() || run.Scope != runs[0].Scope
		})
		switch {
		case end == 0:
			err = Delete(ctx, d.Store, d.Features, d.Log, d.Actor, runs[0].RunID)
		case end > 0:
			err = d.deleteFinished(ctx, runs[:end])
		default:
			err = d.deleteFinished(ctx, runs)
		}
		if err != nil && !errors.Is(err, runlog.ErrUnknownRun) { // a concurrent request may delete one first
			return err
		}
	}
}

func (d ConversationDeletion) search(ctx context.Context, kind journal.Kind, status journal.Status, limit int) ([]journal.RunInfo, error) {
	query := journal.Query{Tenant: d.Owner.Tenant, Principal: d.Owner.Principal, Status: status, Limit: limit}
	found, err := d.Features.Searcher.Search(ctx, journal.Filter{Query: query, Conversation: d.ID, Kind: kind})
	return found, Failure(err)
}

// findStuck returns the IDs of the conversation's unfinished Runs, and fails if one of them can still finish. It searches by
// status, which also finds the Runs of sub-agents. Those may still be running after their parent has finished.
func (d ConversationDeletion) findStuck(ctx context.Context) (ids []string, _ error) {
	for _, status := range []journal.Status{journal.StatusRunning, journal.StatusSuspended, journal.StatusCancelling} {
		unfinished, err := d.search(ctx, "", status, maxUnfinished)
		if err != nil {
			return nil, err
		}
		for _, run := range unfinished {
			isStuck, err := IsInStuckTree(ctx, d.Store, d.Features.Internal, run.Summary)
			if err != nil {
				return nil, err
			}
			if !isStuck {
				return nil, failure.New(failure.KindInvalidArguments,
					"cannot delete the conversation: run "+run.RunID+" has not finished; cancel it, or wait for it", errcode.RunUnfinished)
			}
			ids = append(ids, run.RunID)
		}
	}
	return ids, nil
}

// deleteFinished deletes finished Runs of one Scope, in order.
func (d ConversationDeletion) deleteFinished(ctx context.Context, runs []journal.RunInfo) error {
	notes := storeext.BatcherOf(storeext.Find[journal.NoteStore](d.Store))
	if notes != nil && storeext.BatcherOf(storeext.Find[journal.Deleter](d.Store)) != nil {
		return d.deleteTogether(ctx, notes, runs[0].Scope.Tenant, runlog.IDs(runs))
	}
	for _, run := range runs {
		err := deleteAudited(ctx, d.Store, d.Features, AuditTo(d.Log), d.Actor, run.Summary, false)
		if err != nil && !errors.Is(err, runlog.ErrUnknownRun) {
			return deletionFailure(run.RunID, err)
		}
	}
	return nil
}

// deleteTogether takes the steps of [deleteAudited] in the same order, but each for all of the Runs with one commit. The SQL
// stores delete the conversation's title themselves.
func (d ConversationDeletion) deleteTogether(ctx context.Context, notes storeext.Batcher, tenant string, ids []string) error {
	reading := runlog.WithReadAhead(ctx, ids)
	var records []journal.AuditRecord
	var described []string
	for _, id := range ids {
		record, err := deletionRecord(reading, d.Store, d.Actor, tenant, id)
		if errors.Is(err, runlog.ErrUnknownRun) { // a concurrent request has deleted it
			continue
		}
		if err != nil {
			return Failure(err)
		}
		records = append(records, record)
		described = append(described, id)
	}
	started, auditErr := d.audit(ctx, records, func(int) string { return Started })
	if started == 0 {
		return Failure(auditErr)
	}
	described = described[:started]

	deleting, cancel := context.WithTimeout(context.WithoutCancel(ctx), deletionTimeout)
	defer cancel()
	done := 0
	err := markAllDeleted(deleting, notes, tenant, described)
	if err == nil {
		done, err = d.Features.Deleter.DeleteTrees(deleting, described)
	}

	recording, cancel := context.WithTimeout(context.WithoutCancel(ctx), outcomeTimeout)
	defer cancel()
	_, _ = d.audit(recording, records[:started], func(i int) string { // see [AuditWriter.Outcome]
		if i < done {
			return ""
		}
		return Failed
	})
	if err != nil {
		return deletionFailure(described[min(done, started-1)], err)
	}
	return Failure(auditErr)
}

// audit writes records with the current time, and with a suffix on each one's action.
func (d ConversationDeletion) audit(ctx context.Context, records []journal.AuditRecord, suffix func(i int) string) (written int, err error) {
	records = slices.Clone(records)
	for i := range records {
		records[i].At = time.Now().UTC()
		records[i].Action += suffix(i)
	}
	return storeext.WriteAudit(ctx, d.Log, records)
}
