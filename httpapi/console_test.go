package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
)

// withNames gives each caller a name, and adds an admin of acme and one of the platform.
func withNames(o *httpapi.Options) {
	named := access.Known{
		"ada":  {Scope: messages.Scope{Tenant: "acme", Principal: "ada"}, Roles: []access.Role{access.Admin}},
		"gil":  {Scope: messages.Scope{Tenant: "globex", Principal: "gil"}, Roles: []access.Role{access.Admin}},
		"boss": {Scope: callers["root"].Scope, Roles: []access.Role{access.Operator, access.Admin}},
	}
	for token, caller := range callers {
		caller.DisplayName = "Name of " + token
		named[token] = caller
	}
	o.Access = named
}

func TestNames_AreShownToThoseWhoSeeTheUserUntilErasure(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withNames)
	s.do("ann", "GET", "/v1/specs", nil)
	s.do("eve", "GET", "/v1/specs", nil) // she has the same principal in another tenant
	const route = "/v1/names?tenant=acme&principal=ann&principal=stranger"
	const known, unknown = `{"ann":"Name of ann"}`, `{}`
	for who, want := range map[string]string{"ann": known, "cho": known, "ada": known, "root": known, "bob": unknown, "eve": unknown, "gil": unknown} {
		if got := s.do(who, "GET", route, nil).Get("names").Raw; got != want {
			t.Errorf("%s reads %s, want %s", who, got, want)
		}
	}
	if erased := s.do("boss", "POST", "/v1/tenants/acme/erase?principal=ann", object{}); erased.status >= http.StatusBadRequest {
		t.Fatalf("got %d %s", erased.status, erased.Raw)
	}
	if got := s.do("cho", "GET", route, nil).Get("names").Raw; got != unknown {
		t.Errorf("after the erasure, the names are %s", got)
	}
}

func TestCheck_ValidatesWithoutStoringOrConnecting(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withNames)
	s.do("boss", "PUT", "/v1/tenants/acme", object{"specs": []string{"desk"}})
	audited := s.do("boss", "GET", "/v1/audit", nil).Raw
	valid := object{"name": "desk", "model": "m", "mcp_servers": []object{{"name": "shop", "url": s.server.URL()}}}
	for name, c := range map[string]struct {
		who, route string
		body       object
		status     int
		message    string
	}{
		"a valid Spec":        {"ada", "specs/desk", valid, http.StatusOK, ""},
		"a misspelled field":  {"ada", "specs/desk", object{"name": "desk", "model": "m", "temprature": 3}, http.StatusBadRequest, "spec:1:"},
		"a field too high up": {"ada", "specs/desk", object{"name": "desk", "model": "m", "temprature": 3}, http.StatusBadRequest, `did you mean "temperature" under model`},
		"an unknown endpoint": {"ada", "specs/desk", object{"name": "desk", "model": object{"model": "m", "endpoint": "x"}}, http.StatusBadRequest, "unknown model endpoint"},
		"a forbidden name":    {"ada", "specs/other", object{"name": "other", "model": "m"}, http.StatusForbidden, "other"},
		"no role":             {"ann", "specs/desk", valid, http.StatusForbidden, "admin"},
		"a narrower policy":   {"ada", "tenants/acme", object{"specs": []string{}}, http.StatusOK, ""},
		"a wider policy":      {"ada", "tenants/acme", object{"specs": []string{"*"}}, http.StatusForbidden, "widening"},
		"a misspelled policy": {"boss", "tenants/new", object{"budgit": object{}}, http.StatusBadRequest, "budgit"},
	} {
		got := s.do(c.who, "POST", "/v1/"+c.route+"/check", c.body)
		if got.status != c.status || !strings.Contains(got.Get("error.message").Str, c.message) {
			t.Errorf("%s: got %d %s", name, got.status, got.Raw)
		}
	}
	if now := s.do("boss", "GET", "/v1/audit", nil).Raw; now != audited || len(s.server.Requests(mcptest.Any)) > 0 {
		t.Errorf("the server got %d requests, and the audit log is %s", len(s.server.Requests(mcptest.Any)), now)
	}
	if stored := s.do("ada", "GET", "/v1/specs/desk", nil); stored.status != http.StatusNotFound {
		t.Errorf("the Spec was stored: %s", stored.Raw)
	}
}

func TestReplaces_BranchesAndCancelsTheRunInProgress(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	first := s.start("ann", "hello")
	route := "/v1/conversations/" + first + "/messages"
	waiting := s.do("ann", "POST", route, object{"input": "drop", "wait": true}).Get("run_id").Str
	for name, body := range map[string]object{
		"another conversation": {"input": "x", "replaces": s.start("ann", "other")},
		"another user's Run":   {"input": "x", "replaces": s.start("bob", "other")},
		"a mode":               {"input": "x", "replaces": waiting, "mode": "steer"},
		"no input":             {"input": " ", "replaces": waiting},
	} {
		if got := s.do("ann", "POST", route, body); got.status != http.StatusBadRequest {
			t.Errorf("%s: got %d %s", name, got.status, got.Raw)
		}
	}
	s.awaitStatus("ann", waiting, "suspended")

	withKey := func(r *http.Request) { r.Header.Set("Idempotency-Key", "edit") }
	edit := object{"input": "drop", "replaces": waiting, "wait": true}
	edited := s.do("ann", "POST", route, edit, withKey)
	repeated := s.do("ann", "POST", route, edit, withKey)
	if edited.Get("follows").Str != first || repeated.Get("run_id").Str != edited.Get("run_id").Str || repeated.Get("status").Str != "suspended" {
		t.Errorf("the edit gave %s, and its repeat %s", edited.Raw, repeated.Raw)
	}
	s.awaitStatus("ann", waiting, "aborted")

	root := s.do("ann", "POST", route, object{"input": "again", "replaces": first, "wait": true})
	line := s.do("ann", "GET", "/v1/conversations/"+first, nil).Get("line")
	if root.Get("text").Str != "I read: again" || line.Raw != `["`+root.Get("run_id").Str+`"]` {
		t.Errorf("replacing the first message gave %s, and the line %s", root.Raw, line.Raw)
	}
}

func TestReplaces_InheritsTheOptionsThatItOmits(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withSpec(t, "accept_instructions: true"))
	original := object{"spec": "extra", "input": "hi", "metadata": object{"ticket": "7"}, "instructions": "Use French.", "wait": true}
	first := s.do("ann", "POST", "/v1/runs", original).Get("run_id").Str
	for want, body := range map[string]object{
		"map[ticket:7] Use French.": {},
		"map[page:2] Use French.":   {"metadata": object{"page": "2"}},
		"map[ticket:7] Use Dutch.":  {"instructions": "Use Dutch."},
		"map[] ":                    {"metadata": object{}, "instructions": ""},

		"map[psych.chat:console ticket:7] Use French.": {"metadata": object{"psych.chat": "console"}},
		"map[page:2 psych.chat:console] Use French.":   {"metadata": object{"psych.chat": "console", "page": "2"}},
	} {
		body["input"] = "hello"
		body["replaces"] = first
		body["wait"] = true
		id := s.do("ann", "POST", "/v1/conversations/"+first+"/messages", body).Get("run_id").Str
		started, err := runstore.Start(t.Context(), s.runtime.Runs().Store(), id)
		if started == nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(started.Metadata, " ", started.Instructions); got != want {
			t.Errorf("the edit has %q, want %q", got, want)
		}
	}
}
