package runstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// The journal of the Run that has a [journal.Series] holds its count. Two facts cannot be records, because they concern a
// Run that may have finished. They are notes: which follow-up has taken over a Run's series, and when a user has ended one.

func heirNote(runID string) string   { return inventory.Series.Name("heir", runID) }
func endNote(seriesID string) string { return inventory.Series.Name("ended", seriesID) }

// withCovered returns a decision's entries. If it starts a series, further entries end the waits of the later calls that the
// series can cover, as when a model has requested fifteen edits in one response.
func withCovered(state *journal.State, decision journal.Resumed, now time.Time) []journal.Entry {
	entries := []journal.Entry{decision}
	if decision.Series == nil {
		return entries
	}
	series := *decision.Series
	waiting := state.Waiting()
	approved := slices.IndexFunc(waiting, func(call journal.Call) bool { return call.CallID == decision.CallID })
	for _, call := range waiting[approved+1:] {
		// The end of its wait does not send a call. The Run checks it again, with the rules.
		if gate.UseByWait(series, call.Wait, now).Covers(nil) {
			series.Used++
			entries = append(entries, journal.Resumed{
				Reason:    journal.ReasonApproval,
				CallID:    call.CallID,
				Approved:  true,
				Covered:   true,
				By:        decision.By,
				ByTenant:  decision.ByTenant,
				DecidedBy: decision.DecidedBy,
				Decider:   decision.Decider,
			})
		}
	}
	return entries
}

// InheritSeries returns the series that a new Run, the heir, takes over from the Run that history comes from. The heir's
// ID and start time identify it, because the ID of a deleted Run can be used again.
//
// If two Runs follow the same one, each would count the calls by itself. So only the first to get here inherits. If the store
// fails, the heir inherits nothing, and its next call waits for an approver.
func InheritSeries(
	ctx context.Context, store journal.Store, history journal.HistoryJoined, heirID string, heir *journal.RunStarted, startedAt time.Time,
) []journal.Series {
	open := slices.DeleteFunc(slices.Clone(history.Series), func(series journal.Series) bool { return !series.HasCallsAt(startedAt) })
	if len(open) == 0 {
		return nil
	}
	claim := fmt.Sprint(heirID, " ", startedAt.UnixNano())
	first, err := storeext.Resolve(store).Notes.AgreeOnNote(ctx, heir.Scope, heirNote(history.From), []byte(claim), inventory.Series.Lifetime)
	if err != nil || string(first) != claim || heir.Replacement || !gate.TakesSeries(heirID, heir) {
		return nil
	}
	return open
}

// ReadEnd returns a copy of use with [gate.SeriesUse.NotEnded], or nil if use is nil.
func ReadEnd(ctx context.Context, notes journal.NoteStore, scope messages.Scope, use *gate.SeriesUse) (*gate.SeriesUse, error) {
	if use == nil {
		return nil, nil
	}
	note, err := notes.Note(ctx, scope, endNote(use.Series.ID))
	if err != nil {
		return nil, err
	}
	read := *use
	read.NotEnded = note == nil
	return &read, nil
}

// ReadSeries is like [SeriesInForce], but reads the Run id first.
func ReadSeries(ctx context.Context, store journal.Store, id string, rulesOf func(tenant string) gate.Rules) ([]journal.Series, error) {
	run, err := Summarize(ctx, store, id)
	if err != nil {
		return nil, err
	}
	return SeriesInForce(ctx, store, &run.State, rulesOf)
}

// SeriesInForce returns the series that cover the next calls of a Run, or of its first follow-up. The result is empty once
// that follow-up exists. rulesOf is nil if the process does not know the rules.
func SeriesInForce(ctx context.Context, store journal.Store, run *journal.State, rulesOf func(tenant string) gate.Rules) ([]journal.Series, error) {
	now := time.Now()
	if !slices.ContainsFunc(run.Series, func(series journal.Series) bool { return series.HasCallsAt(now) }) {
		return nil, nil // most Runs need no read
	}
	scope := run.Started.Scope
	notes := storeext.Resolve(store).Notes
	if run.Finished != nil {
		heir, err := notes.Note(ctx, scope, heirNote(run.RunID))
		if heir != nil || err != nil {
			return nil, Failure(err)
		}
	}
	var rules *gate.Rules
	if rulesOf != nil {
		rules = new(rulesOf(scope.Tenant))
	}
	var inForce []journal.Series
	for _, series := range run.Series {
		use, err := ReadEnd(ctx, notes, scope, gate.NextUse(run, series, now))
		if err != nil {
			return nil, Failure(err)
		}
		if use.Covers(rules) {
			inForce = append(inForce, series)
		}
	}
	return inForce, nil
}

// EndSeries ends the series of the Run id, wherever they are now, and those of its conversation's newest Run. It succeeds if
// there are none.
func EndSeries(ctx context.Context, store journal.Store, id string) error {
	run, err := Summarize(ctx, store, id)
	if err != nil {
		return err
	}
	scope := run.Started.Scope
	features := storeext.Resolve(store)
	newest, err := features.Searcher.Search(ctx, journal.Filter{
		Query:        journal.Query{Tenant: scope.Tenant, Principal: scope.Principal, Limit: 1},
		Conversation: cmp.Or(run.Started.Conversation, id),
		Kind:         journal.KindAgent,
	})
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return Failure(err)
	}
	ids := []string{id}
	if len(newest) > 0 && newest[0].Scope == scope && newest[0].RunID != id {
		ids = append(ids, newest[0].RunID)
	}
	endedAt := []byte(time.Now().UTC().Format(time.RFC3339Nano))
	for _, id := range ids {
		all, err := seriesFor(ctx, store, id)
		if err != nil {
			return err
		}
		for _, series := range all {
			if err := features.Notes.PutNote(ctx, scope, endNote(series.ID), endedAt, inventory.Series.Lifetime); err != nil {
				return Failure(err)
			}
		}
	}
	return nil
}

// seriesFor returns the series of a Run. A queued Run has yet to inherit any, so it gets those of the Run that it waits for.
func seriesFor(ctx context.Context, store journal.Store, id string) ([]journal.Series, error) {
	for range 2 * MaxQueued {
		run, err := Find(ctx, store, id)
		if run == nil {
			return nil, err
		}
		if !run.Queued {
			return run.Series, nil
		}
		id = run.Started.Follows
	}
	return nil, nil
}
