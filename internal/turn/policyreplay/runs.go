package policyreplay

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

// pageSize is the number of Runs in one search.
const pageSize = 500

// period is a range of start times. A zero time leaves its end open.
type period struct{ since, until time.Time }

// oldestFirst yields the wanted Runs that match filter, by start time. A store lists only the newest first, so
// oldestFirst divides the listing into periods of about a page, and then reads those in reverse.
func oldestFirst(ctx context.Context, store journal.Searcher, filter journal.Filter, wanted func(journal.RunInfo) bool) iter.Seq2[journal.RunInfo, error] {
	filter.Limit = pageSize
	return func(yield func(journal.RunInfo, error) bool) {
		periods, err := findPeriods(ctx, store, filter, wanted)
		for i := len(periods) - 1; i >= 0 && err == nil; i-- {
			var runs []journal.RunInfo
			runs, err = listPeriod(ctx, store, filter, periods[i])
			for _, run := range slices.Backward(runs) {
				if wanted(run) && !yield(run, nil) {
					return
				}
			}
		}
		if err != nil {
			yield(journal.RunInfo{}, err)
		}
	}
}

// findPeriods returns the periods that contain wanted Runs, newest first. Unlike a Run's ID, a time remains a
// valid position if retention deletes the Run.
func findPeriods(ctx context.Context, store journal.Searcher, filter journal.Filter, wanted func(journal.RunInfo) bool) (periods []period, err error) {
	for {
		page, err := store.Search(ctx, filter)
		if err != nil {
			return nil, err
		}
		next := period{until: filter.Until}
		needed := slices.ContainsFunc(page, wanted)
		if len(page) == pageSize {
			// More Runs may have started at the same time as the last one. They are left to the next page, unless
			// they fill this one.
			next.since = page[pageSize-1].StartedAt
			if page[0].StartedAt.Equal(next.since) {
				needed = true
			} else {
				next.since = next.since.Add(time.Nanosecond)
			}
		}
		if needed {
			periods = append(periods, next)
		}
		filter.Until = next.since
		if next.since.IsZero() {
			return periods, nil
		}
	}
}

func listPeriod(ctx context.Context, store journal.Searcher, filter journal.Filter, within period) (runs []journal.RunInfo, err error) {
	filter.Since = within.since
	filter.Until = within.until
	for {
		page, err := store.Search(ctx, filter)
		if err != nil {
			return nil, err
		}
		runs = append(runs, page...)
		if len(page) < pageSize {
			return runs, nil
		}
		filter.Before = page[pageSize-1].RunID
	}
}
