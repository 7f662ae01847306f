package servers_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/time/rate"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func greeter(t testing.TB, store journal.Store) *psych.Runtime {
	return harness.Start(t, psych.Options{Store: store, MCP: &psych.MCP{}, Model: psych.UseModel(harness.ScriptFollower{})})
}

// greet executes a Run of one turn, and returns its final state and its duration.
func greet(t testing.TB, runtime *psych.Runtime, scope messages.Scope, version spec.Version) (*journal.State, time.Duration) {
	started := time.Now()
	run, err := runtime.Start(t.Context(), scope, version, "hello")
	check(t, err)
	state := &journal.State{}
	for record := range run.Records() {
		check(t, state.Apply(record))
	}
	return state, time.Since(started)
}

func TestOptionalServer_BadResponseIsOnlyAWarning(t *testing.T) {
	t.Parallel()
	for cause, how := range map[string]mcptest.Behaviour{
		"text/html":  mcptest.Body("text/html", "<html>Back soon</html>"),
		"302":        mcptest.Redirect(http.StatusFound, "/maintenance"),
		"400":        mcptest.Status(http.StatusBadRequest, "", ""),
		"402":        mcptest.Status(http.StatusPaymentRequired, "", ""),
		"no backend": mcptest.Error(-32603, "no backend", ""),
		"scope":      mcptest.Forbidden(`Bearer error="insufficient_scope"`),
	} {
		for _, what := range []string{mcptest.Any, "tools/list"} {
			harness.Virtual(t, func(t testing.TB) {
				server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
				server.On(what, how)
				runtime := greeter(t, nil)
				entry := harness.ServerSpec(server)
				if got, _ := greet(t, runtime, harness.Acme, harness.Agent(t, nil, entry)); got.Finished.State != journal.StateFailed {
					t.Errorf("%s for %s: with a required server, the Run ended %+v", cause, what, got.Finished)
				}
				if _, err := runtime.Tools(t.Context(), harness.Acme, harness.Agent(t, nil, entry)); err == nil {
					t.Errorf("%s for %s: Tools succeeded with a required server", cause, what)
				}

				entry.Optional = true
				version := harness.Agent(t, nil, entry)
				got, _ := greet(t, runtime, harness.Acme, version)
				hasCause := func(w model.Warning) bool {
					return w.Code == "server_unavailable" && strings.Contains(w.Text, cause)
				}
				if got.Finished.State != journal.StateCompleted || !slices.ContainsFunc(got.WarningDetails, hasCause) {
					t.Errorf("%s for %s: the Run ended %+v with %+v", cause, what, got.Finished, got.WarningDetails)
				}
				tools, err := runtime.Tools(t.Context(), harness.Acme, version)
				if err != nil || !strings.Contains(tools.Servers[0].Reason, cause) {
					t.Errorf("%s for %s: Tools = %+v, %v", cause, what, tools, err)
				}
			})
		}
	}
}

func TestOptionalServer_FailsTheRunForOurOwnSettings(t *testing.T) {
	t.Parallel()
	for want, credential := range map[failure.Kind]string{failure.KindMcpResponseTooLarge: "", failure.KindCredentialNotFound: "missing"} {
		harness.Virtual(t, func(t testing.TB) {
			server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
			server.On("tools/list", mcptest.Huge(128<<10))
			runtime := harness.Start(t, psych.Options{
				Model: psych.UseModel(harness.ScriptFollower{}),
				MCP:   &psych.MCP{MaxResponseBytes: 64 << 10, Secrets: harness.Secrets{}},
			})
			version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), Credential: credential, Optional: true})
			if got, _ := greet(t, runtime, harness.Acme, version); got.Finished.Error == nil || got.Finished.Error.Kind != want {
				t.Errorf("the Run ended with %+v, want %s", got.Finished.Error, want)
			}
		})
	}
}

