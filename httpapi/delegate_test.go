package httpapi_test

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/messages"
)

var backend = messages.Scope{Tenant: "acme", Principal: "backend"}

// withDelegates adds the token "plain", which has only the delegate role, and "mighty", which has all roles.
func withDelegates(o *httpapi.Options) {
	o.Access = access.Chain{callers, access.Known{
		"plain":  {Scope: backend, Roles: []access.Role{access.Delegate}},
		"mighty": {Scope: backend, Roles: []access.Role{access.Admin, access.Approver, access.Delegate, access.Operator}},
	}}
}

func actingFor(names ...string) func(*http.Request) {
	return func(r *http.Request) { r.Header["Psych-Principal"] = names }
}

func TestDelegate_ValidatesTheHeader(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withDelegates)
	for _, c := range []struct {
		token  string
		names  []string
		status int
	}{
		{"plain", []string{"zoë@example.com"}, 200},
		{"plain", []string{""}, 400},
		{"plain", []string{"*"}, 400},
		{"plain", []string{"{{USER_ID}}"}, 400},
		{"plain", []string{"{{ user.email }}"}, 400},
		{"plain", []string{"librechat:{{LIBRECHAT_USER_ID}}"}, 400},
		{"plain", []string{"{3F2504E0-4F89-11D3-9A0C-0305E82C3301}"}, 200},
		{"plain", []string{"undefined"}, 400},
		{"plain", []string{"null"}, 400},
		{"plain", []string{"None"}, 400},
		{"plain", []string{"[object Object]"}, 400},
		{"plain", []string{"${user.id}"}, 400},
		{"plain", []string{"operator:ops/root"}, 400},
		{"plain", []string{"operator:ann"}, 200},
		{"plain", []string{"Null"}, 200},
		{"plain", []string{"null@example.com"}, 200},
		{"plain", []string{"$ann"}, 200},
		{"plain", []string{"{{ann"}, 200},
		{"plain", []string{"team{{ann}}@example.com"}, 200},
		{"plain", []string{"ann", "bob"}, 400},
		{"plain", []string{"a\tb"}, 400},
		{"plain", []string{"\xff"}, 400},
		{"plain", []string{strings.Repeat("a", 257)}, 400},
		{"ann", []string{"ann"}, 403},
		{"ann", []string{""}, 403},
		{"root", []string{"ann"}, 403},
		{"unknown", []string{"ann"}, 401},
	} {
		got := s.do(c.token, "GET", "/v1/caller", nil, actingFor(c.names...))
		if got.status != c.status || c.status == 200 && (got.Get("scope.principal").Str != c.names[0] || got.Get("delegate").Str != "backend") {
			t.Errorf("%s for %q: got %d %s, want %d", c.token, c.names, got.status, got.Raw, c.status)
		}
	}
}

// A file of tokens or an identity provider can name any principal.
func TestCaller_CannotHaveAVisitingOperatorsName(t *testing.T) {
	t.Parallel()
	s := newFixture(t, func(o *httpapi.Options) {
		o.Access = access.Chain{callers, access.Known{
			"namesake": {Scope: messages.Scope{Tenant: "acme", Principal: "operator:ops/root"}},
			"similar":  {Scope: messages.Scope{Tenant: "acme", Principal: "operator:ann"}},
		}}
	})
	for token, status := range map[string]int{"namesake": 403, "similar": 200} {
		if got := s.do(token, "GET", "/v1/caller", nil); got.status != status {
			t.Errorf("%s: got %d %s, want %d", token, got.status, got.Raw, status)
		}
	}
}

// Earlier releases accepted the placeholder, so a store may hold data under that name.
func TestDelegate_LeavesAPlaceholdersDataToTheAdmin(t *testing.T) {
	t.Parallel()
	const name, query = "{{USER_ID}}", "?principal=%7B%7BUSER_ID%7D%7D"
	s := newFixture(t, withDelegates, func(o *httpapi.Options) {
		o.Access = access.Chain{o.Access, access.Known{"earlier": {Scope: messages.Scope{Tenant: "acme", Principal: name}}}}
	})
	run := s.do("earlier", "POST", "/v1/runs", object{"spec": "support", "input": "hello", "wait": true}).Get("run_id").Str
	encoded := func(r *http.Request) { r.Header.Set("Psych-Principal-Encoded", url.PathEscape(name)) }
	for _, header := range []func(*http.Request){actingFor(name), encoded} {
		if got := s.do("plain", "GET", "/v1/runs/"+run, nil, header); got.status != 400 || !strings.Contains(got.Raw, "did not replace") {
			t.Errorf("the delegate got %d %s", got.status, got.Raw)
		}
	}
	if got := s.do("mighty", "GET", "/v1/tenants/acme/export"+query, nil); run == "" || !strings.Contains(got.Raw, run) {
		t.Errorf("the export lacks run %q: %d %s", run, got.status, got.Raw)
	}
	if got := s.do("mighty", "POST", "/v1/tenants/acme/erase"+query, nil); got.Get("status").Str != "erased" {
		t.Errorf("the erasure got %d %s", got.status, got.Raw)
	}
	if got := s.do("mighty", "GET", "/v1/runs/"+run, nil); got.status != 404 {
		t.Errorf("the erased Run got %d %s", got.status, got.Raw)
	}
}

