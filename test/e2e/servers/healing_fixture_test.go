package servers_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

const (
	// A short fault lasts for faultTime from the first request that meets it, and must have healed healingTime later.
	faultTime   = 4 * time.Second
	healingTime = 70 * time.Second
	// An access token expires well within healingTime, so each case also needs its refresh token afterwards.
	tokenLifetime = 40 * time.Second
	idleTime      = 15 * time.Second
)

// patient is a runtime with one user and one OAuth server, which a short fault strikes. The tool write needs a step-up.
type patient struct {
	t       testing.TB
	issuer  *mcptest.AuthorizationServer
	server  *mcptest.Server
	user    *harness.Consent
	grant   *spec.OAuth
	tokens  *harness.FlakyTokenStore
	options psych.Options
	version spec.Version
	runtime *psych.Runtime
	running sync.WaitGroup
}

func newPatient(t testing.TB, generation mcptest.Option, grant *spec.OAuth) *patient {
	p := &patient{
		t:      t,
		user:   &harness.Consent{Network: nettest.NetworkOf(t), Patience: 5 * time.Second},
		grant:  grant,
		tokens: &harness.FlakyTokenStore{Store: memory.New()},
	}
	scopes := map[string][]string{mcptest.Any: {"read"}, mcptest.CallOf("write"): {"write"}}
	p.issuer, p.server = harness.Protected(t, mcptest.Authority{Lifetime: tokenLifetime, DPoP: grant.DPoP}, mcptest.Protection{Scopes: scopes},
		generation, mcptest.Cache(time.Hour, "private"), mcptest.Tools(harness.Tool("find", nil), harness.Tool("write", nil)))
	requireInitialized(p.server)
	p.version = harness.OAuthAgent(t, p.server, grant)
	p.options = psych.Options{
		Model:      psych.UseModel(harness.ScriptFollower{}),
		Approvals:  harness.NoApprovals,
		SecretKeys: []secret.Text{secret.NewText("the key that outlives a restart")},
		MCP:        &psych.MCP{TokenStore: p.tokens, Redirect: p.user, IdleClose: idleTime},
	}
	t.Cleanup(p.running.Wait)
	p.runtime = harness.Start(t, p.options)
	return p
}

// requireInitialized makes a server reject the requests of a session that has not sent notifications/initialized, as the
// Python SDK 1.12 does.
func requireInitialized(server *mcptest.Server) {
	var ready sync.Map
	server.On(mcptest.Any, mcptest.Do("require the handshake", func(x *mcptest.Exchange) {
		_, inQuery, _ := strings.Cut(x.Request.Path, "session=")
		session := x.Request.Session() + inQuery
		if x.Request.Method == "notifications/initialized" {
			ready.Store(session, true)
		}
		if _, isReady := ready.Load(session); session != "" && !isReady && strings.HasPrefix(x.Request.Method, "tools/") {
			x.Send(fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"error":{"code":-32602,"message":"Invalid request parameters"}}`, x.Request.ID))
		}
	}))
}

// chat executes a Run that calls the given tools in turn, and returns "ok" or what went wrong.
func (p *patient) chat(runtime *psych.Runtime, tools ...string) string {
	var calls []string
	for _, tool := range tools {
		calls = append(calls, "crm__"+tool+" {}")
	}
	run, err := runtime.Start(p.t.Context(), harness.Acme, p.version, harness.Steps(calls...))
	if err != nil {
		return err.Error()
	}
	got := harness.Follow(p.t, run)
	for _, call := range got.Finished {
		if call.Outcome != journal.OutcomeOK {
			return fmt.Sprintf("a call is %s: %s", call.Outcome, call.Result)
		}
	}
	if got.End.State != journal.StateCompleted {
		return fmt.Sprintf("the Run ended %q: %+v", got.End.State, got.End.Error)
	}
	return "ok"
}

// warmUp executes a Run that must succeed, and lets the notification stream open.
func (p *patient) warmUp(tools ...string) {
	if got := p.chat(p.runtime, tools...); got != "ok" {
		p.t.Fatalf("before the fault, %s", got)
	}
	time.Sleep(5 * time.Second)
}

// startChat starts a Run in the background. It may fail.
func (p *patient) startChat() {
	runtime := p.runtime
	p.running.Go(func() { p.chat(runtime, "find", "write") })
}

// restart replaces the runtime with one that has the same token store.
func (p *patient) restart() {
	_ = p.runtime.Close(harness.Timeout(p.t, 10*time.Second)) // a request may still hang
	p.runtime = harness.Start(p.t, p.options)
}

// inject makes the matching requests fail for faultTime from the first one. It returns a channel that is closed then.
func (p *patient) inject(on func(string, ...mcptest.Behaviour), what string, fault mcptest.Behaviour) <-chan struct{} {
	over := make(chan struct{})
	var struck atomic.Bool
	startTimer := mcptest.Do("a short fault", func(*mcptest.Exchange) {
		if struck.Swap(true) {
			return
		}
		p.tokens.Away.Store(fault.String() == storeOutage.String())
		time.AfterFunc(faultTime, func() {
			p.tokens.Away.Store(false)
			on(what)
			close(over)
		})
	})
	on(what, startTimer.Then(fault))
	return over
}

// health is what a user can observe of a connection.
type health struct {
	// run is the result of a new Run, and change that of a call to a tool which the server has just announced.
	run, change string
	revision    string
	// logins counts the user's finished logins.
	logins int
}

func (p *patient) examine() health {
	var found health
	found.run = p.chat(p.runtime, "find", "write")
	time.Sleep(3 * time.Second) // a new session opens its stream, and lists the tools again

	p.server.SetTools(harness.Tool("find", nil), harness.Tool("write", nil), harness.Tool("added", nil))
	p.server.NotifyToolsChanged()
	time.Sleep(time.Second)
	found.change = p.chat(p.runtime, "added")

	report, _ := harness.Probe(p.t, p.runtime, p.server, p.grant)
	found.revision = report.ProtocolVersion
	_, _, outcomes := p.user.Told()
	for _, err := range outcomes {
		if err == nil {
			found.logins++
		}
	}
	return found
}

// chatUntil starts a Run every five seconds, until a fault has struck and ended.
func (p *patient) chatUntil(over <-chan struct{}) {
	for range 2 * tokenLifetime / (5 * time.Second) {
		p.startChat()
		select {
		case <-over:
			return
		case <-time.After(5 * time.Second):
		}
	}
	p.t.Fatal("no request met the fault")
}
