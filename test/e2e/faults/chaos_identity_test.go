package faults_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/test/internal/harness"
)

// identityScopes is the number of Scopes that also use a DPoP server and a stdio server.
// Each of them costs a process.
const identityScopes = 6

var secretHeader = map[string]spec.HeaderValue{"X-App-Key": {Credential: "app"}}

// setCookie sets a cookie that names the owner of the request's secret header or token.
func setCookie(x *mcptest.Exchange) {
	value := cmp.Or(x.Request.Header.Get("X-App-Key"), x.Request.Token())
	http.SetCookie(x.Writer(), &http.Cookie{Name: "route", Value: url.QueryEscape(value)})
}

// checkHeaders verifies that a request's secret header and cookie belong to its sender,
// and to the same version of the secret.
func (w *world) checkHeaders(r mcptest.Request, sender owner) {
	if header := r.Header.Get("X-App-Key"); header != "" {
		w.count("requests with a secret header")
		if got, _, _ := ownerOf(header); got != sender {
			w.fault("a request of %+v has the header of %+v", sender, got)
		}
	}
	if cookie := r.Header.Get("Cookie"); cookie != "" {
		w.count("requests with a cookie")
		value, _ := url.QueryUnescape(strings.TrimPrefix(cookie, "route="))
		if got, _, _ := ownerOf(value); got != sender {
			w.fault("a request of %+v has the cookie of %+v", sender, got)
		}
	}
}

// claim records a fault if a key, token or process has been seen with another Scope.
func (w *world) claim(kind, value string, scope messages.Scope) {
	if first, seen := w.owners.LoadOrStore(kind+value, scope); !seen {
		w.count(kind)
	} else if first != scope {
		w.fault("%s and %s share %s", first, scope, kind)
	}
}

// identityCalls returns the model's response in a Run of [world.useIdentities].
func identityCalls(brief briefing, turn int) model.Response {
	switch {
	case turn == 0:
		return harness.Ask(
			harness.Call("dpop", "bound__whoami", fmt.Sprintf(`{"q":"%s/%s"}`, brief.Tenant, brief.Principal)),
			harness.Call("env", "local__env", `{"q":"hex:TOKEN"}`), harness.Call("id", "local__id", `{}`))
	case turn == 1 && brief.Run%10 == 9:
		return harness.Ask(harness.Call("crash", "local__crash", `{}`))
	}
	return harness.Say("done")
}

// useIdentities calls the DPoP and stdio servers for one Scope until the test ends, while
// tokens are revoked, secrets rotate and processes crash.
func (w *world) useIdentities(t *testing.T, scope messages.Scope, agent spec.Version) {
	t.Helper()
	for n := 0; !w.over.Load(); n++ {
		input, _ := json.Marshal(briefing{Tenant: scope.Tenant, Principal: scope.Principal, Run: n, Identities: true})
		run, err := w.runtime.Start(t.Context(), scope, agent, string(input))
		if err != nil {
			w.fault("cannot start a run: %v", err)
			return
		}
		calls := harness.Follow(t, run).Finished
		if call := calls["env"]; call.Outcome == journal.OutcomeOK {
			w.count("stdio calls")
			if got, _, _ := ownerOf(harness.FromHex(call.Result)); got.tenant != scope.Tenant || got.principal != scope.Principal {
				w.fault("the process of %s has the secret %q", scope, call.Result)
			}
		}
		if call := calls["id"]; call.Outcome == journal.OutcomeOK {
			w.claim("stdio processes", call.Result, scope)
		}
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
		time.Sleep(100 * time.Millisecond)
	}
}

// checkDPoP verifies that each proof key and token was used by one Scope.
func (w *world) checkDPoP() {
	for _, r := range w.bound.Requests(mcptest.Any) {
		if r.Token() == "" {
			continue
		}
		sender, _, _ := ownerOf(r.Header.Get("X-App-Key"))
		scope := messages.Scope{Tenant: sender.tenant, Principal: sender.principal}
		w.checkHeaders(r, sender)
		w.claim("DPoP keys", r.DPoPKey(), scope)
		w.claim("DPoP tokens", r.Token(), scope)
		if r.DPoPKey() == "" || r.Tool != "" && !strings.Contains(string(r.Params), scope.Tenant+"/"+scope.Principal) {
			w.fault("a request of %s has the proof key %q and the params %s", scope, r.DPoPKey(), r.Params)
		}
	}
}
