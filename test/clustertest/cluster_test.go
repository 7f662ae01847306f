//go:build linux

package clustertest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	journal "github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
	tokens "github.com/psych-systems/psych-go/tokenstore/postgres"
)

const tokenKey = "a-key-that-is-long-enough-for-a-test"

const (
	// waitTimeout limits each wait, such as for Runs to finish after the last fault.
	waitTimeout = 2 * time.Minute
	// longForm is how long the "long" form of the test injects faults by default.
	longForm = time.Hour
)

// TestCluster injects faults into a three-node cluster that executes the Runs of sixty tenants.
func TestCluster(t *testing.T) {
	if *form == "" {
		t.Skip("run it with make test-cluster")
	}
	makeHub(t)
	switch *form {
	case "short":
		t.Run("embedded", testEmbeddedRejoin)
		if *only == "" || *only == "switchover" {
			t.Run("switchover", testSwitchover)
		}
		t.Run("processes", func(t *testing.T) { testFaults(t, 0) })
	case "long":
		testFaults(t, cmp.Or(*long, longForm))
	case "outages":
		s := newCluster(t, testenv.RuntimeBinary(t))
		s.outages(cmp.Or(*long, longOutage), *batch)
	case "upgrade":
		testUpgrade(t)
	default:
		t.Fatalf("unknown form %q: use short, long, outages or upgrade", *form)
	}
}

// testFaults injects each outage once, then node faults until the time is up.
func testFaults(t *testing.T, until time.Duration) {
	s := newCluster(t, testenv.RuntimeBinary(t))
	s.outages(shortOutage, tenants)
	s.underLoad(func() {
		s.checkListing(s.nodes[0])
		s.injectFaults(until)
	})
	if *only == "" || *only == "limits" { // its many short steps would be slow under the load
		s.greedyRuns()
	}
	s.report()
}

// testUpgrade replaces the nodes of a previous release one at a time, under load.
func testUpgrade(t *testing.T) {
	if *previous == "" {
		t.Fatal("-previous is missing: give the binary of the previous release")
	}
	binary := testenv.RuntimeBinary(t)
	s := newCluster(t, *previous)
	s.underLoad(func() {
		for i, one := range s.nodes {
			s.note("upgrade " + one.name)
			one.leave()
			one.binary = binary
			one.start()
			s.awaitReady(s.nodes...)
			s.sleep(5 * time.Second)
			if i == 0 {
				s.note("revoke the lease of " + one.name + ", which must rejoin its older peers")
				s.database.Do(path.Base(s.databaseURL), "DELETE FROM psych_cluster.members WHERE node = 'n1'")
				s.sleep(5 * time.Second)
				s.awaitReady(one)
				s.sleep(5 * time.Second)
			}
		}
	})
	s.report()
}

// newCluster starts three nodes and their dependencies.
func newCluster(t *testing.T, binary string) *testCluster {
	t.Helper()
	return newClusterOn(t, binary, false)
}

// newClusterOn is like newCluster. If switchable is set, the nodes reach the database through an endpoint, and serve the API.
func newClusterOn(t *testing.T, binary string, switchable bool) *testCluster {
	t.Helper()
	drawn := cmp.Or(*seed, rand.Int64N(1<<31))
	t.Logf("seed %d; to repeat: make test-cluster FORM=%s SEED=%d", drawn, *form, drawn)
	s := &testCluster{t: t, random: rand.New(rand.NewPCG(uint64(drawn), 1))}
	t.Cleanup(func() { // runs last
		for _, failure := range s.failures {
			t.Logf("with seed %d: %s", drawn, failure)
		}
	})
	s.servers, s.database = newServers(t), postgrestest.StartAt(t, hubAddress)
	s.databaseURL = s.database.Database()
	ca := linktest.NewCA(t)
	files := map[string]string{"secrets.yaml": secrets, rootCAFile: string(mcptest.RootCAsPEM())}
	if switchable {
		s.endpoint = nettest.NewEndpoint(t, s.databaseURL)
		s.databaseURL, files["runtime.yaml"], files["tokens.yaml"] = s.endpoint.URL, apiSettings, apiTokens
	}
	files["runtime.yaml"] += configuration(s.servers, s.databaseURL)
	if *form != "upgrade" { // a previous release may not know these settings
		files["runtime.yaml"] += limitSettings
	}
	for number := range 3 {
		s.nodes = append(s.nodes, newNode(t, number+1, binary, ca, files))
		s.nodes[number].start()
	}
	s.spare = newNode(t, 4, binary, ca, files)
	s.awaitReady(s.nodes...)
	// Open the stores only after the nodes are ready. Opening migrates them, and a previous release may fail
	// to start on a migrated store.
	s.load = newLoad(t, s.servers, clientOptions(t, s.databaseURL))
	s.began = time.Now()
	return s
}