func TestDelegate_UsesTheConfiguredHeader(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withDelegates, func(o *httpapi.Options) { o.PrincipalHeader, o.CORSOrigins = "x-user-id", []string{"*"} })
	if got := s.do("plain", "GET", "/v1/caller", nil, func(r *http.Request) { r.Header.Set("X-User-Id", "ann") }); got.Get("scope.principal").Str != "ann" {
		t.Errorf("got %s", got.Raw)
	}
	preflight, _ := http.NewRequestWithContext(t.Context(), http.MethodOptions, s.url+"/v1/runs", nil)
	preflight.Header = http.Header{"Origin": {"https://app.example"}, "Access-Control-Request-Method": {"POST"}, "Access-Control-Request-Headers": {"x-stainless-os"}}
	got, err := s.client.Do(preflight)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	if allowed := got.Header.Get("Access-Control-Allow-Headers"); !strings.HasSuffix(allowed, "x-user-id, x-stainless-os") {
		t.Errorf("a page may send only %s", allowed)
	}
}

func TestDelegate_ReachesOnlyTheNamedPrincipal(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withDelegates)
	own := s.do("mighty", "POST", "/v1/runs", object{"spec": "support", "input": "drop", "wait": true}, actingFor("cho"))
	other := s.do("bob", "POST", "/v1/runs", object{"spec": "support", "input": "drop", "wait": true})
	ownPath, otherPath := own.header.Get("Location"), other.header.Get("Location")
	for _, c := range []struct {
		token, method, path string
		status              int
	}{
		{"mighty", "GET", otherPath, 404},
		{"mighty", "POST", otherPath + "/approve", 404},
		{"mighty", "GET", "/v1/usage", 403},
		{"mighty", "GET", "/v1/tenants/acme/tokens", 403},
		{"mighty", "GET", "/metrics", 403},
		{"plain", "POST", ownPath + "/approve", 403}, // although cho is an approver
		{"mighty", "POST", ownPath + "/approve", 200},
	} {
		if got := s.do(c.token, c.method, c.path, nil, actingFor("cho")); got.status != c.status {
			t.Errorf("%s %s as %s: got %d %s, want %d", c.method, c.path, c.token, got.status, got.Raw, c.status)
		}
	}
	if got := s.do("mighty", "GET", "/v1/runs?principal=bob", nil, actingFor("cho")); got.Get("runs.#.scope.principal").Raw != `["cho"]` {
		t.Errorf("the listing is %s", got.Raw)
	}

	s.awaitStatus("cho", own.Get("run_id").Str, "completed")
	records := s.do("cho", "GET", ownPath+"/records", nil)
	if by := records.Get(`records.#(type=="resumed").by`).Str; by != "cho (via backend)" {
		t.Errorf("the approval is by %q", by)
	}
	if records.Get("records.0.delegate").Str != "backend" || own.Get("delegate").Str != "backend" || other.Get("delegate").Exists() {
		t.Errorf("the Run starts with %s", records.Get("records.0").Raw)
	}
	s.do("plain", "DELETE", ownPath, nil, actingFor("cho"))
	audit := s.do("mighty", "GET", "/v1/audit", nil).Get("records.0")
	if audit.Get("actor.principal").Str != "cho" || !strings.HasSuffix(audit.Get("detail").Str, ") via backend") {
		t.Errorf("the audit record is %s", audit.Raw)
	}
}

func TestDelegate_WorksWithAStoredToken(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	_, token, err := s.runtime.Admin().CreateToken(t.Context(), "acme", admin.Token{Principal: "backend", Roles: []access.Role{access.Delegate}})
	if err != nil {
		t.Fatal(err)
	}
	if got := s.do(token.Reveal(), "GET", "/v1/caller", nil, actingFor("ann")); got.Get("scope.principal").Str != "ann" {
		t.Errorf("got %s", got.Raw)
	}
}

// changingRoles authenticates every token as the backend, with roles that a test can replace.
type changingRoles struct{ atomic.Value }

func (c *changingRoles) Authenticate(context.Context, string) (access.Caller, error) {
	return access.Caller{Scope: backend, Roles: c.Load().([]access.Role)}, nil
}

func TestDelegate_StreamEndsWithEitherAccess(t *testing.T) {
	t.Parallel()
	erase := func(principal string) func(*fixture, *changingRoles) error {
		return func(s *fixture, _ *changingRoles) error {
			return s.runtime.Admin().StartErasure(s.t.Context(), messages.Scope{Tenant: "acme", Principal: principal})
		}
	}
	keepOnly := func(role access.Role) func(*fixture, *changingRoles) error {
		return func(_ *fixture, roles *changingRoles) error { roles.Store([]access.Role{role}); return nil }
	}
	for name, revoke := range map[string]func(*fixture, *changingRoles) error{
		"user erased": erase("ann"), "delegate erased": erase("backend"),
		"delegate role lost": keepOnly(access.Approver), "approver role lost": keepOnly(access.Delegate),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			roles := new(changingRoles)
			roles.Store([]access.Role{access.Approver, access.Delegate})
			s := newFixture(t, func(o *httpapi.Options) { o.Access = roles })
			run := s.do("any", "POST", "/v1/runs", object{"spec": "support", "input": "drop", "wait": true}, actingFor("ann"))
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+run.header.Get("Location")+"/events", nil)
			request.Header = http.Header{"Authorization": {"Bearer any"}, "Psych-Principal": {"ann"}}
			stream, err := s.client.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			defer stream.Body.Close()
			if err := revoke(s, roles); err != nil {
				t.Fatal(err)
			}
			// The Run stays suspended, so only the loss of access ends the stream without a last record.
			if events, _ := io.ReadAll(stream.Body); stream.StatusCode != http.StatusOK || strings.Contains(string(events), "run_finished") {
				t.Errorf("got %d %s", stream.StatusCode, events)
			}
		})
	}
}