func TestOptionalServer_CachedListIsNoHang(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(harness.Tool("find", nil)))
		server.On("initialize", mcptest.Delay(time.Second).Then(mcptest.Ordinary()))
		runtime := greeter(t, nil)
		// The second message gets the cached list, and the third has to open a session.
		for i, session := range []spec.Session{spec.SessionShared, spec.SessionShared, spec.SessionRun} {
			version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), Optional: true, Session: session})
			if got, _ := greet(t, runtime, harness.Acme, version); !got.Servers[0].Reachable {
				t.Errorf("message %d has %+v", i, got.Servers)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

func TestOptionalServer_DelaysOnlyTheFirstMessageWhileItHangs(t *testing.T) {
	t.Parallel()
	for _, what := range []string{mcptest.Any, "tools/list"} {
		harness.Virtual(t, func(t testing.TB) {
			server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
			server.On(what, mcptest.Hang())
			runtime := greeter(t, nil)
			entry := harness.ServerSpec(server)
			required := harness.Agent(t, nil, entry)
			entry.Optional = true
			version := harness.Agent(t, nil, entry)
			if _, took := greet(t, runtime, harness.Acme, version); took != 3*time.Second {
				t.Errorf("%s: the first message took %s", what, took)
			}
			if _, took := greet(t, runtime, harness.Acme, version); took > 100*time.Millisecond {
				t.Errorf("%s: the second message took %s", what, took)
			}
			if _, took := greet(t, runtime, messages.Scope{Tenant: "acme", Principal: "another"}, version); took != 3*time.Second {
				t.Errorf("%s: another user's first message took %s", what, took)
			}
			if _, took := greet(t, runtime, harness.Acme, required); took < 20*time.Second {
				t.Errorf("%s: a Run that needs the server waited only %s", what, took)
			}
			for i := range 10 { // several attempts time out meanwhile
				if _, took := greet(t, runtime, harness.Acme, version); took > 100*time.Millisecond {
					t.Errorf("%s: later message %d took %s", what, i, took)
				}
				time.Sleep(13 * time.Second)
			}

			// The server recovers, but needs more than the short wait. One message starts the connection for the next.
			server.On(what, mcptest.Delay(time.Second).Then(mcptest.Ordinary()))
			time.Sleep(time.Minute)
			greet(t, runtime, harness.Acme, version)
			for i := range 3 {
				time.Sleep(5 * time.Second)
				server.NotifyToolsChanged()
				time.Sleep(time.Millisecond)
				if got, _ := greet(t, runtime, harness.Acme, version); !got.Servers[0].Reachable {
					t.Errorf("%s: message %d after the recovery has %+v", what, i, got.Servers)
				}
			}
		})
	}
}

func TestOptionalServer_KeepsItsUsualWaitUnlessItHasJustHung(t *testing.T) {
	t.Parallel()
	for pause, how := range map[time.Duration]mcptest.Behaviour{
		10 * time.Second: mcptest.Status(http.StatusBadRequest, "", ""),
		2 * time.Minute:  mcptest.Hang(),
	} {
		for _, what := range []string{mcptest.Any, "tools/list"} {
			harness.Virtual(t, func(t testing.TB) {
				server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
				server.On(what, how)
				runtime := greeter(t, nil)
				version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), Optional: true})
				greet(t, runtime, harness.Acme, version)
				time.Sleep(pause)
				server.On(what, mcptest.Delay(time.Second).Then(mcptest.Ordinary()))
				if got, _ := greet(t, runtime, harness.Acme, version); !got.Servers[0].Reachable {
					t.Errorf("%s, after %s: %+v", what, pause, got.Servers)
				}
			})
		}
	}
}

