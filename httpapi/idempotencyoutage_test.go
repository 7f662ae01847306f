package httpapi_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/api/idempotency"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/model/scripted"
)

// interruption performs as much of a write as precedes an outage.
type interruption func(ctx context.Context, write func(...journal.Resource), changes []journal.Resource)

// interruptedStore reports an outage in the next administrative change.
type interruptedStore struct {
	*sqlite.Store

	t    *testing.T
	kind failure.Kind
	next atomic.Pointer[interruption]
	// inFlight is a commit that the next write waits for.
	inFlight atomic.Pointer[func()]
}

func (s *interruptedStore) WriteResources(ctx context.Context, record journal.AuditRecord, changes ...journal.Resource) error {
	if commit := s.inFlight.Swap(nil); commit != nil {
		(*commit)()
	}
	interrupt := s.next.Swap(nil)
	if interrupt == nil {
		return s.Store.WriteResources(ctx, record, changes...)
	}
	(*interrupt)(ctx, func(changes ...journal.Resource) {
		if err := s.Store.WriteResources(context.WithoutCancel(ctx), record, changes...); err != nil {
			s.t.Error(err)
		}
	}, changes)
	return failure.New(s.kind, "the database is unavailable", connshare.ErrDatabase)
}

// newInterruptedStore returns a store, and a function that sends a request to its runtime three times with one key. That
// function interrupts the first request unless how is nil, and returns the statuses and codes.
func newInterruptedStore(t *testing.T, kind failure.Kind) (*interruptedStore, func(route, body, key string, how interruption) string) {
	n := &twoNodes{t: t}
	file, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "runs.db"))
	n.check(err)
	store := &interruptedStore{Store: file, t: t, kind: kind}
	runtime, err := psych.New(psych.Options{Model: psych.UseModel(scripted.New()), Store: store})
	n.check(err)
	server := httptest.NewServer(httpapi.New(httpapi.Options{Runtime: runtime, Access: access.Known{"all": {Scope: callers["ann"].Scope, Roles: []access.Role{access.Admin, access.Operator}}}}))
	t.Cleanup(func() {
		server.Close()
		n.check(runtime.Close(context.Background()))
		n.check(file.Close())
	})
	n.urls[0] = server.URL
	return store, func(route, body, key string, how interruption) (responses string) {
		if how != nil {
			store.next.Store(&how)
		}
		for range 3 {
			got := n.send(0, "all", route, body, "Idempotency-Key", key)
			responses += fmt.Sprint(got.status, " ", got.Get("error.code").Str, ";")
		}
		return responses
	}
}

func commitAll(_ context.Context, write func(...journal.Resource), changes []journal.Resource) {
	write(changes...)
}

func TestIdempotency_OutageFreesTheKeyOnlyIfNothingWasCommitted(t *testing.T) {
	t.Parallel()
	const (
		fresh    = "503 unavailable;201 ;409 already_executed;"
		executed = "503 unavailable;409 already_executed;409 already_executed;"
		unknown  = "503 unavailable;409 outcome_unknown;409 outcome_unknown;"
	)
	for _, kind := range []failure.Kind{failure.KindInternal, failure.KindBusy} {
		store, repeat := newInterruptedStore(t, kind)
		for _, test := range []struct {
			name, want string
			how        interruption
		}{
			{"unsent", fresh, func(context.Context, func(...journal.Resource), []journal.Resource) {}},
			{"rolled-back", fresh, func(ctx context.Context, _ func(...journal.Resource), _ []journal.Resource) {
				connshare.AcceptWrite(ctx)
			}},
			{"rolled-back-and-overtaken", fresh, func(_ context.Context, write func(...journal.Resource), changes []journal.Resource) {
				other := changes[0]
				other.Name, other.Data = "other", nil
				write(other)
			}},
			{"committed", executed, commitAll},
			{"committed-late", executed, func(ctx context.Context, write func(...journal.Resource), changes []journal.Resource) {
				connshare.AcceptWrite(ctx)
				store.inFlight.Store(new(func() { write(changes...) }))
			}},
			{"committed-and-revoked", unknown, func(_ context.Context, write func(...journal.Resource), changes []journal.Resource) {
				revoked := changes[0]
				revoked.Revision, revoked.Data = revoked.Revision+1, nil
				write(changes[0], revoked)
			}},
		} {
			if got := repeat("POST /v1/tenants/acme/tokens", `{"principal":"`+test.name+`"}`, test.name, test.how); got != test.want {
				t.Errorf("%s, %s: %s, want %s", kind, test.name, got, test.want)
			}
		}
		// One for each key, and the write that overtook one of them.
		if records, err := store.AuditRecords(t.Context(), "acme", 1<<62, 20); len(records) != 7 {
			t.Errorf("%s: six keys made the changes %v, %v", kind, records, err)
		}
	}
}

// The outage follows the audit record that announces the deletion. A repeat cannot tell the Run from a newer one with
// the same ID, which a start with the first Run's idempotency key creates.
func TestIdempotency_InterruptedDeletionNeedsANewKey(t *testing.T) {
	t.Parallel()
	store, repeat := newInterruptedStore(t, failure.KindInternal)
	log := storetest.Numbered("run_1", 0, journal.RunStarted{Scope: callers["ann"].Scope, Spec: "support"}, journal.RunFinished{State: journal.StateCompleted})
	if err := store.Append(t.Context(), "run_1", 0, log); err != nil {
		t.Fatal(err)
	}
	got := repeat("DELETE /v1/runs/run_1", "", "key", commitAll)
	if left, err := store.Runs(t.Context(), journal.Query{}); got != "503 unavailable;409 outcome_unknown;409 outcome_unknown;" || len(left) != 1 || err != nil {
		t.Errorf("the responses are %s, and the store has %v, %v", got, left, err)
	}
	got = repeat("DELETE /v1/runs/run_1", "", "new key", nil)
	if left, err := store.Runs(t.Context(), journal.Query{}); got != "200 ;200 ;200 ;" || len(left) > 0 || err != nil {
		t.Errorf("with a new key, the responses are %s, and the store has %v, %v", got, left, err)
	}
}

type unsealed struct{}

func (unsealed) SealDigest(digest []byte) []byte { return digest }
func (unsealed) OpenDigest(sealed []byte) []byte { return sealed }

// These errors usually mean that nothing was done. After a commit they do not, as when reading the response times out.
func TestIdempotency_TransientErrorAfterACommitKeepsTheKey(t *testing.T) {
	t.Parallel()
	for _, kind := range []failure.Kind{failure.KindBusy, failure.KindCancelled, failure.KindDeadlineExceeded} {
		for commits, want := range map[bool]failure.Kind{false: kind, true: failure.KindOutcomeUnknown} {
			key := idempotency.Key{
				Notes:     storeext.Resolve(journalmemory.New(0)).Notes,
				Sealer:    unsealed{},
				Caller:    callers["ann"],
				Operation: "POST /v1/schedules",
				Value:     "key",
			}
			execute := func(ctx context.Context) (idempotency.Receipt, error) {
				if commits {
					connshare.AcceptWrite(ctx)
				}
				return idempotency.Receipt{}, failure.New(kind, "the request was interrupted", nil)
			}
			digest := func() []byte { return []byte("the request") }
			_, first := key.Do(connshare.WithRequest(t.Context()), digest, execute)
			_, repeat := key.Do(connshare.WithRequest(t.Context()), digest, execute)
			if failure.KindOf(first) != kind || failure.KindOf(repeat) != want {
				t.Errorf("%s, commit %t: the request fails with %q, and its repeat with %q, want %s", kind, commits, first, repeat, want)
			}
		}
	}
}
