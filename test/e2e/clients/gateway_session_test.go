package clients_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

const ping = `{"jsonrpc":"2.0","id":0,"method":"ping"}`

func sessionServer(t testing.TB) (*mcptest.Server, spec.Server) {
	server := mcptest.NewServer(t, mcptest.Legacy(gatewayOlder), mcptest.Tools(harness.Tool("session", func(call mcptest.Call) mcptest.Result {
		return mcptest.Text(call.Header.Get("Mcp-Session-Id"))
	})))
	return server, spec.Server{URL: server.URL(), Session: spec.SessionRun}
}

func (c *client) upstreamSession() string { return c.text("s__session") }

func awaitClosed(t testing.TB, server *mcptest.Server, session string) {
	harness.WaitUntil(t, "the upstream session is closed", func() bool {
		return slices.ContainsFunc(server.Requests(mcptest.Any), func(r mcptest.Request) bool {
			return r.HTTPMethod == http.MethodDelete && r.Session() == session
		})
	})
}

// checkSessions verifies that each client keeps its own upstream session until it ends it.
func checkSessions(t *testing.T, runtimes ...*psych.Runtime) {
	server, upstream := sessionServer(t)
	url := gatewayServe(t, upstream, runtimes...)
	first, seen := connect(t, url+"a", "ann", gatewayOlder), map[string]bool{}
	for i, c := range []*client{
		first, connect(t, url+"a", "ann", gatewayOlder), connect(t, url+"a", "ann", gatewayNewest), connect(t, url+"b", "ann", gatewayNewest),
		connect(t, url+"a", "bob", gatewayNewest), {t: t, url: url + "a", token: "eve", revision: gatewayOlder},
	} {
		id := c.upstreamSession()
		if next := c.upstreamSession(); seen[id] || next != id {
			t.Errorf("client %d used sessions %s and %s; other clients have %v", i, id, next, seen)
		}
		seen[id] = true
	}
	for what, change := range map[string]func(*client){
		"another principal": func(c *client) { c.token = "bob" },
		"another tenant":    func(c *client) { c.token = "eve" },
		"another Spec":      func(c *client) { c.url = url + "b" },
		"a changed ID":      func(c *client) { c.session += "A" },
	} {
		other := *first
		change(&other)
		if post, end := other.status(http.MethodPost, ping), other.status(http.MethodDelete, ""); post != 404 || end != 404 {
			t.Errorf("%s: POST = %d, DELETE = %d; want 404", what, post, end)
		}
	}
	id := first.upstreamSession()
	if status := first.status(http.MethodDelete, ""); status != http.StatusNoContent {
		t.Fatalf("DELETE = %d", status)
	}
	awaitClosed(t, server, id)
	harness.WaitUntil(t, "every process rejects the ID", func() bool {
		one, other := first.status(http.MethodPost, ping), first.status(http.MethodPost, ping)
		return one == 404 && other == 404
	})
}

func TestSession_IsPerClientWithMemoryStore(t *testing.T) {
	t.Parallel()
	checkSessions(t, newRuntime(t, psych.Options{}))
}

func TestSession_SharedByIndependentProcesses(t *testing.T) {
	t.Parallel()
	options := psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{TokenStore: memory.New()}}
	checkSessions(t, newRuntime(t, options), newRuntime(t, options))
}

func TestSession_ExpiresWhenIdle(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server, upstream := sessionServer(t)
		runtime := newRuntime(t, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{IdleClose: time.Second}})
		c := connect(t, gatewayServe(t, upstream, runtime)+"a", "ann", gatewayOlder)
		id := c.upstreamSession()
		awaitClosed(t, server, id)
		if c.upstreamSession() == id {
			t.Error("the expired session was reused")
		}
	})
}

func TestSession_IsNotIdleWhileItListsTools(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server, upstream := sessionServer(t)
		server.On("tools/list", mcptest.Delay(3500*time.Millisecond))
		runtime := newRuntime(t, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{IdleClose: time.Second}})
		c := connect(t, gatewayServe(t, upstream, runtime)+"a", "ann", gatewayOlder)
		if listed := c.request("tools/list", ""); !strings.Contains(listed.Get("result").Raw, "s__session") {
			t.Fatalf("the listing returned %s", listed.Raw)
		}
		time.Sleep(900 * time.Millisecond) // the idle time starts at the end of the listing
		id := c.upstreamSession()
		if sessions := len(server.Requests("initialize")); sessions != 1 {
			t.Errorf("a listing and a call opened %d sessions", sessions)
		}
		awaitClosed(t, server, id)
	})
}

func TestSession_IsPerClientWithPostgreSQL(t *testing.T) {
	t.Parallel()
	store, err := postgres.Open(t.Context(), postgrestest.Start(t).Database())
	check(t, err)
	t.Cleanup(func() { check(t, store.Close()) })
	runtime := newRuntime(t, psych.Options{Store: store})
	checkSessions(t, runtime, runtime)
}
