package servers_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// sharedGrant is a user's grant that two processes share. The process "worker" makes the calls.
type sharedGrant struct {
	t             testing.TB
	server        *mcptest.Server
	version       spec.Version
	tokens        *harness.FlakyTokenStore
	first, worker *psych.Runtime
}

func newSharedGrant(t testing.TB, revision mcptest.Option) *sharedGrant {
	tools := mcptest.Tools(mcptest.Tool{Name: "save", Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text("done") }})
	as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{}, revision, tools, mcptest.WithoutListChanged())
	// The token stays valid after a disconnection, so only the runtime can keep it from being used.
	as.On(mcptest.RevokeEndpoint, mcptest.Status(http.StatusOK, "", ""))
	g := &sharedGrant{
		t:       t,
		server:  server,
		version: harness.OAuthAgent(t, server, harness.UserGrant),
		tokens:  &harness.FlakyTokenStore{Store: memory.New()},
	}
	options := psych.Options{Model: harness.ByInput(), Approvals: harness.NoApprovals}
	options.MCP = &psych.MCP{TokenStore: g.tokens, Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}}
	g.first = harness.Start(t, options)
	options.MCP = &psych.MCP{TokenStore: g.tokens}
	g.worker = harness.Start(t, options)
	checkCall(t, "the login", g.first, g.version, "crm__save")
	return g
}

func (g *sharedGrant) disconnect() {
	if _, err := g.first.Disconnect(g.t.Context(), harness.Acme, ""); err != nil {
		g.t.Error(err)
	}
}

// callsWithToken counts the calls that carried a token.
func (g *sharedGrant) callsWithToken() (count int) {
	for _, request := range g.server.Requests("tools/call") {
		if request.Token() != "" {
			count++
		}
	}
	return count
}

// The session sends a request a second time by itself, and something happens to the grant in between.
func TestResend_ChecksTheGrantAgain(t *testing.T) {
	t.Parallel()
	// A read may use an ended grant for two seconds.
	pause := mcptest.Delay(3 * time.Second)
	type resend struct {
		revision mcptest.Option
		// prepare makes the worker's next call need a second attempt, before which the server plays event.
		prepare func(g *sharedGrant, event mcptest.Behaviour)
	}
	resends := map[string]resend{
		"a write in a new session": {mcptest.Legacy("2025-11-25"), func(g *sharedGrant, event mcptest.Behaviour) {
			checkCall(g.t, "the session's first call", g.worker, g.version, "crm__save")
			g.server.DropSessions()
			g.server.On("initialize", event.Then(mcptest.Ordinary()).Once())
		}},
		// The server has started this write, so it continues like a slow call.
		"a later round": {mcptest.Modern(), func(g *sharedGrant, event mcptest.Behaviour) {
			onlyState := mcptest.Answer(`{"resultType":"input_required","requestState":"s"}`)
			g.server.On("tools/call", event.Then(pause, onlyState).Once())
		}},
	}
	events := map[string]func(*sharedGrant){
		"nothing":       func(*sharedGrant) {},
		"disconnection": (*sharedGrant).disconnect,
		"store outage":  func(g *sharedGrant) { g.tokens.Away.Store(true) },
	}
	for name, want := range map[string]struct {
		requests int
		outcome  journal.Outcome
	}{
		"a write in a new session/nothing":       {2, journal.OutcomeOK},
		"a write in a new session/disconnection": {1, journal.OutcomeError},
		"a write in a new session/store outage":  {1, journal.OutcomeError},
		"a later round/nothing":                  {2, journal.OutcomeOK},
		"a later round/disconnection":            {2, journal.OutcomeOK},
		"a later round/store outage":             {2, journal.OutcomeOK},
	} {
		resendName, eventName, _ := strings.Cut(name, "/")
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				test := resends[resendName]
				g := newSharedGrant(t, test.revision)
				test.prepare(g, mcptest.Do(eventName, func(*mcptest.Exchange) { events[eventName](g) }))
				before := g.callsWithToken()
				got, _ := callOnce(t, g.worker, harness.Acme, g.version, "crm__save")
				requests := g.callsWithToken() - before
				if requests != want.requests || got.Outcome != want.outcome {
					t.Errorf("%d requests had a token, and the outcome is %q (%s); want %+v", requests, got.Outcome, got.Result, want)
				}
			})
		})
	}
}
