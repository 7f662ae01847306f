package agentrun

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// maxReadRunning limits the running Runs whose records [Runs.Waiting] reads, if the store cannot select those that
	// have waited in their current turn.
	maxReadRunning = 200
	// customPageSize is the number of Runs that [Runs.Waiting] requests from a custom store at a time.
	customPageSize = 1000
)

// Waiting lists the root Runs that match filter and have an open wait, oldest first. A built-in store omits those of other
// users that wait only for logins.
//
// Such a Run is usually suspended. But when some of its calls have been approved, it is running until those have finished,
// and its other calls still wait. Only its records show that.
func (r Runs) Waiting(ctx context.Context, filter journal.Filter, user messages.Scope) ([]journal.RunInfo, error) {
	limit := cmp.Or(filter.Limit, journal.DefaultLimit)
	found, err := r.oldest(ctx, filter, journal.StatusSuspended, limit, user)
	if err != nil {
		return nil, err
	}
	// Any number of the running Runs may turn out to have no open wait, so they are not limited to a page.
	running, err := r.oldest(ctx, filter, journal.StatusRunning, math.MaxInt32, user)
	if err != nil {
		return nil, err
	}
	byStart := func(a, b journal.RunInfo) int { return a.StartedAt.Compare(b.StartedAt) }
	for _, run := range running {
		if len(found) >= limit && byStart(run, found[limit-1]) >= 0 {
			break // the page is full of older Runs
		}
		if slices.ContainsFunc(found, func(listed journal.RunInfo) bool { return listed.RunID == run.RunID }) {
			continue // it has continued between the two queries
		}
		if run.Reason, err = r.firstReason(ctx, run, user); err != nil {
			return nil, err
		}
		if run.Reason != "" {
			found = append(found, run)
			slices.SortStableFunc(found, byStart)
		}
	}
	return forDisplay(found[:min(len(found), limit)]), nil
}

// firstReason returns the reason of a Run's first open wait, apart from logins that are not user's. It is "" if there is
// none. A Run that has been deleted or is unreadable has none, so that it cannot make the whole list fail.
func (r Runs) firstReason(ctx context.Context, run journal.RunInfo, user messages.Scope) (journal.Reason, error) {
	summary, err := r.Summarize(ctx, run.RunID)
	if isUnreadable(err) {
		return "", nil
	}
	if err != nil || summary.Started.Parent != nil || summary.Cancelled != nil || summary.Finished != nil {
		return "", err
	}
	for _, wait := range summary.Waits() {
		if wait.Reason != journal.ReasonAuthorization || run.Scope == user {
			return wait.Reason, nil
		}
	}
	return "", nil
}

// oldest returns the oldest root Runs with a status that may have an open wait.
func (r Runs) oldest(ctx context.Context, filter journal.Filter, status journal.Status, limit int, user messages.Scope) ([]journal.RunInfo, error) {
	if err := r.features.CheckFilter(filter); err != nil {
		return nil, err
	}
	filter.Status = status
	filter.Limit = limit
	if !r.features.HasCustomSearch() {
		found, err := r.features.Internal.SearchWaiting(ctx, filter, user)
		if !errors.Is(err, errors.ErrUnsupported) {
			return found, runstore.Failure(err)
		}
	}
	if status == journal.StatusRunning {
		limit = maxReadRunning
	}
	// Any other store lists only the newest Runs first, so read to the end of its list.
	var found []journal.RunInfo
	filter.Limit = customPageSize
	for {
		page, err := r.SearchOrList(ctx, filter)
		if err != nil {
			return nil, err
		}
		for _, run := range page {
			filter.Before = run.RunID
			if run.Kind != journal.KindChild && !run.StartedAt.Before(filter.Since) {
				found = append(found, run)
			}
		}
		found = found[max(len(found)-limit, 0):]
		if len(page) < customPageSize {
			slices.Reverse(found)
			return found, nil
		}
	}
}
