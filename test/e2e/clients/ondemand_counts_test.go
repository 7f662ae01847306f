package clients_test

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	tokenpostgres "github.com/psych-systems/psych-go/tokenstore/postgres"
)

// countedTokens counts the listings of all of a user's records, and the reads of single ones.
type countedTokens struct {
	tokenstore.Store
	lists, loads atomic.Int64
}

func (c *countedTokens) List(ctx context.Context, of tokenstore.Owner) ([]tokenstore.Key, error) {
	if of.Principal != "" && of.URL == "" {
		c.lists.Add(1)
	}
	return c.Store.List(ctx, of)
}

func (c *countedTokens) Load(ctx context.Context, key tokenstore.Key) (tokenstore.Record, error) {
	c.loads.Add(1)
	return c.Store.Load(ctx, key)
}

func thirtyAliases() (aliases []string) {
	for i := range 30 {
		aliases = append(aliases, fmt.Sprint("s", i))
	}
	return aliases
}

// onlyThree returns the Spec with its first three servers, as optional ones.
func (a *assistant) onlyThree() spec.Version {
	servers := slices.Clone(a.version.Spec().MCPServers[:3])
	for i := range servers {
		servers[i].OnDemand = false
	}
	return harness.Agent(a.t, nil, servers...)
}

func TestOnDemand_ThreeOfThirty(t *testing.T) {
	t.Parallel()
	aliases := thirtyAliases()
	a := newAssistant(t, aliases...)
	tokens := &countedTokens{Store: a.tokens}
	a.useTokens(tokens)
	a.start()
	for _, a.token = range []string{"bob", "ann"} {
		for _, alias := range aliases[:3] {
			a.logIn(alias)
		}
	}
	check(t, a.runtime.Close(t.Context())) // the logins had connections of their own
	contains(t, a.start().ask("s0__find {}").answer(), "found in s0")
	offered, err := bridge.Engine(a.runtime).Offer(t.Context(), harness.Acme, a.version, psych.Client{}, nil)
	check(t, err)
	equal(t, "the tools of a gateway client", len(offered.Shown), 3)
	contains(t, offered.Instructions(), "# Server s29: not connected", "About s29")
	nobody, err := a.runtime.Tools(t.Context(), psych.Scope{Tenant: "acme"}, a.version)
	check(t, err)
	equal(t, "what a Scope without a principal needs", nobody.Servers[0].Needs, "login")
	connections, err := a.runtime.Connections(t.Context(), "acme")
	check(t, err)
	equal(t, "the connections", len(connections), 3)

	tokens.lists.Store(0)
	tokens.loads.Store(0)
	a.send("hello").answer()
	equal(t, "the listings in a turn", tokens.lists.Load(), 1)
	if loads := tokens.loads.Load(); loads > 9 {
		t.Errorf("a turn read %d records", loads)
	}
	ofAnn := a.request.Load()
	a.token = "bob"
	a.run = a.post("/v1/runs", object{"spec": "waits", "input": "hello"}).Get("run_id").Str
	a.answer()
	ofBob := a.request.Load()
	equal(t, "the other user", ofBob.Principal, "bob")
	equal(t, "the other user's prompt", ofBob.System, ofAnn.System)
	equal(t, "has equal tools", reflect.DeepEqual(ofBob.Tools, ofAnn.Tools), true)
	for _, alias := range aliases[3:] {
		equal(t, "the requests to "+alias, a.traffic(alias), 0)
	}

	tokens.lists.Store(0)
	a.version = a.onlyThree()
	a.send("hello").answer()
	equal(t, "the listings without on_demand", tokens.lists.Load(), 0)
	equal(t, "the tools without on_demand", len(a.request.Load().Tools), 3)
}

func TestOnDemand_ManyMissingSecretsDoNotDelayATurn(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		var servers []spec.Server
		for _, alias := range thirtyAliases() {
			servers = append(servers, spec.Server{Name: alias, URL: "http://127.0.0.1:1/" + alias, Credential: alias, OnDemand: true})
		}
		version := harness.Agent(t, nil, servers...)
		runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), Model: harness.ByInput(), MCP: &psych.MCP{Secrets: harness.Secrets{}}})
		start := time.Now()
		for range 10 {
			tools, err := runtime.Tools(t.Context(), harness.Acme, version)
			check(t, err)
			equal(t, "what a server needs", tools.Servers[29].Needs, "secret")
		}
		equal(t, "the virtual time", time.Since(start), 0)
	})
}

func TestOnDemand_StatementsOnPostgres(t *testing.T) {
	testenv.Gate(t, "needs PostgreSQL")
	t.Parallel()
	relay := nettest.NewPostgresRelay(t, postgrestest.Start(t).Database())
	store, err := postgres.Open(t.Context(), relay.URL)
	check(t, err)
	t.Cleanup(func() { _ = store.Close() })
	tokens, err := tokenpostgres.Open(t.Context(), relay.URL)
	check(t, err)
	t.Cleanup(func() { _ = tokens.Close() })
	aliases := thirtyAliases()
	a := newAssistant(t, aliases...)
	a.options.Store = store
	a.useTokens(tokens)
	a.start()
	for _, alias := range aliases[:3] {
		a.logIn(alias)
	}
	// Background work and cold caches add requests to some messages, and a few messages lack a read. So the median counts.
	cost := func(version spec.Version) (trips, statements int) {
		const samples = 41
		var tripCounts, statementCounts []int
		for range samples {
			from := time.Now()
			harness.RunAgent(t, a.runtime, version)
			var counted []string
			requests := 0
			for _, trip := range relay.Trips(from, time.Now()) {
				if text := strings.Join(trip.Statements, "; "); ofMessage.MatchString(text) || strings.Contains(text, "psych_tokens") {
					requests++
					counted = append(counted, trip.Statements...)
				}
			}
			tripCounts = append(tripCounts, requests)
			statementCounts = append(statementCounts, len(counted))
		}
		slices.Sort(tripCounts)
		slices.Sort(statementCounts)
		return tripCounts[samples/2], statementCounts[samples/2]
	}
	baseTrips, baseStatements := cost(a.onlyThree())
	trips, statements := cost(a.version)
	t.Logf("%d round trips and %d statements, against %d and %d", trips, statements, baseTrips, baseStatements)
	if trips > baseTrips+1 || statements > baseStatements+10 {
		t.Error("want at most one more round trip, and ten more statements")
	}
}
