package httpapi_test

import (
	"cmp"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestInspect_ShowsInstructionsOnlyToReadersOfTheSpec(t *testing.T) {
	t.Parallel()
	s := newFixture(t, func(o *httpapi.Options) {
		o.Access = access.Known{
			"ann": callers["ann"], "cho": callers["cho"],
			"admin":   {Scope: callers["bob"].Scope, Roles: []access.Role{access.Admin, access.Approver}},
			"backend": {Scope: callers["bob"].Scope, Roles: []access.Role{access.Admin, access.Delegate}},
			"root":    {Scope: callers["root"].Scope, Roles: []access.Role{access.Operator, access.Admin}},
		}
	})
	s.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if last := request.Messages[len(request.Messages)-1]; last.Content == "delegate" {
			return mcptest.Ask(mcptest.ModelCall{ID: "call", Name: "helper", Arguments: `{"task":"help"}`})
		}
		return mcptest.Say("done")
	})
	etags := map[string]string{}
	publish := func(who, name, query, instructions string) {
		t.Helper()
		model := object{"model": "m", "temperature": 0.25}
		helper := object{"name": "helper", "description": "Helps.", "spec": object{"instructions": instructions, "model": model}}
		body := object{"name": name, "instructions": instructions, "model": model, "agents": []object{helper}}
		got := s.do(who, "PUT", "/v1/specs/"+name+query, body, func(r *http.Request) {
			if etags[name] != "" {
				r.Header.Set("If-Match", etags[name])
			}
		})
		if etags[name] = got.header.Get("ETag"); got.status >= 400 {
			t.Fatalf("%d %s", got.status, got.Raw)
		}
	}
	publish("root", "shared", "?tenant=*", "confidential")
	publish("admin", "own", "", "confidential")
	for _, name := range []string{"shared", "own"} {
		s.awaitStatus("ann", s.startOf("ann", name, "delegate"), "completed")
	}
	publish("admin", "own", "", "replaced") // the admin can still read the earlier Version

	runs, err := s.store.Runs(t.Context(), journal.Query{})
	if err != nil || len(runs) != 4 {
		t.Fatal(runs, err)
	}
	for _, run := range runs {
		records := s.do("ann", "GET", "/v1/runs/"+run.RunID+"/records", nil)
		root := cmp.Or(records.Get("records.0.parent.root").Str, run.RunID)
		isOwn := s.do("ann", "GET", "/v1/runs/"+root, nil).Get("spec").Str == "own"
		for who, want := range map[string]bool{"ann": false, "cho": false, "backend": false, "admin": isOwn, "root": true} {
			var headers []func(*http.Request)
			if who == "backend" {
				headers = append(headers, actingFor("ann"))
			}
			got := s.do(who, "GET", "/v1/runs/"+run.RunID+"/turns/1/request", nil, headers...)
			if got.status != 200 || strings.Contains(got.Raw, "confidential") != want || strings.Contains(got.Raw, "0.25") != want || got.Get("withheld").Bool() == want {
				t.Errorf("%s reads a Run of %s: %d %s", who, run.Spec, got.status, got.Raw)
			}
		}
		body, err := io.ReadAll(s.send("GET", "/v1/runs/"+run.RunID+"/case", "").Body)
		if err != nil || !strings.Contains(string(body), "input:") || strings.Contains(string(body), "confidential") {
			t.Errorf("the case of %s: %s %v", run.Spec, body, err)
		}
	}
}

func TestInspect_ReturnsRequestsAndCases(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	run := s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": "find", "wait": true}).header.Get("Location")
	got := s.do("ann", "GET", run+"/turns/2/request", nil)
	if got.Get("messages.#.role").Raw != `["user","assistant","tool"]` || got.Get("messages.2.text").Str != "a teapot" || got.Get("change.kept_messages").Int() != 1 {
		t.Errorf("%d %s", got.status, got.Raw)
	}
	for turn, want := range map[string]int{"0": 404, "3": 404, "last": 400} {
		if got := s.do("ann", "GET", run+"/turns/"+turn+"/request", nil); got.status != want {
			t.Errorf("turn %s: got %d %s, want %d", turn, got.status, got.Raw, want)
		}
	}

	download := s.send("GET", run+"/case", "")
	body, err := io.ReadAll(download.Body)
	if err != nil || !strings.Contains(string(body), "a teapot") || !strings.HasPrefix(download.Header.Get("Content-Disposition"), "attachment; filename=run_") {
		t.Errorf("%v %s %v", download.Header, body, err)
	}
	unfinished, _ := s.suspendedConversation()
	if got := s.do("ann", "GET", "/v1/runs/"+unfinished+"/case", nil); got.status != 409 {
		t.Errorf("an unfinished Run: %d %s", got.status, got.Raw)
	}
}
