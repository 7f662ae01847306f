package interop_test

import (
	"context"
	"flag"
	"net/netip"
	"testing"
	"time"

	"go.uber.org/goleak"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// TestMain raises the parallelism, because the scenarios spend most of their time waiting.
func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	// Proto.Actor's log throttle has a timer that outlives a cluster node.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction(testenv.GossipThrottle))
}

var (
	acme   = messages.Scope{Tenant: "acme", Principal: "ann"}
	globex = messages.Scope{Tenant: "globex", Principal: "gil"}
)

// tokens resolves the only credential, "key", for each tenant.
type tokens struct{}

var identities = secret.NewIdentities(secret.Text{})

func tokenOf(scope messages.Scope) string { return "token-of-" + scope.Tenant }

// Resolve implements secret.Resolver.
func (tokens) Resolve(_ context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	if name != "key" {
		return secret.Credential{}, failure.New(failure.KindCredentialNotFound, "no credential named "+name, nil)
	}
	return identities.Of(tokenOf(scope)), nil
}

// fixture is a runtime connected to a peer.
type fixture struct {
	*psych.Runtime
	t      testing.TB
	peer   peer
	server server
	model  *manualModel
	// since is the number of requests that the peer received before this scenario.
	since int
}

// newFixture creates a runtime for one scenario against a running peer.
func newFixture(t testing.TB, p peer, at server) *fixture {
	t.Helper()
	h := &fixture{t: t, peer: p, server: at, model: &manualModel{runs: map[string]*conversation{}}}
	h.since = h.sync()
	runtime, err := psych.New(psych.Options{
		Model: psych.UseModel(h.model), Approvals: harness.NoHolds,
		// With a long TTL, only a change notification causes another listing.
		MCP: &psych.MCP{Secrets: tokens{}, CatalogueTTL: time.Hour},
		Egress: egress.Policy{
			AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, AllowHTTP: true,
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	h.Runtime = runtime
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := runtime.Close(ctx); err != nil {
			t.Errorf("the runtime does not close: %v", err)
		}
	})
	return h
}

// sync brings the peer's request log up to date and returns its length.
func (h *fixture) sync() int {
	h.server.Order("tell")
	return len(h.server.Requests())
}

func (h *fixture) url() string { return h.server.Origin() + h.peer.path }

// agent returns a Spec that uses the peer.
func (h *fixture) agent(change func(*spec.Server)) spec.Version {
	h.t.Helper()
	server := spec.Server{Name: "peer", URL: h.url(), Transport: h.peer.transport, Credential: "key"}
	if change != nil {
		change(&server)
	}
	// Some peers annotate no tool, and the scenarios need their calls to overlap on the connection.
	version, err := spec.New(spec.Spec{Name: "agent", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{server}, CallOrder: spec.CallOrderNone})
	if err != nil {
		h.t.Fatal(err)
	}
	return version
}

// seen returns the matching requests that the peer has received during this scenario.
func (h *fixture) seen(what string) []mcptest.Request { return h.seenAfter(h.since, what) }

func (h *fixture) seenAfter(since int, what string) []mcptest.Request {
	var found []mcptest.Request
	for _, request := range h.server.Requests()[since:] {
		if request.About(what) {
			found = append(found, request)
		}
	}
	return found
}

// connection returns the status of the only connection to the peer.
func (h *fixture) connection() psych.Connection {
	h.t.Helper()
	connections, err := h.Connections(h.t.Context(), acme.Tenant)
	if err != nil || len(connections) != 1 {
		h.t.Fatalf("the connections are %+v (%v)", connections, err)
	}
	return connections[0]
}
