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
	// How many commits a message takes, and how often it repeats a periodic check, depends on the machine's speed. So the
	// test counts exactly only the kinds of read that it has not seen without on_demand. Cold caches and background work
	// can only add statements, so the cheapest of several messages counts.
	var usual []string
	cost := func(version spec.Version) (newReads, statements int) {
		var readCounts, statementCounts []int
		for range 8 {
			from := time.Now()
			harness.RunAgent(t, a.runtime, version)
			sent := statementsOfMessages(relay.Trips(from, time.Now()))
			statementCounts = append(statementCounts, len(sent))
			reads := slices.DeleteFunc(sent, func(text string) bool { return !strings.HasPrefix(text, "SELECT") || slices.Contains(usual, text) })
			readCounts = append(readCounts, len(reads))
		}
		return slices.Min(readCounts), slices.Min(statementCounts)
	}
	_, baseStatements := cost(a.onlyThree())
	usual = statementsOfMessages(relay.Trips(time.Time{}, time.Now()))
	newReads, statements := cost(a.version)
	equal(t, "the further reads of a message with on_demand", newReads, 1)
	if statements > baseStatements+10 {
		t.Errorf("a message took %d statements, want at most ten more than the %d without on_demand", statements, baseStatements)
	}
}

// statementsOfMessages returns the statements on the journal and the token store, without the frequent background polls.
func statementsOfMessages(trips []nettest.Trip) (statements []string) {
	for _, trip := range trips {
		if text := strings.Join(trip.Statements, "; "); ofMessage.MatchString(text) || strings.Contains(text, "psych_tokens") {
			statements = append(statements, trip.Statements...)
		}
	}
	return statements
}
