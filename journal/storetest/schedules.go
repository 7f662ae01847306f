package storetest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

func schedules(t *testing.T, plain journal.Store) {
	store := storeext.Find[journal.ScheduleStore](plain)
	ctx := t.Context()
	now := time.Now().Truncate(time.Second)
	if store == nil {
		t.Skip("the store has no schedules")
	}
	put := func(id string, scope messages.Scope, revision int64, due time.Time) error {
		return store.PutSchedule(ctx, journal.StoredSchedule{
			ID:       id,
			Scope:    scope,
			Revision: revision,
			DueAt:    due,
			Body:     []byte(id),
		})
	}
	expect := func(what string, got []string, err error, want ...string) {
		t.Helper()
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, %v, want %v", what, got, err, want)
		}
	}
	expectListed := func(scope messages.Scope, after string, want ...string) {
		t.Helper()
		found, err := store.Schedules(ctx, scope, after, 2)
		var ids []string
		for _, schedule := range found {
			ids = append(ids, schedule.ID)
		}
		expect("the schedules of "+scope.String(), ids, err, want...)
	}
	testfail.On(t, errors.Join(
		put("a", ann, 1, time.Time{}), put("a", ann, 2, now), put("b", messages.Scope{Tenant: "acme", Principal: "bob"}, 1, now.Add(-time.Hour)),
		put("c", ann, 1, time.Time{}), put("d", messages.Scope{Tenant: "globex", Principal: "ann"}, 1, now.Add(time.Second)),
	))
	for _, err := range []error{put("a", ann, 1, now), put("a", ann, 2, now), put("a", ann, 4, now), put("missing", ann, 2, now)} {
		if !errors.Is(err, journal.ErrScheduleChanged) {
			t.Errorf("a write of the wrong revision returned %v", err)
		}
	}
	if got, err := store.Schedule(ctx, "a"); got == nil || got.Revision != 2 || got.Scope != ann || !got.DueAt.Equal(now) || string(got.Body) != "a" {
		t.Errorf("got %+v, %v", got, err)
	}
	tenants, err := store.DueTenants(ctx, now)
	expect("the due tenants", tenants, err, "acme")
	due, err := store.DueSchedules(ctx, "acme", now, 10)
	expect("the due schedules", due, err, "b", "a")
	expectListed(ann, "", "a", "c")
	expectListed(messages.Scope{Tenant: "acme"}, "", "a", "b")
	expectListed(messages.Scope{Tenant: "acme"}, "b", "c")

	if deleted, err := store.DeleteSchedules(ctx, ann, 10); deleted != 2 || err != nil {
		t.Errorf("deleted %d: %v", deleted, err)
	}
	expectListed(messages.Scope{Tenant: "acme"}, "", "b")
	testfail.Note(t, store.DeleteSchedule(ctx, "d"))
	expectListed(messages.Scope{Tenant: "globex"}, "")
}
