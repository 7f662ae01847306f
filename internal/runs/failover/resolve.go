package failover

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// actorName stands in for the user in a decision or cancellation whose record was lost.
const actorName = "failover recovery"

// resolve makes sure that a Run does not repeat its lost writes, and sets the loss's action.
func (g *Guard) resolve(ctx context.Context, l *loss) (err error) {
	if l.replaced {
		if l.action, err = g.classifyMissing(ctx, l); err != nil || l.action == actionDeleted {
			return err
		}
	}
	for {
		summary, err := runlog.Summarize(ctx, g.store, l.runID)
		switch {
		case errors.Is(err, runlog.ErrUnknownRun):
			l.action, err = g.classifyMissing(ctx, l)
		case err == nil && summary.Finished != nil && summary.Finished.Error != nil && strings.HasPrefix(summary.Finished.Error.Message, l.headline()):
			// An earlier attempt already failed the Run, but its commit may not have been acknowledged.
			l.action = actionFailed
			l.scope = summary.Started.Scope
			if !l.hasWrites() { // that attempt has closed the open ones, and the parent must still fail
				l.inherited = []string{"the calls of run " + l.runID}
			}
		case isUnreadable(err), err == nil && summary.Finished != nil:
			l.action = actionNone
			err = nil
		case err == nil:
			l.scope = summary.Started.Scope
			err = g.resolveUnfinished(ctx, l, summary)
		}
		if _, conflict := errors.AsType[*journal.Conflict](err); !conflict {
			return err
		}
	}
}

// classifyMissing uses the audit log to decide whether a missing Run was deleted or erased, or was lost entirely.
func (g *Guard) classifyMissing(ctx context.Context, l *loss) (action, error) {
	const recent = 1000
	records, err := g.options.Audit.AuditRecords(ctx, l.scope.Tenant, math.MaxInt64, recent)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return "", err
	}
	if slices.ContainsFunc(records, l.isDeletedBy) {
		return actionDeleted, nil
	}
	return actionVanished, nil
}

func (l *loss) isDeletedBy(record journal.AuditRecord) bool {
	switch {
	case strings.HasPrefix(record.Action, "run.delete"):
		return runstore.InTree(record.Target, l.runID)
	case record.Tenant != l.scope.Tenant, time.Since(record.At) > maxAge:
		return false
	case record.Action == "principal.erase":
		return l.scope.Principal == "" || l.scope.Principal == record.Target
	default:
		return record.Action == "tenant.erase"
	}
}

func (g *Guard) resolveUnfinished(ctx context.Context, l *loss, summary *runlog.Summary) (err error) {
	ownedElsewhere := false
	if owner := summary.Owner; owner != "" && owner != g.options.Owner {
		if ownedElsewhere, err = g.store.Living(ctx, owner); err != nil {
			return err
		}
	}
	l.open = nil
	if l.byOwner && !l.continued {
		for _, call := range summary.All() {
			if call.Started != nil && call.Finished == nil && isWrite(*call.Started) {
				l.open = append(l.open, *call.Started)
			}
		}
	}
	switch {
	case ownedElsewhere && l.continued && !l.stops:
		l.action = actionNone
		return nil
	case l.hasWrites() && !ownedElsewhere:
		l.action = actionFailed
		return g.fail(ctx, l, summary)
	case l.hasWrites(), l.stops: // any process may request a cancellation
		l.action = actionCancelled
		return runstore.Cancel(ctx, g.store, l.runID, actorName)
	default:
		l.action = actionContinues
		return nil
	}
}

// fail finishes a Run. Each write of its last stored turn that has no outcome becomes unknown.
func (g *Guard) fail(ctx context.Context, l *loss, summary *runlog.Summary) error {
	expected := summary.Seq
	now := time.Now().UTC()
	var records []journal.Record
	add := func(entry journal.Entry) {
		record := journal.Record{RunID: l.runID, Seq: summary.Seq + 1, At: now, Entry: entry}
		if summary.Add(record) == nil { // a call that cannot be started again is still named in the error
			records = append(records, record)
		}
	}
	add(journal.RunContinued{Owner: g.options.Owner})
	for _, started := range l.writes[:l.inTurn] {
		for _, entry := range restart(summary.Call(started.CallID), started) {
			add(entry)
		}
	}
	for _, started := range l.open { // the stored log may say that the call had yet to be sent
		call := summary.Call(started.CallID)
		call.Unsent = false
		call.Wait = nil
	}
	ending := journal.Settle(&summary.State, journal.RunFinished{State: journal.StateFailed, Error: l.cause()})
	ending, _, err := runstore.WithChildren(ctx, g.store, &summary.State, ending)
	if err != nil {
		return err
	}
	for _, entry := range ending {
		records = append(records, journal.Record{
			RunID: l.runID,
			Seq:   expected + int64(len(records)) + 1,
			At:    now,
			Entry: entry,
		})
	}
	return g.store.Append(ctx, l.runID, expected, records)
}

// restart returns the entries that show a requested call as started, so that its outcome is unknown and not refused.
func restart(call *journal.Call, started journal.ToolCallStarted) (entries []journal.Entry) {
	if call == nil || call.Started != nil || call.Finished != nil {
		return nil
	}
	if call.Wait != nil && call.Decision == nil { // it could not have started without an approval
		entries = append(entries, journal.Resumed{
			CallID:   call.CallID,
			Reason:   call.Wait.Reason,
			Approved: true,
			By:       actorName,
		})
	}
	if json.Valid([]byte(call.Arguments)) {
		started.Arguments = json.RawMessage(call.Arguments)
	}
	return append(entries, started)
}