// A Run's own session is closed while its listing hangs. That request must not count as pending forever.
func TestOptionalServer_WithOwnSessionsRecoversFromAHang(t *testing.T) {
	t.Parallel()
	for _, what := range []string{"initialize", "tools/list"} {
		harness.Virtual(t, func(t testing.TB) {
			server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(harness.Tool("find", nil)))
			server.On(what, mcptest.Hang())
			runtime := greeter(t, nil)
			version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), Optional: true, Session: spec.SessionRun})
			greet(t, runtime, harness.Acme, version)
			server.On(what, mcptest.Delay(time.Second).Then(mcptest.Ordinary()))
			var got *journal.State
			for range 7 {
				time.Sleep(10 * time.Second)
				got, _ = greet(t, runtime, harness.Acme, version)
			}
			if !got.Servers[0].Reachable {
				t.Errorf("%s: after more than a minute: %+v", what, got.Servers)
			}
		})
	}
}

func TestOptionalServer_KeepsItsUsualWaitDuringALogin(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		thinking := make(chan struct{})
		runtime := harness.Start(t, psych.Options{
			Model: psych.UseModel(harness.ScriptFollower{}),
			MCP:   &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t), Thinking: thinking}},
		})
		version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), OAuth: harness.UserGrant, Optional: true})
		greet(t, runtime, harness.Acme, version)
		time.AfterFunc(time.Second, func() { close(thinking) })
		if got, _ := greet(t, runtime, harness.Acme, version); len(got.Servers) == 0 || !got.Servers[0].Reachable {
			t.Errorf("the Run ended %+v with %+v", got.Finished, got.Servers)
		}
	})
}

func TestOnDemand_RejectedAssertionDoesNotBlockTheChat(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		issuer, server := harness.Protected(t, mcptest.Authority{Assertion: acceptAssertion}, mcptest.Protection{})
		issuer.On(mcptest.TokenEndpoint, mcptest.Status(http.StatusBadRequest, "application/json", `{"error":"invalid_grant"}`))
		runtime := harness.Start(t, psych.Options{
			Store:     harness.NewStore(t),
			Model:     psych.UseModel(harness.ScriptFollower{}),
			Approvals: harness.NoApprovals,
			MCP:       &psych.MCP{Secrets: &rotatingJWT{}},
		})
		grant := &spec.OAuth{Grant: spec.GrantJWTBearer, Issuer: issuer.Issuer(), AssertionCredential: "jwt"}
		version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), OAuth: grant, OnDemand: true})
		call := func(when, want string) {
			run, err := runtime.Start(t.Context(), harness.Acme, version, harness.Steps("s__whoami {}"))
			check(t, err)
			result, err := run.Wait(t.Context())
			if result.State != journal.StateCompleted || !strings.Contains(result.Text, want) {
				t.Errorf("%s: the Run is %s with %q: %v", when, result.State, result.Text, err)
			}
		}
		call("at the listing", "invalid_grant")
		tools, err := runtime.Tools(t.Context(), harness.Acme, version)
		if err != nil || !strings.Contains(tools.Servers[0].Reason, "invalid_grant") {
			t.Errorf("Tools = %+v, %v", tools, err)
		}

		// The issuer accepts the assertion once, so the list is cached when a call needs another token.
		issuer.On(mcptest.TokenEndpoint)
		time.Sleep(2 * time.Minute)
		tools, err = runtime.Tools(t.Context(), harness.Acme, version)
		if err != nil || !tools.Servers[0].Reachable {
			t.Fatalf("with a valid assertion, Tools = %+v, %v", tools, err)
		}
		issuer.On(mcptest.TokenEndpoint, mcptest.Status(http.StatusBadRequest, "application/json", `{"error":"invalid_grant"}`))
		issuer.RevokeTokens()
		call("at the call", "invalid_grant")
	})
}

