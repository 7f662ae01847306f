//testenv:race

package runs_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// dpopScopes is the number of Scopes that also use the DPoP server.
const dpopScopes = 6

var secretHeader = map[string]spec.HeaderValue{"X-App-Key": {Credential: "app"}}

// setCookie sets a cookie that names the owner of the request's secret header or token.
func setCookie(x *mcptest.Exchange) {
	value := cmp.Or(x.Request.Header.Get("X-App-Key"), x.Request.Token())
	http.SetCookie(x.Writer(), &http.Cookie{Name: "route", Value: url.QueryEscape(value)})
}

// checkHeaders verifies that a request's secret header and cookie belong to its sender,
// and to the same version of the secret.
func (w *chaos) checkHeaders(r mcptest.Request, sender owner) {
	if header := r.Header.Get("X-App-Key"); header != "" {
		w.count("requests with a secret header")
		if got, _, _ := ownerOf(header); got != sender {
			w.errorf("a request of %+v has the header of %+v", sender, got)
		}
	}
	if cookie := r.Header.Get("Cookie"); cookie != "" {
		w.count("requests with a cookie")
		value, _ := url.QueryUnescape(strings.TrimPrefix(cookie, "route="))
		if got, _, _ := ownerOf(value); got != sender {
			w.errorf("a request of %+v has the cookie of %+v", sender, got)
		}
	}
}

// claim reports an error if a key, token or process has been seen with another Scope.
func (w *chaos) claim(kind, value string, scope messages.Scope) {
	if first, seen := w.owners.LoadOrStore(kind+value, scope); !seen {
		w.count(kind)
	} else if first != scope {
		w.errorf("%s and %s share %s", first, scope, kind)
	}
}

// dpopResponse returns the model's response in a Run of [chaos.useDPoP].
func dpopResponse(in runInput, turn int) model.Response {
	if turn == 0 {
		return harness.Ask(harness.Call("dpop", "bound__whoami", fmt.Sprintf(`{"q":"%s/%s"}`, in.Tenant, in.Principal)))
	}
	return harness.Say("done")
}

// useDPoP calls the DPoP server for one Scope until the test ends, while tokens are revoked and
// secrets rotate.
func (w *chaos) useDPoP(t testing.TB, scope messages.Scope, agent spec.Version) {
	t.Helper()
	for n := 0; !w.done.Load(); n++ {
		input, _ := json.Marshal(runInput{Tenant: scope.Tenant, Principal: scope.Principal, Run: n, DPoP: true})
		run, err := w.runtime.Start(t.Context(), scope, agent, string(input))
		if err != nil {
			w.errorf("cannot start a run: %v", err)
			return
		}
		calls := harness.Follow(t, run).Finished
		if call := calls["dpop"]; call.Outcome == journal.OutcomeOK {
			w.count("DPoP calls")
			w.claim("DPoP tokens", call.Result, scope)
			if n%4 == 1 {
				w.authority.RevokeTokens(harness.FromHex(call.Result))
			}
		}
		if n%7 == 6 {
			w.tokens.rotate(scope)
		}
		time.Sleep(250 * time.Millisecond)
	}
}

// checkDPoP verifies that each proof key and token was used by one Scope.
func (w *chaos) checkDPoP() {
	for _, r := range w.dpop.Requests(mcptest.Any) {
		if r.Token() == "" {
			continue
		}
		sender, _, _ := ownerOf(r.Header.Get("X-App-Key"))
		scope := messages.Scope{Tenant: sender.tenant, Principal: sender.principal}
		w.checkHeaders(r, sender)
		w.claim("DPoP keys", r.DPoPKey(), scope)
		w.claim("DPoP tokens", r.Token(), scope)
		if r.DPoPKey() == "" || r.Tool != "" && !strings.Contains(string(r.Params), scope.Tenant+"/"+scope.Principal) {
			w.errorf("a request of %s has the proof key %q and the params %s", scope, r.DPoPKey(), r.Params)
		}
	}
}