// underLoad calls inject while every tenant has a Run, then waits for the Runs to finish.
func (s *testCluster) underLoad(inject func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var loading sync.WaitGroup
	defer func() {
		cancel()
		loading.Wait()
		s.load.settle(waitTimeout)
	}()
	loading.Go(func() { s.load.run(ctx) })
	s.sleep(4 * time.Second)
	inject()
	if admitted := len(s.load.all()); admitted < tenants {
		s.errorf("only %d Runs were admitted", admitted)
	}
}

// report logs the counts so far and fails the test for each violation.
func (s *testCluster) report() *verdict {
	found := verify(s.t, s.servers, s.load, append(slices.Clone(s.nodes), s.spare))
	s.t.Logf("%s", found)
	s.fail(found.violations)
	return found
}

func (s *testCluster) fail(violations []string) {
	const shown = 20
	if len(violations) > 0 {
		s.errorf("%d violations:\n%s", len(violations), strings.Join(violations[:min(shown, len(violations))], "\n"))
	}
}

// await polls until a condition holds.
func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func (s *testCluster) awaitReady(nodes ...*node) {
	s.t.Helper()
	for _, one := range nodes {
		await(s.t, one.name+" is ready", func() bool { return one.readiness() == http.StatusOK })
	}
}

// checkListing runs "cluster ls" in a node's network namespace. It expects three members that together own
// every tenant's connection.
func (s *testCluster) checkListing(from *node) {
	s.t.Helper()
	printed, err := from.command("cluster ls --json")
	var listing control.Cluster
	if err := errors.Join(err, json.Unmarshal([]byte(printed), &listing)); err != nil {
		s.errorf("the cluster cannot be listed: %v: %s", err, printed)
		return
	}
	connections := 0
	for i, one := range listing.Nodes {
		connections += one.Connections
		if one.State != control.StateMember || i > 0 && one.Epoch <= listing.Nodes[i-1].Epoch {
			s.errorf("the node %d is %+v", i, one)
		}
	}
	if len(listing.Nodes) != 3 || connections != tenants {
		s.errorf("%d nodes own %d connections", len(listing.Nodes), connections)
	}
}

// clientOptions returns options for a runtime outside the cluster that shares its stores.
func clientOptions(t *testing.T, address string) psych.Options {
	t.Helper()
	records, err := journal.Open(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	tokenStore, err := tokens.Open(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := tokenstore.Seal(tokenStore, secret.NewText(tokenKey))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = sealed.Close()
		_ = records.Close()
	})
	return psych.Options{
		Store: records, RootCAs: mcptest.RootCAs(), MCP: &psych.MCP{TokenStore: sealed, Redirect: autoConsent{}},
		Egress: egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("10.77.0.0/24")}, AllowHTTP: true},
	}
}

const secrets = `
"*":
  "*": {tokens: ` + tokenKey + `, identities: another-key-of-some-length, model: any-key-of-a-model}
`

func configuration(o *servers, database string) string {
	return fmt.Sprintf(`
store: '%s'
token_store: '%s'
secrets: {file: secrets.yaml, token_key: tokens, identity_key: identities}
model: {api: openai, base_url: '%s', credential: model}
egress: {allow_cidrs: [10.77.0.0/24], allow_http: true}
approvals: {selectors: []}
# The load has no approver, and its model never repeats a charge. So no charge is held after an unknown outcome.
rules: [{name: after-unknown, tools: [ledger__charge], then: allow}]
cluster:
  listen: ":7701"
  tls: {ca: ca.pem, certificate: node.pem, key: node-key.pem}
`, database, database, o.model.URL())
}
