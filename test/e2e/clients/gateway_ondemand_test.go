package clients_test

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// onDemandGateway serves the on-demand servers s0, s1 and so on, which have the tools find0, find1 and so on.
type onDemandGateway struct {
	t        testing.TB
	url      string
	runtime  *psych.Runtime
	declared []spec.Server
	servers  []*mcptest.Server
	issuers  []*mcptest.AuthorizationServer
}

func newOnDemandGateway(t testing.TB, count int, apps bool) *onDemandGateway {
	g := &onDemandGateway{t: t}
	for i := range count {
		issuer := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool(fmt.Sprint("find", i), nil)), mcptest.Protected(issuer, mcptest.Protection{}))
		g.issuers = append(g.issuers, issuer)
		g.servers = append(g.servers, server)
		g.declared = append(g.declared, spec.Server{
			Name:        fmt.Sprint("s", i),
			URL:         server.URL(),
			OAuth:       harness.UserGrant,
			OnDemand:    true,
			Description: fmt.Sprint("Archive ", i),
			Apps:        apps,
		})
	}
	g.runtime = newRuntime(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}}})
	version := harness.Agent(t, nil, g.declared...)
	specs := func() map[string]spec.Version { return map[string]spec.Version{version.Name(): version} }
	api := httpapi.New(httpapi.Options{Runtime: g.runtime, Access: gatewayCallers, Specs: specs})
	front := nettest.NewServer(t, gateway.New(gateway.Options{Runtime: g.runtime, Door: api, Specs: specs}))
	t.Cleanup(front.Close)
	g.url = front.URL + "/mcp/" + version.Name()
	return g
}

func (g *onDemandGateway) logIn(server int) {
	_, err := g.runtime.Probe(g.t.Context(), gatewayCallers["ann"].Scope, psych.ProbeTarget(engine.ProbeTargetOf(g.declared[server])))
	check(g.t, err)
}

func TestGateway_OnDemandUsesOnlyConnectedServers(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		g := newOnDemandGateway(t, 30, false)
		for i := range 3 {
			g.logIn(i)
		}
		ann := connect(t, g.url, "ann", gatewayOlder)
		if text := ann.handshake.Get("instructions").Str; !strings.Contains(text, "Archive 29") || strings.Contains(text, "connect_server") {
			t.Errorf("instructions: %s", text)
		}
		checkTools := func(want string) {
			t.Helper()
			equalJSON(t, "the tools", ann.request("tools/list", "").Get("result.tools.#.name").Raw, want)
		}
		checkTools(`["s0__find0","s1__find1","s2__find2"]`)
		stream := ann.send(http.MethodGet, "")
		changes := make(chan struct{}, 100)
		go func() { // it ends with the test's context
			defer stream.Body.Close()
			defer close(changes)
			for lines := bufio.NewScanner(stream.Body); lines.Scan(); {
				if strings.Contains(lines.Text(), "list_changed") {
					changes <- struct{}{}
				}
			}
		}()

		time.Sleep(time.Minute)
		if got := ann.call("s9__find9", "{}").Get("result.content.0.text").Str; !strings.Contains(got, "connect it in the console") {
			t.Errorf("a call to an unconnected server: %q", got)
		}
		if got := ann.call("connect_server", `{"server":"s9"}`); got.Get("error.message").Str != `there is no tool "connect_server"` {
			t.Errorf("connect_server: %s", got.Raw)
		}
		for i := 3; i < 30; i++ {
			if n := len(g.servers[i].Requests(mcptest.Any)) + len(g.issuers[i].Requests(mcptest.Any)); n > 0 {
				t.Errorf("server %d and its issuer received %d requests", i, n)
			}
		}
		connections, err := g.runtime.Connections(t.Context(), "acme")
		if len(connections) != 3 || len(changes) != 0 {
			t.Errorf("%d connections and %d notifications, want 3 and 0 (%v)", len(connections), len(changes), err)
		}

		g.logIn(3)
		if _, notified := <-changes; !notified {
			t.Error("no notification after the login")
		}
		checkTools(`["s0__find0","s1__find1","s2__find2","s3__find3"]`)
		_, err = g.runtime.Disconnect(t.Context(), gatewayCallers["ann"].Scope, g.servers[0].URL())
		check(t, err)
		if _, notified := <-changes; !notified {
			t.Error("no notification after the disconnection")
		}
		checkTools(`["s1__find1","s2__find2","s3__find3"]`)
	})
}

func TestGateway_OnDemandServerBlocksBareNamesOnlyWithPages(t *testing.T) {
	for _, apps := range []bool{false, true} {
		harness.Virtual(t, func(t testing.TB) {
			g := newOnDemandGateway(t, 2, apps)
			g.logIn(0)
			if got := connect(t, g.url, "ann", gatewayNewest).call("find0", "{}"); got.Get("error").Exists() != apps {
				t.Errorf("apps: %t; got %s", apps, got.Raw)
			}
		})
	}
}
