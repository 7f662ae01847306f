package servers_test

import (
	"context"
	"net/http"
	"slices"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// entryPoints lists the HTTP requests that can lead to a server, as route and body.
var entryPoints = [][2]string{
	{"GET /v1/specs/agent/tools", ""},
	{"POST /v1/specs/agent/servers/x/probe", "{}"},
	{"POST /v1/specs/agent/servers/x/authorize", "{}"},
	{"POST /mcp/agent", `{"jsonrpc":"2.0","id":1,"method":"tools/list"}`},
	{"POST /mcp/agent", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"x__find"}}`},
}

func TestPolicy_ForbiddenServerReceivesNoRequest(t *testing.T) {
	t.Parallel()
	other := mcptest.NewServer(t).URL()
	for name, test := range map[string]struct {
		tenant psych.Tenant
		run    failure.Kind
	}{
		"unlisted alias": {psych.Tenant{Servers: map[string]string{"s": other}, Allow: lists{"s": {"*"}}}, ""},
		"no patterns":    {psych.Tenant{Allow: lists{"x": {}}}, ""},
		"reservation":    {psych.Tenant{Servers: map[string]string{"x": other}, Allow: lists{"x": {"*"}}}, failure.KindAccessDenied},
		"binding":        {psych.Tenant{Credentials: lists{"token": {other}}}, failure.KindAccessDenied},
		"model key":      {psych.Tenant{ModelCredentials: map[string]string{"default": "token"}}, failure.KindAccessDenied},
		"egress":         {psych.Tenant{DenyHosts: []string{"127.0.0.1"}}, failure.KindEgressDenied},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			issuer, server := protectedServer(t)
			oauth := "oauth: {grant: authorization_code, preregistered_client_id: c, issuer: '" + issuer.Issuer() + "', "
			for _, settings := range []string{"credential: token", oauth + "client_secret_credential: token}", oauth + "private_key_credential: token}"} {
				for _, entry := range []string{"acme", "*"} {
					f := newSecurityFixture(t, server, settings, func(o *psych.Options) { o.Tenants = tenants{entry: test.tenant} })
					if err := f.run(); failure.KindOf(err) != test.run {
						t.Errorf("%s, %s: Run error = %v, want kind %q", entry, settings, err, test.run)
					}
					if _, err := f.Probe(t.Context(), ann, psych.ProbeTarget{URL: server.URL(), Credential: "token"}); err == nil {
						t.Error("a probe by URL succeeded")
					}
					for _, one := range entryPoints {
						if status, body := f.request("acme/ann", one[0], one[1]); status >= http.StatusNotFound {
							t.Errorf("%s: %d %s", one[0], status, body)
						}
					}
				}
			}
			if n := len(server.Requests(mcptest.Any)) + len(issuer.Requests(mcptest.Any)); n != 0 {
				t.Errorf("%d requests were sent", n)
			}
		})
	}
}

func TestPolicy_ListedTenantOverridesDefaultDeny(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(findTool))
	f := newSecurityFixture(t, server, "credential: token", func(o *psych.Options) {
		o.Tenants = tenants{
			"*":    {Allow: lists{}, Specs: []string{}, DenyHosts: []string{"127.0.0.1"}},
			"acme": {Servers: map[string]string{"x": server.URL()}, Allow: lists{"x": {"*"}}, Credentials: lists{"token": {server.URL()}}},
		}
	})
	must(t, f.run())
	_, err := f.Probe(t.Context(), ann, psych.ProbeTarget{URL: server.URL(), Credential: "token"})
	must(t, err)
	if calls := server.Requests("tools/call"); len(calls) != 1 || calls[0].Token() != "acme-token" {
		t.Errorf("calls = %v", calls)
	}
}

func TestPolicy_HidesSpecs(t *testing.T) {
	t.Parallel()
	f := newSecurityFixture(t, mcptest.NewServer(t), "", func(o *psych.Options) { o.Tenants = tenants{"acme": {Specs: []string{"other"}}} })
	for caller, want := range map[string]int64{"acme/ann": 0, "globex/bob": 1} {
		if _, body := f.request(caller, "GET /v1/specs", ""); body.Get("specs.#").Int() != want {
			t.Errorf("%s sees %s", caller, body)
		}
	}
	for _, one := range slices.Concat(entryPoints, [][2]string{{"POST /v1/runs", `{"spec":"agent","input":"hello"}`}}) {
		if status, body := f.request("acme/ann", one[0], one[1]); status != http.StatusNotFound {
			t.Errorf("%s: %d %s", one[0], status, body)
		}
	}
	if err := f.run(); failure.KindOf(err) != failure.KindAccessDenied {
		t.Errorf("Run error = %v", err)
	}
}

func TestReload_ClosesForbiddenConnectionAfterCallInFlight(t *testing.T) {
	t.Parallel()
	for name, tenant := range map[string]psych.Tenant{
		"closed": {Allow: lists{}}, "binding": {Credentials: lists{"token": {}}}, "egress": {DenyHosts: []string{"127.0.0.1"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			release, slow := make(chan struct{}), findTool
			slow.Call = func(ctx context.Context, _ mcptest.Call) mcptest.Result {
				select {
				case <-release:
				case <-ctx.Done():
				}
				return mcptest.Text("found")
			}
			server := mcptest.NewServer(t, mcptest.Tools(slow), mcptest.Legacy("2025-06-18"))
			f := newSecurityFixture(t, server, "credential: token", nil)
			run, err := f.Start(t.Context(), ann, f.agent, "hello")
			must(t, err)
			server.WaitStreams(1)
			harness.WaitUntil(t, "the call", func() bool { return len(server.Requests("tools/call")) == 1 })
			must(t, f.SetTenants(tenants{"acme": tenant}))
			close(release)
			var outcome journal.Outcome
			for record := range run.Records() {
				if finished, ok := record.Entry.(journal.ToolCallFinished); ok {
					outcome = finished.Outcome
				}
			}
			if outcome != journal.OutcomeOK {
				t.Errorf("outcome of the call in flight = %q", outcome)
			}
			server.NotifyToolsChanged()
			harness.WaitUntil(t, "the connection to close", func() bool { return f.connectionCount() == 0 && server.Streams() == 0 })
			if n := len(server.Requests(mcptest.Delete)); n != 0 {
				t.Errorf("closing the session sent %d requests", n)
			}
			must(t, f.SetTenants(nil))
			must(t, f.run())
			if n := len(server.Requests("tools/call")); n != 2 {
				t.Errorf("%d calls after reopening, want 2", n)
			}
		})
	}
}

func TestReload_StopsOAuthRequests(t *testing.T) {
	t.Parallel()
	issuer, server := protectedServer(t)
	reached, release := make(chan struct{}, 1), make(chan struct{})
	issuer.On(mcptest.Any, mcptest.Tell(reached).Then(mcptest.Until(release), mcptest.Ordinary()).Once())
	f := newSecurityFixture(t, server, "oauth: {}", nil)
	ended := make(chan error)
	go func() { ended <- f.run() }()
	<-reached
	must(t, f.SetTenants(tenants{"acme": {Allow: lists{}}}))
	close(release)
	<-ended
	if n := len(issuer.Requests(mcptest.Any)); n != 1 {
		t.Errorf("the authorization server received %d requests, want only the one before the reload", n)
	}
}

func TestReload_LogsWidenings(t *testing.T) {
	t.Parallel()
	f := newSecurityFixture(t, mcptest.NewServer(t), "", nil)
	strict := loopback
	strict.AllowHTTP = false
	must(t, f.Reload(tenants{"acme": {Allow: lists{"x": {"find"}}}}, approval.Rules{}, strict))
	must(t, f.Reload(nil, approval.Rules{Selectors: []string{"@destructive"}}, loopback))
	var got []any
	for _, entry := range f.logs.FilterMessage("reload widens access").All() {
		got = append(got, entry.ContextMap()["change"])
	}
	want := []any{"allow now permits every tool of every server", "approvals.selectors no longer lists @write", "egress.allow_http now permits plain HTTP"}
	if !slices.Equal(got, want) {
		t.Errorf("logged %q, want %q", got, want)
	}
}
