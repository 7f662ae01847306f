package servers_test

import (
	"context"
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// optionalLogin is a server that accepts every request without a token. Its tool "save" is a write, and "look" a read.
type optionalLogin struct {
	t       testing.TB
	as      *mcptest.AuthorizationServer
	server  *mcptest.Server
	version spec.Version
	tokens  tokenstore.Store
	user    *harness.Consent
	options psych.Options
	// anonymous counts the calls that had no token.
	anonymous atomic.Int32
}

// customTokens is a token store without the optional interfaces, which the runtime takes for a persistent one.
type customTokens struct{ tokenstore.Store }

// newOptionalLogin starts the server. challenge returns the JSON value of mcp/www_authenticate for a call, or "".
func newOptionalLogin(t testing.TB, challenge func(mcptest.Call) string) *optionalLogin {
	o := &optionalLogin{t: t, tokens: customTokens{memory.New()}, user: &harness.Consent{Network: nettest.NetworkOf(t)}}
	o.options.Model = harness.ByInput()
	o.options.Approvals = harness.NoApprovals
	call := func(_ context.Context, call mcptest.Call) mcptest.Result {
		if call.Token == "" {
			o.anonymous.Add(1)
		}
		if challenge == nil || challenge(call) == "" {
			return mcptest.Text("done")
		}
		return mcptest.Raw(`{"isError":true,"content":[{"type":"text","text":"Log in."}],"_meta":{"a":1,"mcp/www_authenticate":` + challenge(call) + `}}`)
	}
	o.as = mcptest.NewAuthorizationServer(t, mcptest.Authority{Lifetime: 10 * time.Minute})
	o.server = mcptest.NewServer(t,
		mcptest.Tools(mcptest.Tool{Name: "save", Call: call}, mcptest.Tool{Name: "look", Annotations: `{"readOnlyHint":true}`, Call: call}),
		mcptest.Protected(o.as, mcptest.Protection{Open: []string{
			"server/discover", "initialize", "notifications/initialized", "subscriptions/listen", "tools/list", "tools/call",
		}}))
	o.version = harness.OAuthAgent(t, o.server, harness.UserGrant)
	return o
}

// start starts a process, which can prompt the user if prompts is true.
func (o *optionalLogin) start(prompts bool, store journal.Store) *psych.Runtime {
	options := o.options
	options.Store = store
	options.MCP = &psych.MCP{TokenStore: o.tokens}
	if prompts {
		options.MCP.Redirect = o.user
	}
	return harness.Start(o.t, options)
}

func (o *optionalLogin) logIn(runtime *psych.Runtime) {
	o.t.Helper()
	if _, err := harness.Probe(o.t, runtime, o.server, &spec.OAuth{Grant: spec.GrantAuthorizationCode}); err != nil || o.logins() == 0 {
		o.t.Fatalf("%d logins: %v", o.logins(), err)
	}
}

func (o *optionalLogin) logins() int {
	_, pages, _ := o.user.Told()
	return len(pages)
}

func (o *optionalLogin) calls() int { return len(o.server.Requests("tools/call")) }

func TestEndedGrant_WriteNeedsLoginInEveryProcess(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*optionalLogin, *psych.Runtime){
		"disconnection": func(o *optionalLogin, runtime *psych.Runtime) {
			if _, err := runtime.Disconnect(o.t.Context(), harness.Acme, ""); err != nil {
				o.t.Fatal(err)
			}
		},
		"revocation": func(o *optionalLogin, _ *psych.Runtime) {
			o.as.RevokeGrants()
			time.Sleep(11 * time.Minute) // the refresh in the background fails
		},
		"other scopes in the Spec": func(o *optionalLogin, _ *psych.Runtime) {
			o.version = harness.OAuthAgent(o.t, o.server, &spec.OAuth{Grant: spec.GrantAuthorizationCode, Scopes: []string{"more"}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				o := newOptionalLogin(t, nil)
				first := o.start(true, nil)
				other := o.start(false, nil)
				checkCall(t, "a write before any login", other, o.version, "crm__save")
				o.logIn(first)
				checkCall(t, "a write after the login", first, o.version, "crm__save")
				end(o, first)
				time.Sleep(3 * time.Second) // the other process has cached the consent
				restarted := o.start(false, nil)
				for _, runtime := range []*psych.Runtime{other, restarted} {
					if got, end := callOnce(t, runtime, harness.Acme, o.version, "crm__save"); kindOf(got, end) != failure.KindAuthorizationRequired {
						t.Errorf("the write ended %s, and its Run with %+v", got.Outcome, end.Error)
					}
				}
				checkCall(t, "a read", restarted, o.version, "crm__look")
				checkCall(t, "a write with a new login", o.start(true, nil), o.version, "crm__save")
				if o.anonymous.Load() != 2 || o.calls() != 4 || o.logins() != 2 {
					t.Errorf("%d of %d calls had no token, after %d logins", o.anonymous.Load(), o.calls(), o.logins())
				}
			})
		})
	}
}

