//testenv:race

package runs_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// Many tenants call one URL concurrently. Each result identifies the token that the server received.
func TestNoTokenIsSentOnAnotherTenantsCall(t *testing.T) {
	t.Parallel()
	const tenants, principals, runs = 12, 2, 3
	whoami := harness.WhoAmI()
	server := mcptest.NewServer(t, mcptest.Authenticate(func(token string) ([]mcptest.Tool, bool) {
		return []mcptest.Tool{whoami}, strings.HasPrefix(token, "token-of-")
	}))
	held := harness.Secrets{}
	for tenant := range tenants {
		name := fmt.Sprint("tenant", tenant)
		held[name] = map[string]string{"key": "token-of-" + name}
	}
	runtime := harness.Start(t, psych.Options{
		MCP: &psych.MCP{Secrets: held},
		Model: psych.UseModel(harness.Play(
			harness.Ask(harness.Call("a", "crm__whoami", `{}`), harness.Call("b", "crm__whoami", `{}`)), harness.Ask(harness.Call("c", "crm__whoami", `{}`)), harness.Say("done"))),
	})
	version := harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL(), Credential: "key"})
	var running sync.WaitGroup
	for tenant := range tenants {
		for principal := range principals {
			for range runs {
				running.Go(func() {
					name := fmt.Sprint("tenant", tenant)
					scope := messages.Scope{Tenant: name, Principal: fmt.Sprint("p", principal)}
					run, err := runtime.Start(t.Context(), scope, version, "go")
					if err != nil {
						t.Error(err)
						return
					}
					got := harness.Follow(t, run)
					for id, outcome := range got.Finished {
						if outcome.Outcome != journal.OutcomeOK || harness.FromHex(outcome.Result) != "token-of-"+name {
							t.Errorf("%s: call %s ended %+v", name, id, outcome)
						}
					}
					if len(got.Finished) != 3 {
						t.Errorf("%s made %d calls", name, len(got.Finished))
					}
				})
			}
		}
	}
	running.Wait()
	connections, err := runtime.Connections(t.Context(), "")
	if err != nil || len(connections) != tenants*principals {
		t.Errorf("there are %d connections (%v), want one for each tenant and principal", len(connections), err)
	}
	own, err := runtime.Connections(t.Context(), "tenant3")
	if err != nil || len(own) != principals {
		t.Errorf("tenant3 has %d connections (%v)", len(own), err)
	}
	shown := fmt.Sprintf("%+v", connections)
	if strings.Contains(shown, "token-of-") {
		t.Errorf("a token shows: %s", shown)
	}
}

// rotatingSecret resolves every name to one changeable value.
type rotatingSecret struct {
	mu    sync.Mutex
	value string
}

func (r *rotatingSecret) set(value string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.value = value
}

func (r *rotatingSecret) Resolve(context.Context, messages.Scope, string) (secret.Credential, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return harness.Identities.Of(r.value), nil
}

func TestPool_RotatedSecretOpensNewConnection(t *testing.T) {
	t.Parallel()
	whoami := harness.WhoAmI()
	server := mcptest.NewServer(t, mcptest.Authenticate(func(string) ([]mcptest.Tool, bool) { return []mcptest.Tool{whoami}, true }))
	credential := &rotatingSecret{value: "first"}
	port := harness.Play(harness.Ask(harness.Call("a", "crm__whoami", `{}`)), harness.Ask(harness.Call("b", "crm__whoami", `{}`)), harness.Say("done"))
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Secrets: credential}, Model: psych.UseModel(port)})
	port.Before = func(turn int) {
		if turn == 1 {
			credential.set("second")
		}
	}
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL(), Credential: "key"}))
	if harness.FromHex(got.Finished["a"].Result) != "first" || harness.FromHex(got.Finished["b"].Result) != "second" {
		t.Errorf("the calls ended %+v", got.Finished)
	}
	// Count handshakes: the old connection may already have noticed the rotation and closed.
	if handshakes := len(server.Requests("server/discover")); handshakes != 2 {
		t.Errorf("got %d handshakes, want 2", handshakes)
	}
}

