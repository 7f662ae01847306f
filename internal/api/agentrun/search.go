package agentrun

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// List lists Runs, newest first. Unlike [Runs.Search], it works with every store.
func (r Runs) List(ctx context.Context, query journal.Query) ([]journal.Summary, error) {
	found, err := r.store.Runs(ctx, query)
	return found, runstore.Failure(err)
}

// Search lists the Runs that match filter, newest first, with the labels that only the runtime uses.
func (r Runs) Search(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	return filtered(r, filter, func() ([]journal.RunInfo, error) { return r.features.Searcher.Search(ctx, filter) })
}

// SearchForDisplay is like [Runs.Search], without the label that holds the digest of a request's body.
func (r Runs) SearchForDisplay(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	found, err := r.Search(ctx, filter)
	return forDisplay(found), err
}

// SearchWithOwnLogins lists the Runs that match filter for display, except those of other users that wait only for
// logins. With a custom store, it fails with [errors.ErrUnsupported].
func (r Runs) SearchWithOwnLogins(ctx context.Context, filter journal.Filter, user messages.Scope) ([]journal.RunInfo, error) {
	if r.features.HasCustomSearch() {
		return nil, errors.ErrUnsupported
	}
	found, err := r.features.Internal.SearchWithOwnLogins(ctx, filter, user)
	return forDisplay(found), runstore.Failure(err)
}

func forDisplay(found []journal.RunInfo) []journal.RunInfo {
	for i := range found {
		found[i].Metadata = runmeta.WithoutBody(found[i].Metadata)
	}
	return found
}

// Conversations lists conversations; see [journal.Searcher].
func (r Runs) Conversations(ctx context.Context, filter journal.Filter) ([]journal.Conversation, error) {
	return filtered(r, filter, func() ([]journal.Conversation, error) { return r.features.Searcher.Conversations(ctx, filter) })
}

// Stats totals Runs by start time; see [journal.Searcher].
func (r Runs) Stats(ctx context.Context, filter journal.Filter, step time.Duration) ([]journal.Bucket, error) {
	return filtered(r, filter, func() ([]journal.Bucket, error) { return r.features.Searcher.Stats(ctx, filter, step) })
}

// Groups totals Runs by Version or by user; see [journal.Grouper].
func (r Runs) Groups(ctx context.Context, filter journal.Filter, by journal.Grouping) ([]journal.Group, error) {
	return filtered(r, filter, func() ([]journal.Group, error) { return r.features.Grouper.Groups(ctx, filter, by) })
}

// filtered runs a query, unless the store would ignore a part of its filter.
func filtered[T any](r Runs, filter journal.Filter, query func() ([]T, error)) ([]T, error) {
	if err := r.features.CheckFilter(filter); err != nil {
		return nil, err
	}
	found, err := query()
	return found, runstore.Failure(err)
}

// Usage returns totals of model usage, including that of deleted Runs.
func (r Runs) Usage(ctx context.Context, query journal.UsageQuery) ([]journal.UsageTotal, error) {
	totals, err := r.features.Ledger.Usage(ctx, query)
	return totals, runstore.Failure(err)
}

// SearchOrList is like [Runs.SearchForDisplay], but also works without search if the filter has only a Query and Since.
// It then ignores Since, and sets only each Run's Summary.
func (r Runs) SearchOrList(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	found, err := r.SearchForDisplay(ctx, filter)
	isBasic := reflect.DeepEqual(filter, journal.Filter{Query: filter.Query, Since: filter.Since})
	if !errors.Is(err, errors.ErrUnsupported) || !isBasic {
		return found, err
	}
	summaries, err := r.List(ctx, filter.Query)
	for _, summary := range summaries {
		found = append(found, journal.RunInfo{Summary: summary})
	}
	return found, err
}