// A read may use a grant for two more seconds after another process has deleted it. A write may not.
func TestEndedGrant_StopsTheNextWriteOfAnotherProcess(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		o := newOptionalLogin(t, nil)
		first := o.start(true, nil)
		o.logIn(first)
		other := o.start(false, nil)
		checkCall(t, "a write after the login", other, o.version, "crm__save")
		_, err := first.Disconnect(t.Context(), harness.Acme, "")
		check(t, err)
		got, end := callOnce(t, other, harness.Acme, o.version, "crm__save")
		if got.Outcome == journal.OutcomeOK || o.calls() != 1 {
			t.Errorf("the server received %d writes, want 1; the second ended %s, and its Run with %+v", o.calls(), got.Outcome, end.Error)
		}
	})
}

func TestAnonymousWrite_WarnsWithoutTokenStore(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		o := newOptionalLogin(t, nil)
		warnings := func(runtime *psych.Runtime, tool string) []string {
			_, result := runToEnd(t, runtime, o.version, tool)
			return result.Warnings
		}
		if got := warnings(o.start(true, nil), "crm__save"); len(got) > 0 {
			t.Errorf("with a token store: %q", got)
		}
		o.tokens = nil
		runtime := o.start(true, harness.NewStore(t))
		if got := warnings(runtime, "crm__look"); len(got) > 0 {
			t.Errorf("a read: %q", got)
		}
		if got := warnings(runtime, "crm__save"); len(got) != 1 || !strings.Contains(got[0], "crm__save was called without a login") {
			t.Errorf("a write: %q", got)
		}
		o.logIn(runtime)
		if got := warnings(runtime, "crm__save"); len(got) > 0 {
			t.Errorf("after a login: %q", got)
		}
	})
}

// runToEnd starts a Run, and returns its ID and its result once it has finished or is suspended.
func runToEnd(t testing.TB, runtime *psych.Runtime, version spec.Version, input string, options ...psych.StartOption) (string, psych.Result) {
	t.Helper()
	run, err := runtime.Start(t.Context(), harness.Acme, version, input, options...)
	if err != nil {
		t.Fatal(err)
	}
	result, _ := run.Wait(t.Context()) // the callers check the state
	return run.ID(), result
}

// withoutToken returns a challenge for each call without a token.
func withoutToken(value string) func(mcptest.Call) string {
	return func(call mcptest.Call) string {
		if call.Token != "" {
			return ""
		}
		return value
	}
}

// sdkChallenge has the quotes and the error code of the example in the OpenAI Apps SDK.
const sdkChallenge = `["'Bearer error=\"insufficient_scope\", error_description=\"Log in\", scope=\"notes\"'"]`

func TestResultChallenge(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		tool, challenge, want string
		prompts               bool
		calls, logins         int
	}{
		"a write is not resent": {"crm__save", sdkChallenge, "Log in.\n\n[The user has now logged in", true, 1, 1},
		"a read is resent":      {"crm__look", sdkChallenge, "done", true, 2, 1},
		"a bare string":         {"crm__look", `"Bearer error=\"invalid_token\""`, "done", true, 2, 1},
		"no user to prompt":     {"crm__save", sdkChallenge, "Log in.\n\n[The server demands a login", false, 1, 0},
		"no challenge":          {"crm__save", `[null, "", 1]`, "Log in.", true, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				o := newOptionalLogin(t, withoutToken(c.challenge))
				got, _ := callOnce(t, o.start(c.prompts, nil), harness.Acme, o.version, c.tool)
				if !strings.HasPrefix(got.Result, c.want) || o.calls() != c.calls || o.logins() != c.logins {
					t.Errorf("after %d calls and %d logins: %q", o.calls(), o.logins(), got.Result)
				}
			})
		})
	}
}