// After a rotation, a Run's own session is on a new connection. No session or connection may outlive the Run.
func TestRun_ReleasesSessionsOfRotatedKeys(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(harness.Tool("find", nil)),
			mcptest.Authenticate(func(token string) ([]mcptest.Tool, bool) { return nil, token != "" }))
		credential := &rotatingSecret{value: "0"}
		port := harness.Play(harness.Ask(harness.Call("a", "crm__find", `{}`)), harness.Ask(harness.Call("b", "crm__find", `{}`)), harness.Ask(harness.Call("c", "crm__find", `{}`)), harness.Say("done"))
		port.Before = func(turn int) { credential.set(fmt.Sprint(turn)) }
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Secrets: credential, IdleClose: time.Second}, Model: psych.UseModel(port)})
		got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL(), Credential: "key", Session: spec.SessionRun}))
		if got.End.State != journal.StateCompleted {
			t.Fatalf("the run ended %+v", got.End)
		}
		harness.WaitFor(t, func() bool {
			connections, err := runtime.Connections(t.Context(), "acme")
			return err == nil && len(connections) == 0
		})
		if opened := len(server.Requests("initialize")); opened < 3 {
			t.Errorf("%d sessions were opened", opened)
		}
	})
}

func TestConnections_ReportsStatus(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil), harness.Tool("list", nil)), mcptest.Cache(90*time.Second, "private"))
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
	report, err := runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL()})
	if err != nil || len(report.Tools) != 2 || report.ProtocolVersion != "2026-07-28" {
		t.Fatalf("the probe found %+v (%v)", report, err)
	}
	harness.WaitFor(t, func() bool {
		connections, err := runtime.Connections(t.Context(), "acme")
		if err != nil || len(connections) != 1 {
			return false
		}
		one := connections[0]
		return one.State == "ready" && one.Revision == "2026-07-28" && one.Tools == 2 && one.CatalogueTTL == 90*time.Second &&
			one.Etag != "" && one.Breaker == "closed" && one.LastError == "" && one.Scope == harness.Acme && one.CatalogueAge < time.Minute
	})
	if closed, err := runtime.Disconnect(t.Context(), harness.Acme, server.URL()); err != nil || closed != 1 {
		t.Errorf("disconnecting closed %d (%v)", closed, err)
	}
	if connections, err := runtime.Connections(t.Context(), "acme"); err != nil || len(connections) != 0 {
		t.Errorf("there are %+v (%v)", connections, err)
	}
	if report, err := runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL()}); err != nil || len(report.Tools) != 2 {
		t.Errorf("the next probe found %+v (%v)", report, err)
	}
}

func TestProbe_ExplainsFailure(t *testing.T) {
	t.Parallel()
	locked := mcptest.NewServer(t, mcptest.Authenticate(func(string) ([]mcptest.Tool, bool) { return nil, false }))
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Secrets: harness.Secrets{"acme": {"key": "hush-hush"}}}})
	for name, test := range map[string]struct {
		target psych.ProbeTarget
		kind   failure.Kind
		want   string
	}{
		"401 without a credential":   {psych.ProbeTarget{URL: locked.URL()}, failure.KindMcpServerUnreachable, "OAuth"},
		"401 with one":               {psych.ProbeTarget{URL: locked.URL(), Credential: "key"}, failure.KindMcpServerUnreachable, "credential"},
		"no credential":              {psych.ProbeTarget{URL: locked.URL(), Credential: "none"}, failure.KindCredentialNotFound, "none"},
		"a closed port":              {psych.ProbeTarget{URL: "http://127.0.0.1:1/mcp"}, failure.KindMcpServerUnreachable, "refused"},
		"a private address":          {psych.ProbeTarget{URL: "http://10.0.0.1/mcp"}, failure.KindEgressDenied, "10.0.0.1"},
		"a closed port with a query": {psych.ProbeTarget{URL: "http://127.0.0.1:1/mcp?token=hush-hush"}, failure.KindMcpServerUnreachable, `the server "127.0.0.1:1"`},
		"a port out of range":        {psych.ProbeTarget{URL: "http://127.0.0.1:99999/mcp"}, failure.KindSpecInvalid, "port"},
		"a bad URL":                  {psych.ProbeTarget{URL: "ftp://x"}, failure.KindSpecInvalid, "http"},
	} {
		_, err := runtime.Probe(t.Context(), harness.Acme, test.target)
		if failure.KindOf(err) != test.kind || !strings.Contains(fmt.Sprint(err), test.want) || strings.Contains(fmt.Sprint(err), "hush") {
			t.Errorf("%s: got %s: %v", name, failure.KindOf(err), err)
		}
	}
}

