package lifecycle

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
)

// orderedStore creates unfinished Runs, and fails the test if they are cancelled in an order that lets one proceed.
type orderedStore struct {
	journal.Store
	t     *testing.T
	first journal.RunStarted
	// dependents holds, for each Run, those that would proceed if it were cancelled before them.
	dependents map[string][]string
	cancelled  map[string]bool
}

func (s *orderedStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	if records[0].Entry.Type() == journal.TypeCancelRequested {
		s.cancelled[id] = true
		for _, other := range s.dependents[id] {
			if !s.cancelled[other] {
				s.t.Errorf("%s was cancelled before %s", id, other)
			}
		}
	}
	return s.Store.Append(ctx, id, expected, records)
}

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func (s *orderedStore) add(id string, second int, entries ...journal.Entry) {
	s.cancelled[id] = false
	testfail.On(s.t, s.Store.Append(s.t.Context(), id, 0, runstore.Numbered(id, 0, epoch.Add(time.Duration(second)*time.Second), entries...)))
}

// addQueued adds a message that waits for a Run.
func (s *orderedStore) addQueued(follows string, second int) {
	id, started := runlog.NextID(follows), s.first
	started.Follows, started.Queued, s.dependents[follows] = follows, true, []string{id}
	s.add(id, second, started, runstore.QueueWait(follows, epoch))
}

// addTree adds a Run that waits for a chain of sub-agents. Each is newer than its parent.
func (s *orderedStore) addTree(root string, depth int) {
	for id, started, level := root, s.first, 0; ; level++ {
		if level == depth {
			s.add(id, level, started)
			return
		}
		child := runstore.ChildID(id, 1)
		s.add(id, level, started, journal.TurnStarted{Turn: 1},
			journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "c", Name: "helper", Arguments: "{}"}}},
			journal.ToolCallStarted{CallID: "c", Name: "helper", Child: child})
		s.dependents[child], started.Parent = []string{id}, &journal.Parent{RunID: id, CallID: "c", Agent: "helper", Root: root}
		id = child
	}
}

// fill adds the Runs whose order matters, and then newer ones that push them off the first page of a listing.
func (s *orderedStore) fill(prefix string, others int) {
	s.addTree(prefix+"tree", 2)
	s.addQueued(prefix+"tree", 5)
	s.add(prefix+"skewed", 5, s.first)
	s.addQueued(prefix+"skewed", 4) // the process that queued it has a slow clock
	s.add(prefix+"suspended", 0, s.first, journal.Suspended{Reason: journal.ReasonAuthorization, Server: "crm"})
	s.addQueued(prefix+"suspended", 1)
	for i := range others {
		s.add(fmt.Sprint(prefix, i), 10+i, s.first)
	}
}

// noFiles is a [registry.Files] without Specs or tokens.
type noFiles struct{}

func (noFiles) HasSpec(string, string) bool { return false }

func (noFiles) Operators() []messages.Scope { return nil }

func testCancellationOrder(t *testing.T, store journal.Store, others int) {
	acme := messages.Scope{Tenant: "acme"}
	s := &orderedStore{Store: store, t: t, dependents: map[string][]string{}, cancelled: map[string]bool{}}
	features := storeext.Resolve(store)
	replica, err := registry.Load(t.Context(), features, nil, zap.NewNop())
	testfail.On(t, err)
	authors := registry.Authors{Registry: replica, Files: noFiles{}}
	p := pass{Manager: &Manager{Store: s, Features: features, Registry: replica, Authors: authors}, Erasure: registry.Erasure{Scope: acme}}
	expectAllCancelled := func(what string) {
		for id, cancelled := range s.cancelled {
			if !cancelled {
				t.Errorf("%s: %s was not cancelled", what, id)
			}
		}
		clear(s.cancelled)
	}

	s.first = journal.RunStarted{Scope: messages.Scope{Tenant: "acme", Principal: "ann"}, Spec: "support", Version: "v1", Definition: []byte(`{}`)}
	s.fill("run_", others)
	testfail.On(t, p.cancelRuns(t.Context()))
	expectAllCancelled("the tenant's Runs")

	s.first.Scope = messages.Scope{Tenant: "platform", Principal: "op"}
	s.first.Draft, s.first.Metadata = true, map[string]string{runstore.DraftOwnerLabel: "acme"}
	s.fill("run_draft", journal.DefaultLimit)
	_, err = p.eraseForeignDrafts(t.Context())
	testfail.On(t, err)
	expectAllCancelled("drafts")
	if empty, err := p.eraseForeignDrafts(t.Context()); !empty || err != nil {
		t.Errorf("drafts are left after a second pass (%v)", err)
	}
}

func TestErasure_CancelsALimitedNumberOfRunsInOnePass(t *testing.T) {
	s := &orderedStore{Store: memory.New(0), t: t, dependents: map[string][]string{}, cancelled: map[string]bool{}}
	s.first = journal.RunStarted{Scope: messages.Scope{Tenant: "acme"}, Spec: "support", Version: "v1", Definition: []byte(`{}`)}
	s.fill("run_", passCancellations)
	p := pass{Manager: &Manager{Store: s, Features: storeext.Resolve(s.Store)}, Erasure: registry.Erasure{Scope: s.first.Scope}}
	for _, want := range []int{passCancellations, len(s.cancelled)} {
		testfail.On(t, p.cancelRuns(t.Context()))
		got := 0
		for _, cancelled := range s.cancelled {
			if cancelled {
				got++
			}
		}
		if got != want {
			t.Errorf("%d Runs are cancelled, want %d", got, want)
		}
	}
}

func TestErasure_CancelsInAnOrderThatLetsNoRunProceed(t *testing.T) {
	t.Run("memory", func(t *testing.T) { testCancellationOrder(t, memory.New(0), 1000) })
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "psych.db"))
		testfail.On(t, err)
		defer func() { testfail.Note(t, store.Close()) }()
		testCancellationOrder(t, store, journal.DefaultLimit)
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		store, err := postgres.Open(t.Context(), postgrestest.Start(t).Database())
		testfail.On(t, err)
		defer func() { testfail.Note(t, store.Close()) }()
		testCancellationOrder(t, store, journal.DefaultLimit)
	})
}