// The server responds with 200 to a token that it rejects, which must not count as accepting it.
func TestResultChallenge_RefreshesOnceBeforeLogin(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		var o *optionalLogin
		o = newOptionalLogin(t, func(mcptest.Call) string {
			if o.logins() == 2 {
				return ""
			}
			return `["Bearer error=\"invalid_token\""]`
		})
		runtime := o.start(true, nil)
		o.logIn(runtime)
		var results []string
		for range 4 {
			got, _ := callOnce(t, runtime, harness.Acme, o.version, "crm__save")
			results = append(results, got.Result)
		}
		if !strings.Contains(results[0], "has now been renewed") || results[3] != "done" || o.calls() != 4 {
			t.Errorf("after %d calls: %q", o.calls(), results)
		}
	})
}

func TestResultChallenge_DurableRunWaitsAndDoesNotResend(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]scripted.Call{
		"model":     {Name: "crm__save", Arguments: `{}`},
		"sub-agent": {Name: "helper", Arguments: `{"task":"save"}`},
		"program":   {Name: "run_code", Arguments: `{"code":"await call_tool('crm__save')"}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOptionalLogin(t, withoutToken(sdkChallenge))
			var informed atomic.Bool
			o.options.Model = psych.UseModel(scripted.Func(func(request model.Request, _ int) (scripted.Turn, error) {
				switch last := request.Messages[len(request.Messages)-1]; {
				case last.Role == model.RoleTool:
					if strings.Contains(last.Text, "Log in.") && strings.Contains(last.Text, "The user has now logged in") {
						informed.Store(true)
					}
					return scripted.Turn{Text: "done"}, nil
				case last.Text == "start":
					return scripted.Turn{ToolCalls: []scripted.Call{call}}, nil
				default:
					return scripted.Turn{ToolCalls: []scripted.Call{{Name: "crm__save", Arguments: `{}`}}}, nil
				}
			}))
			helper := o.version.Spec()
			version := harness.Agent(t, func(s *spec.Spec) {
				s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
				if name == "program" {
					s.CodeExecution = &spec.CodeExecution{}
					o.options.Sandbox = usableSandbox(t)
				}
			}, helper.MCPServers...)
			store := harness.NewStore(t)
			first := o.start(false, store)
			id, result := runToEnd(t, first, version, "start")
			if len(result.Waits) != 1 || result.Waits[0].Reason != journal.ReasonAuthorization {
				t.Fatalf("the Run does not wait for a login: %+v", result)
			}
			check(t, first.Close(t.Context()))
			second := o.start(true, store)
			_, err := second.Resume(t.Context(), id)
			check(t, err)
			for _, err := range second.Runs().Follow(harness.Timeout(t, time.Minute), id, 0) {
				check(t, err)
			}
			if _, pages, _ := o.user.Told(); o.calls() != 1 || len(pages) != 1 || !strings.Contains(pages[0], "notes") || !informed.Load() {
				t.Errorf("%d calls and the logins %q; the model was informed: %t", o.calls(), pages, informed.Load())
			}
		})
	}
}

func TestResultChallenge_ReadPromptsOnce(t *testing.T) {
	t.Parallel()
	const invalidToken = `"Bearer error=\"invalid_token\""`
	for name, c := range map[string]struct {
		challenge string
		durable   bool
	}{
		"in memory":             {invalidToken, false},
		"in memory, with scope": {sdkChallenge, false},
		"durable":               {invalidToken, true},
		"durable, with scope":   {sdkChallenge, true},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				o := newOptionalLogin(t, func(mcptest.Call) string { return c.challenge })
				var store journal.Store
				if c.durable {
					store = harness.NewStore(t)
				}
				runtime := o.start(true, store)
				// The first call has no token, and the second has that of the first one's login.
				for logins := 1; logins <= 2; logins++ {
					got, _ := callOnce(t, runtime, harness.Acme, o.version, "crm__look")
					if got.Result != stillDemandsLogin || got.Error.Kind != failure.KindMcpToolError || o.logins() != logins {
						t.Errorf("call %d, after %d logins: %q", logins, o.logins(), got.Result)
					}
				}
			})
		})
	}
}

const stillDemandsLogin = "Log in.\n\n[The user has logged in to the server \"crm\", but it still demands a login.]"

func TestResultChallenge_ReadWaitsForOneLogin(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ loggedInBefore, promptsOnResume bool }{
		"first login, elsewhere":   {false, false},
		"first login, on resuming": {false, true},
		"later login, elsewhere":   {true, false},
		"later login, on resuming": {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				o := newOptionalLogin(t, func(mcptest.Call) string { return `"Bearer error=\"invalid_token\""` })
				if c.loggedInBefore {
					o.logIn(o.start(true, nil))
				}
				before := o.logins()
				store := harness.NewStore(t)
				first := o.start(false, store)
				id, _ := runToEnd(t, first, o.version, "crm__look")
				check(t, first.Close(t.Context()))
				// resume continues the Run in a new process, and returns the call's result, or "" if it has none.
				resume := func(prompts bool) string {
					runtime := o.start(prompts, store)
					run, err := runtime.Resume(t.Context(), id)
					check(t, err)
					_, _ = run.Wait(t.Context()) // the records show how far it got
					defer func() { check(t, runtime.Close(t.Context())) }()
					records, err := runtime.Runs().Records(t.Context(), id, 0)
					check(t, err)
					for _, record := range records {
						if finished, ok := record.Entry.(journal.ToolCallFinished); ok {
							return finished.Result
						}
					}
					return ""
				}
				if got := resume(false); got != "" {
					t.Fatalf("the call stopped waiting without a login: %q", got)
				}
				if !c.promptsOnResume {
					callOnce(t, o.start(true, nil), harness.Acme, o.version, "crm__look")
				}
				if got := resume(c.promptsOnResume); got != stillDemandsLogin || o.logins() != before+1 {
					t.Errorf("after %d logins: %q", o.logins()-before, got)
				}
			})
		})
	}
}

func usableSandbox(t *testing.T) sandbox.Sandbox {
	testenv.Gate(t, "needs bwrap")
	box := bubblewrap.New(bubblewrap.Options{})
	if err := box.Usable(t.Context()); err != nil {
		testenv.Unavailable(t, err.Error())
	}
	return box
}

func TestResultChallenge_IsNotRelayedToAClient(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		o := newOptionalLogin(t, withoutToken(sdkChallenge))
		runtime := o.start(false, harness.NewStore(t))
		id, _ := runToEnd(t, runtime, o.version, "", psych.ByClient("editor", psych.Client{Tool: "crm__save", Arguments: "{}", Verbatim: true}))
		var raw json.RawMessage
		for record, err := range runtime.Runs().Follow(t.Context(), id, 0) {
			if err != nil {
				t.Fatal(err)
			}
			if finished, ok := record.Entry.(journal.ToolCallFinished); ok {
				raw = finished.Raw
			}
		}
		const want = `{"isError":true,"_meta":{"a":1},"content":[{"type":"text","text":"Log in."},{"type":"text","text":"[The server demands a login`
		if !json.Valid(raw) || !strings.Contains(strings.Replace(string(raw), `"resultType":"complete",`, "", 1), want) {
			t.Errorf("the client got %s", raw)
		}
	})
}

func TestResultChallenge_ReportClaimsNoLogin(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		o := newOptionalLogin(t, withoutToken(sdkChallenge))
		o.options.Model = psych.UseModel(scripted.Func(func(request model.Request, _ int) (scripted.Turn, error) {
			if request.NoToolCalls {
				return scripted.Turn{Text: request.Messages[len(request.Messages)-2].Text}, nil
			}
			return scripted.Turn{ToolCalls: []scripted.Call{{Name: "crm__save", Arguments: `{}`}}}, nil
		}))
		version := harness.Agent(t, func(s *spec.Spec) { s.Limits = spec.Limits{MaxTurns: 1, WrapUp: true} }, o.version.Spec().MCPServers...)
		run, err := o.start(false, harness.NewStore(t)).Start(t.Context(), harness.Acme, version, "Save.")
		if err != nil {
			t.Fatal(err)
		}
		result, err := run.Wait(t.Context())
		if !strings.HasPrefix(result.Text, "Log in.") || strings.Contains(result.Text, "has now logged in") {
			t.Errorf("the model read %q (%v)", result.Text, err)
		}
	})
}
