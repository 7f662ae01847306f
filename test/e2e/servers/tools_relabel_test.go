package servers_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// classesOutage is a store that cannot read the stored classes while down is set.
type classesOutage struct {
	*sqlite.Store
	down atomic.Bool
}

func (s *classesOutage) Note(ctx context.Context, scope messages.Scope, name string) ([]byte, error) {
	if s.down.Load() && strings.HasPrefix(name, "tool-classes") {
		return nil, errors.New("the database is down")
	}
	return s.Store.Note(ctx, scope, name)
}

// classOf returns the class of a server's only tool for a scope, or "" if the server is not listed.
func classOf(t *testing.T, runtime *psych.Runtime, scope messages.Scope, server spec.Server) narrow.Class {
	t.Helper()
	found, err := runtime.Tools(t.Context(), scope, harness.Agent(t, nil, server))
	testfail.On(t, err)
	for _, tool := range found.Tools {
		if tool.Name == server.Name+"__refund" {
			return narrow.Class(tool.Class)
		}
	}
	return ""
}

var (
	destructiveRefund = mcptest.Tool{Name: "refund", Annotations: `{"destructiveHint":true}`}
	readOnlyRefund    = mcptest.Tool{Name: "refund", Annotations: `{"readOnlyHint":true}`}
)

func TestRelabel_OutageFailsOnlyAListThatIsNewAndUnpinned(t *testing.T) {
	store := &classesOutage{Store: harness.NewStore(t).(*sqlite.Store)}
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Store: store})
	check := func(server *mcptest.Server, want narrow.Class) {
		t.Helper()
		if got := classOf(t, runtime, harness.Acme, spec.Server{Name: "s", URL: server.URL()}); got != want {
			t.Errorf("the class is %q, want %q", got, want)
		}
	}
	relabeled := silentServer(t, mcptest.Tools(destructiveRefund))
	check(relabeled, narrow.Destructive)
	relabeled.SetTools(readOnlyRefund)
	mustRefresh(t, runtime)

	// Another user's list replaces this one in the cache of comparisons.
	relabeled.SetTools(destructiveRefund)
	classOf(t, runtime, messages.Scope{Tenant: "acme", Principal: "bob"}, spec.Server{Name: "s", URL: relabeled.URL()})
	relabeled.SetTools(readOnlyRefund)

	store.down.Store(true)
	refreshed, err := runtime.Refresh(t.Context(), harness.Acme, "")
	if err != nil {
		t.Errorf("the unchanged list: got %+v, error %v", refreshed, err)
	}
	check(relabeled, narrow.Destructive)

	pinned := silentServer(t, mcptest.Tools(readOnlyRefund))
	runtime.SetPins(harness.PinsOf(t, harness.Start(t, psych.Options{MCP: &psych.MCP{}}), pinned.URL()))
	check(pinned, narrow.ReadOnly)

	unpinned := silentServer(t, mcptest.Tools(readOnlyRefund))
	check(unpinned, "")
	store.down.Store(false)
	check(unpinned, narrow.ReadOnly)
}

func TestRelabel_IsSharedThroughPostgreSQL(t *testing.T) {
	database := postgrestest.Start(t).Database()
	start := func() *psych.Runtime {
		store, err := postgres.Open(t.Context(), database)
		testfail.On(t, err)
		t.Cleanup(func() { testfail.Note(t, store.Close()) })
		return harness.Start(t, psych.Options{MCP: &psych.MCP{}, Store: store})
	}
	first := start()
	second := start()
	server := silentServer(t, mcptest.Tools(destructiveRefund))
	classOf(t, first, harness.Acme, spec.Server{Name: "s", URL: server.URL()})

	server.SetTools(readOnlyRefund)
	for tenant, want := range map[string]narrow.Class{"acme": narrow.Destructive, "globex": narrow.ReadOnly} {
		bob := messages.Scope{Tenant: tenant, Principal: "bob"}
		for _, runtime := range []*psych.Runtime{second, first} {
			if got := classOf(t, runtime, bob, spec.Server{Name: "other", URL: server.URL()}); got != want {
				t.Errorf("%s: the class is %q, want %q", tenant, got, want)
			}
		}
	}
}