func TestTools_ReportsWhichPlaneExcludedEachTool(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil), harness.Tool("list", nil), harness.Tool("drop", nil)))
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Tenants: map[string]psych.Tenant{
		"acme": {Allow: map[string][]string{"crm": {"find", "list"}, "gone": {"*"}}, Servers: map[string]string{"taken": "https://mcp.example.com/"}},
	}})
	shown, err := runtime.Tools(t.Context(), harness.Acme, harness.Agent(t, nil,
		spec.Server{Name: "crm", URL: server.URL(), Allow: []string{"find", "drop"}},
		spec.Server{Name: "gone", URL: "http://127.0.0.1:1/", Allow: []string{"one", "t*"}, Optional: true}))
	if err != nil {
		t.Fatal(err)
	}
	planes := map[string]string{}
	for _, row := range shown.Tools {
		if row.Callable != (row.ExcludedBy == "") {
			t.Errorf("row %+v", row)
		}
		planes[row.Name] = string(row.ExcludedBy)
	}
	want := map[string]string{"crm__find": "", "crm__list": "spec", "crm__drop": "tenant", "gone__one": "unreachable"}
	if fmt.Sprint(planes) != fmt.Sprint(want) || len(shown.Servers) != 2 || shown.Servers[1].Reachable {
		t.Errorf("got %v over %+v", planes, shown.Servers)
	}
	_, err = runtime.Tools(t.Context(), harness.Acme, harness.Agent(t, nil, spec.Server{Name: "taken", URL: server.URL()}))
	if failure.KindOf(err) != failure.KindAccessDenied {
		t.Errorf("an alias that is reserved for another URL: %v", err)
	}
}

func TestRun_FailsOnToolNameConflict(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil), mcptest.Tool{Name: "find", Description: "A different definition."}))
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: psych.UseModel(harness.Play(harness.Say("done")))})
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL()}))
	if got.End.State != journal.StateFailed || got.End.Error.Kind != failure.KindNameConflict ||
		!strings.Contains(got.End.Error.Message, `"crm__find" is used by two tools: "find" of server "crm" and "find" of server "crm"`) {
		t.Errorf("the run ended %+v", got.End)
	}
}

func TestRun_BadServerFailsOnlyItsOwnCall(t *testing.T) {
	t.Parallel()
	good := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", func(mcptest.Call) mcptest.Result { return mcptest.Text("found") })))
	bad := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil), harness.Tool("write", nil)))
	bad.On(mcptest.CallOf("find"), mcptest.Execute().Then(mcptest.Reset()).Once())
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: psych.UseModel(harness.Play(
		harness.Ask(harness.Call("a", "good__find", `{}`), harness.Call("b", "bad__find", `{}`), harness.Call("c", "bad__write", `{}`)), harness.Say("done")))})
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "good", URL: good.URL()}, spec.Server{Name: "bad", URL: bad.URL()}))
	if got.Finished["a"].Outcome != journal.OutcomeOK || got.Finished["b"].Outcome != journal.OutcomeUnknown ||
		got.Finished["b"].Error.Kind != failure.KindOutcomeUnknown || got.Finished["c"].Outcome != journal.OutcomeOK {
		t.Errorf("the calls ended %+v", got.Finished)
	}
	if sent := len(bad.Requests(mcptest.CallOf("find"))); sent != 1 {
		t.Errorf("the call whose response was lost was sent %d times", sent)
	}
}

