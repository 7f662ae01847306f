// Package restore finds and discards the work in a restored store that may already have been done after the backup. [Check]
// keeps a process from doing that work before an operator has seen it.
//
// It writes only cancellations, skipped times and deletions, which every release that has the data can read.
package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const (
	pageSize = 100
	// firstSchemaWithSchedules is the journal schema of release 0.4.0.
	firstSchemaWithSchedules = 5
	// skipReason is shown among a schedule's recent times.
	skipReason = "the store was restored from a backup, and this time may already have had its Run"
)

// endOfTime is later than anything can be due.
var endOfTime = time.Date(2261, 1, 1, 0, 0, 0, 0, time.UTC)

// Item is a piece of work that a process would do when it starts.
type Item struct {
	// Kind is run, message, schedule or webhook.
	Kind   string         `json:"kind"`
	ID     string         `json:"id"`
	Scope  messages.Scope `json:"scope"`
	Detail string         `json:"detail"`
}

// Store is a restored journal that no process is using.
type Store struct {
	journal  journal.Store
	features storeext.Features
}

// Open returns the Store of a journal.
func Open(store journal.Store) Store { return Store{store, storeext.Resolve(store)} }

// InUse reports whether a process has a lease. The leases in a backup expire within seconds of its creation.
func (s Store) InUse(ctx context.Context) (bool, error) {
	owners, err := s.features.KeyMigrator.LiveOwners(ctx)
	return len(owners) > 0, err
}

// Pending lists the work, and discards it if discard is set. It can be repeated after an error.
func (s Store) Pending(ctx context.Context, discard bool) ([]Item, error) {
	runs, err := s.runs(ctx)
	if err != nil {
		return nil, err
	}
	events, err := s.webhooks(ctx, false)
	if err != nil {
		return nil, err
	}
	times, err := s.schedules(ctx, discard)
	if err == nil && discard {
		err = s.cancel(ctx, runs)
	}
	if err == nil && discard { // also those of the cancellations, which would contradict what the receiver knows
		_, err = s.webhooks(ctx, true)
	}
	return slices.Concat(runs, times, events), err
}

// runs returns the unfinished Runs, oldest first.
func (s Store) runs(ctx context.Context) (items []Item, _ error) {
	var summaries []journal.Summary
	for _, status := range []journal.Status{journal.StatusRunning, journal.StatusSuspended, journal.StatusCancelling} {
		found, err := s.journal.Runs(ctx, journal.Query{Status: status, Limit: -1})
		if err != nil {
			return nil, err
		}
		summaries = append(summaries, found...)
	}
	slices.SortStableFunc(summaries, func(a, b journal.Summary) int { return a.StartedAt.Compare(b.StartedAt) })
	for _, run := range summaries {
		item := Item{"run", run.RunID, run.Scope, fmt.Sprintf("%s, %s since %s", run.Spec, run.Status, format(run.ChangedAt))}
		if run.WaitsFor == journal.DependencyConversation {
			item.Kind = "message"
			item.Detail = fmt.Sprintf("%s, queued since %s", run.Spec, format(run.StartedAt))
		}
		items = append(items, item)
	}
	return items, nil
}

// cancel finishes the Runs as aborted. A serving process later finishes any that it can only mark as cancelling.
func (s Store) cancel(ctx context.Context, runs []Item) error {
	for _, run := range runs { // parents come first, because a parent would continue if its child were cancelled first
		if err := runstore.Cancel(ctx, s.journal, run.ID, "restore"); err != nil {
			// The cancellation of its parent may have finished it.
			if found, _ := s.journal.Runs(ctx, journal.Query{RunID: run.ID, Limit: 1}); len(found) == 0 || !found[0].Status.Ended() {
				return fmt.Errorf("cannot cancel %s: %w", run.ID, err)
			}
		}
	}
	for _, run := range slices.Backward(runs) {
		if err := runstore.AbortOrphan(ctx, s.journal, run.ID); err != nil {
			return fmt.Errorf("cannot cancel %s: %w", run.ID, err)
		}
	}
	return nil
}

func (s Store) schedules(ctx context.Context, discard bool) (items []Item, _ error) {
	if s.features.Internal.SchemaVersion() < firstSchemaWithSchedules {
		return nil, nil
	}
	tenants, err := s.features.Schedules.DueTenants(ctx, endOfTime)
	if err != nil {
		return nil, err
	}
	slices.Sort(tenants)
	for _, tenant := range tenants {
		for after, more := "", true; more; {
			page, err := s.features.Schedules.Schedules(ctx, messages.Scope{Tenant: tenant}, after, pageSize)
			if err != nil {
				return nil, err
			}
			for _, stored := range page {
				detail, err := s.dueTimes(ctx, stored, discard)
				if err != nil {
					return nil, err
				}
				after = stored.ID
				if detail != "" {
					items = append(items, Item{"schedule", stored.ID, stored.Scope, detail})
				}
			}
			more = len(page) == pageSize
		}
	}
	return items, nil
}

// dueTimes describes the times of a schedule that have come and have no Run, or returns "".
func (s Store) dueTimes(ctx context.Context, stored journal.StoredSchedule, discard bool) (string, error) {
	if stored.Damaged { // it starts no Run
		return "", nil
	}
	state, err := schedule.Decode(stored)
	if err != nil {
		return "", err
	}
	for i := range state.Entries {
		if entry := &state.Entries[i]; entry.Status == schedule.Starting {
			found, err := s.journal.Runs(ctx, journal.Query{RunID: entry.RunID, Limit: 1})
			if err != nil {
				return "", err
			}
			if len(found) > 0 {
				state.Observe(entry, string(journal.StatusRunning)) // a serving process records the outcome
			}
		}
	}
	now := time.Now()
	first := state.SkipDue(now, skipReason)
	if first.IsZero() {
		return "", nil
	}
	if stored, err = state.Encode(now); err == nil && discard {
		err = s.features.Schedules.PutSchedule(ctx, stored)
	}
	return fmt.Sprintf("%s, due since %s", state.Settings.Spec, format(first)), err
}

func (s Store) webhooks(ctx context.Context, discard bool) (items []Item, _ error) {
	queues, err := s.features.Outbox.DueWebhooks(ctx, endOfTime)
	if err != nil {
		return nil, err
	}
	var tenants []string
	for queue := range queues {
		tenants = append(tenants, queue.Tenant)
	}
	slices.Sort(tenants)
	for _, tenant := range slices.Compact(tenants) {
		for after, more := "", true; more; {
			page, err := s.features.Outbox.Deliveries(ctx, messages.Scope{Tenant: tenant}, after, pageSize)
			for _, delivery := range page {
				after = delivery.ID
				items = append(items, Item{"webhook", delivery.ID, delivery.Event.Data.Scope, fmt.Sprintf("%s to %s, from %s", delivery.Event.Type, delivery.Webhook, format(delivery.Event.Timestamp))})
				if discard {
					err = cmp.Or(err, s.features.Outbox.RemoveDelivery(ctx, delivery))
				}
			}
			more = len(page) == pageSize
			if err != nil {
				return nil, err
			}
		}
	}
	return items, nil
}

func format(at time.Time) string { return at.UTC().Format(time.RFC3339) }