func TestFirstListing_WaitsForARateLimit(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	plain := mcptest.Status(http.StatusTooManyRequests, "", "")
	asRPC := mcptest.Status(http.StatusTooManyRequests, "application/json", `{"jsonrpc":"2.0","id":null,"error":{"code":-32000,"message":"429"}}`)
	for name, test := range map[string]struct {
		how                       mcptest.Behaviour
		lasts, deadline           time.Duration
		optional, inMemory, fails bool
		atLeast, atMost           time.Duration
	}{
		"with Retry-After":        {how: mcptest.TooMany("20"), lasts: time.Second, atLeast: 20 * time.Second, atMost: 30 * time.Second},
		"without Retry-After":     {how: plain, lasts: 10 * time.Second, atLeast: 10 * time.Second, atMost: time.Minute},
		"with a JSON-RPC error":   {how: asRPC, lasts: time.Second, atLeast: time.Second, atMost: 10 * time.Second},
		"it does not end":         {how: plain, lasts: time.Hour, fails: true, atLeast: 2 * time.Minute, atMost: 125 * time.Second},
		"Retry-After is too long": {how: mcptest.TooMany("121"), lasts: time.Second, fails: true, atMost: time.Second},
		"two waits are too long":  {how: mcptest.TooMany("70"), lasts: time.Hour, fails: true, atLeast: 70 * time.Second, atMost: 90 * time.Second},
		"the deadline is sooner":  {how: mcptest.TooMany("20"), lasts: time.Second, deadline: 10 * time.Second, fails: true, atMost: time.Second},
		"the deadline is later":   {how: mcptest.TooMany("20"), lasts: time.Second, deadline: 40 * time.Second, atLeast: 20 * time.Second, atMost: 30 * time.Second},
		"Retry-After just fits":   {how: mcptest.TooMany("120"), lasts: time.Second, atLeast: 2 * time.Minute, atMost: 122 * time.Second},
		"a 400 that mentions 429": {how: mcptest.Status(http.StatusBadRequest, "text/plain", "see error 429"), lasts: time.Second, fails: true, atMost: time.Second},
		"an optional server":      {how: plain, lasts: time.Hour, optional: true, atMost: time.Second},
		"an in-memory Run":        {how: plain, lasts: time.Hour, inMemory: true, fails: true, atMost: time.Second},
	} {
		for _, what := range []string{mcptest.Any, "tools/list"} {
			harness.Virtual(t, func(t testing.TB) {
				server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
				var store journal.Store
				if !test.inMemory {
					store = harness.NewStore(t)
				}
				failFor(server, what, test.how, test.lasts)
				withDeadline := func(definition *spec.Spec) { definition.Limits.Deadline = test.deadline }
				version := harness.Agent(t, withDeadline, spec.Server{Name: "s", URL: server.URL(), Optional: test.optional})
				got, took := greet(t, greeter(t, store), harness.Acme, version)
				failed := got.Finished.State != journal.StateCompleted
				if failed != test.fails || took < test.atLeast || took > test.atMost {
					t.Errorf("%s, for %s: after %s, the Run ended %s: %+v", name, what, took, got.Finished.State, got.Finished.Error)
				}
				if failed && !strings.Contains(got.Finished.Error.Message, "429") {
					t.Errorf("%s, for %s: the error lacks the cause: %+v", name, what, got.Finished.Error)
				}
			})
		}
	}
}

func TestFirstListing_HundredRunsShareTwentyRequestsASecond(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
		limiter := rate.NewLimiter(20, 20)
		limited := nettest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !limiter.Allow() {
				w.WriteHeader(http.StatusTooManyRequests)
				return
			}
			server.ServeHTTP(w, r)
		}))
		t.Cleanup(limited.Close)
		runtime := greeter(t, harness.NewStore(t))
		version := harness.Agent(t, nil, spec.Server{Name: "s", URL: limited.URL + "/mcp"})
		started := time.Now()
		var running sync.WaitGroup
		for i := range 100 {
			running.Go(func() {
				got, _ := greet(t, runtime, messages.Scope{Tenant: "acme", Principal: fmt.Sprint("user", i)}, version)
				if got.Finished.State != journal.StateCompleted {
					t.Errorf("Run %d ended with %+v", i, got.Finished.Error)
				}
			})
		}
		running.Wait()
		t.Logf("the Runs took %s", time.Since(started))
	})
}