func TestTrustAnnotations_RetriesInterruptedRead(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", func(mcptest.Call) mcptest.Result { return mcptest.Text("found") }),
		mcptest.Tool{Name: "write", Annotations: `{"destructiveHint":false}`}))
	server.On(mcptest.CallOf("find"), mcptest.Execute().Then(mcptest.Reset()).Once())
	server.On(mcptest.CallOf("write"), mcptest.Execute().Then(mcptest.Reset()).Once())
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, TrustAnnotations: true, Approvals: harness.NoApprovals, Model: psych.UseModel(harness.Play(
		harness.Ask(harness.Call("a", "crm__find", `{}`), harness.Call("b", "crm__write", `{}`)), harness.Say("done")))})
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL()}))
	if got.Finished["a"].Outcome != journal.OutcomeOK || got.Finished["b"].Outcome != journal.OutcomeUnknown {
		t.Errorf("the calls ended %+v", got.Finished)
	}
	if reads, writes := len(server.Requests(mcptest.CallOf("find"))), len(server.Requests(mcptest.CallOf("write"))); reads != 2 || writes != 1 {
		t.Errorf("%d reads and %d writes were sent", reads, writes)
	}
}

func TestSessionRun_IsNotShared(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Legacy("2025-06-18"), mcptest.Tools(harness.Tool("session", func(c mcptest.Call) mcptest.Result {
		return mcptest.Text(c.Header.Get("Mcp-Session-Id"))
	})))
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: psych.UseModel(harness.Play(
		harness.Ask(harness.Call("a", "crm__session", `{}`)), harness.Ask(harness.Call("b", "crm__session", `{}`)), harness.Say("done")))})
	sessions := map[spec.Session]map[string]bool{spec.SessionShared: {}, spec.SessionRun: {}}
	for session, seen := range sessions {
		for range 2 {
			got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL(), Session: session}))
			if got.Finished["a"].Result == "" || got.Finished["a"].Result != got.Finished["b"].Result {
				t.Errorf("%s: one run used the sessions %q and %q", session, got.Finished["a"].Result, got.Finished["b"].Result)
			}
			seen[got.Finished["a"].Result] = true
		}
	}
	if len(sessions[spec.SessionShared]) != 1 || len(sessions[spec.SessionRun]) != 2 {
		t.Errorf("the sessions are %v", sessions)
	}
	server.WaitFor("DELETE", 2)
}

func TestProbe_CachesLegacyRevision(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(harness.Tool("find", nil)))
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
	for range 3 {
		report, err := runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL()})
		if err != nil || report.ProtocolVersion != "2025-11-25" {
			t.Fatalf("the probe found %+v (%v)", report, err)
		}
		if _, err := runtime.Disconnect(t.Context(), harness.Acme, ""); err != nil {
			t.Fatal(err)
		}
	}
	if probes := len(server.Requests("server/discover")); probes != 1 || len(server.Requests("initialize")) != 3 {
		t.Errorf("server/discover was sent %d times", probes)
	}
}

func TestProbe_CancellationLeaksNothing(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
		server.On("tools/list", mcptest.Hang())
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, cancel)
		if _, err := runtime.Probe(ctx, harness.Acme, psych.ProbeTarget{URL: server.URL()}); failure.KindOf(err) != failure.KindCancelled {
			t.Errorf("got %v", err)
		}
	})
}

func TestProbe_TimesOutOnHangingToolList(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
		server.On("tools/list", mcptest.Hang())
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{ConnectTimeout: 200 * time.Millisecond}})
		_, err := runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL()})
		if failure.KindOf(err) != failure.KindMcpServerUnreachable {
			t.Errorf("got %s: %v", failure.KindOf(err), err)
		}
	})
}