// Stdio servers are real processes, so this part of the chaos test runs on the real clock.
// It is not parallel, because it counts the process's open files.
func TestChaos_KeepsStdioProcessesApart(t *testing.T) {
	files := openFiles()
	const scopes, callsPerScope = 6, 12
	w := &chaos{stats: newStats(), tokens: newTokens()}
	runtime := harness.Start(t, testhook.With(psych.Options{
		Faults: faults.New(t, append(actorPanics(), faults.Seed(harness.Seed(t)))...), Approvals: harness.NoApprovals,
		Model: psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
			switch {
			case turn == 1:
				return scripted.Turn{ToolCalls: []scripted.Call{
					{Name: "local__env", Arguments: `{"q":"hex:TOKEN"}`}, {Name: "local__id", Arguments: `{}`},
				}}, nil
			case turn == 2 && request.Messages[0].Text == "9":
				return scripted.Turn{ToolCalls: []scripted.Call{{Name: "local__crash", Arguments: `{}`}}}, nil
			}
			return scripted.Turn{Text: "done"}, nil
		})),
		Tenants:   map[string]psych.Tenant{"*": {Allow: map[string][]string{"local": {"*"}}, Launchers: []string{"echo"}}},
		Launchers: map[string]launcher.Config{"echo": stdiotest.Launcher(t, "key")}, MCP: &psych.MCP{Secrets: w.tokens},
	}, testhook.Settings{Middleware: testhook.Middleware{Pool: w.panicTrigger.middleware(w.stats)}}))
	agent := harness.Agent(t, nil, spec.Server{Name: "local", Launcher: "echo"})
	var working sync.WaitGroup
	for i := range scopes {
		scope := messages.Scope{Tenant: fmt.Sprint("t", i/2), Principal: fmt.Sprint("p", i%2)}
		working.Go(func() {
			for n, calls, deadline := 0, 0, time.Now().Add(2*time.Minute); calls < callsPerScope; n++ {
				run, err := runtime.Start(t.Context(), scope, agent, fmt.Sprint(n%10))
				if err != nil || time.Now().After(deadline) {
					w.errorf("%s completed only %d calls: %v", scope, calls, err)
					return
				}
				calls += w.checkStdioCalls(harness.Follow(t, run), scope)
				if n%7 == 6 {
					w.tokens.rotate(scope)
				}
				if n == 3 && i == 0 {
					w.panicTrigger.armed.Store(true)
				}
			}
		})
	}
	working.Wait()
	if w.counts["stdio processes"] < 10 {
		w.errorf("too few processes were started")
	}
	if err := runtime.Close(t.Context()); err != nil {
		t.Error(err)
	}
	harness.Eventually(t, "every file is closed", func() bool { return openFiles() <= files })
	w.report(t)
}

// openFiles counts the process's open files. It returns 0 on systems without /proc.
func openFiles() int {
	entries, _ := os.ReadDir("/proc/self/fd")
	return len(entries)
}

// checkStdioCalls verifies that a Run used a process and a secret of its own Scope. It returns
// the number of secrets that it could check.
func (w *chaos) checkStdioCalls(got harness.Transcript, scope messages.Scope) (checked int) {
	for _, call := range got.Finished {
		if _, result, lost := strings.Cut(call.Result, "State from earlier calls is gone.]\n"); lost {
			call.Result = result // the process was replaced between the Run's calls
		}
		switch {
		case call.Outcome != journal.OutcomeOK:
		case call.Name == "local__id":
			w.claim("stdio processes", call.Result, scope)
		case call.Name == "local__env":
			checked++
			if got, _, _ := ownerOf(harness.FromHex(call.Result)); got.tenant != scope.Tenant || got.principal != scope.Principal {
				w.errorf("the process of %s has the secret %q", scope, call.Result)
			}
		}
	}
	return checked
}