func TestRun_ContinuesAfterCallTimeout(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
		server.On(mcptest.CallOf("find"), mcptest.Hang())
		runtime := harness.Start(t, psych.Options{
			MCP:   &psych.MCP{CallTimeout: 3 * time.Second},
			Model: psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "crm__find", `{}`)), harness.Say("done"))),
		})
		got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL()}))
		if got.End.State != journal.StateCompleted || got.Finished["a"].Outcome != journal.OutcomeUnknown {
			t.Errorf("the run ended %+v, its call %+v", got.End, got.Finished["a"])
		}
	})
}

func TestProbe_WaitsForSlowDiscovery(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Modern(), mcptest.Tools(harness.Tool("find", nil)))
		server.On(mcptest.Any, mcptest.Delay(900*time.Millisecond).Once())
		patient := harness.Start(t, psych.Options{MCP: &psych.MCP{ConnectTimeout: 30 * time.Second}})
		if report, err := patient.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL()}); err != nil || report.ProtocolVersion != "2026-07-28" {
			t.Errorf("the probe found %+v (%v)", report, err)
		}
		server.On("server/discover", mcptest.Hang())
		hasty := harness.Start(t, psych.Options{MCP: &psych.MCP{ConnectTimeout: 400 * time.Millisecond}})
		if _, err := hasty.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL()}); failure.KindOf(err) != failure.KindMcpServerUnreachable {
			t.Errorf("a server that never answers: %s: %v", failure.KindOf(err), err)
		}
	})
}

func TestProbe_UsesConfiguredRootCAs(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.TLS(), mcptest.Tools(harness.Tool("find", nil)))
	strict := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
	if _, err := strict.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL()}); failure.KindOf(err) != failure.KindMcpServerUnreachable ||
		!strings.Contains(err.Error(), "its certificate is signed by an unknown authority") {
		t.Errorf("with the system's root CAs: %v", err)
	}
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, RootCAs: mcptest.RootCAs()})
	report, err := runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL()})
	if err != nil || len(report.Tools) != 1 {
		t.Fatalf("the probe found %+v (%v)", report, err)
	}
	for _, one := range server.Requests(mcptest.Any) {
		if one.Proto != "HTTP/2.0" {
			t.Errorf("%s came over %s", one.Method, one.Proto)
		}
	}
}

// Close deletes every session before it returns, so that the program can exit without leaking any.
func TestClose_DeletesSessions(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(harness.Tool("find", nil)))
		server.On(mcptest.Delete, mcptest.Delay(200*time.Millisecond))
		port := harness.Play(harness.Ask(harness.Call("a", "crm__find", `{}`)))
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: psych.UseModel(port)})
		if _, err := runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL()}); err != nil {
			t.Fatal(err)
		}
		own := harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL(), Session: spec.SessionRun})
		if _, err := runtime.Start(t.Context(), harness.Acme, own, "go"); err != nil {
			t.Fatal(err)
		}
		server.WaitFor(mcptest.CallOf("find"), 1)
		if err := runtime.Close(t.Context()); err != nil {
			t.Error(err)
		}
		opened, ended := server.Requests("initialize"), server.Requests(mcptest.Delete)
		if len(opened) != 2 || len(ended) != 2 || ended[0].Session() == ended[1].Session() {
			t.Errorf("of %d sessions, %d were ended", len(opened), len(ended))
		}
	})
}

func TestClose_RespectsContextDeadline(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(harness.Tool("find", nil)))
		server.On(mcptest.Delete, mcptest.Hang())
		options := psych.Options{MCP: &psych.MCP{}, Egress: harness.Loopback}
		runtime, err := psych.New(testhook.With(options, testhook.Settings{Dial: nettest.Dialer(t)}))
		check(t, err)
		_, err = runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL()})
		check(t, err)

		const timeout = 50 * time.Millisecond
		start := time.Now()
		err = runtime.Close(harness.Timeout(t, timeout))
		if took := time.Since(start); !errors.Is(err, context.DeadlineExceeded) || took != timeout {
			t.Errorf("got %v after %v", err, took)
		}
	})
}
