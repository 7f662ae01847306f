package httpapi_test

import (
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestRun_HasTheFieldsOfItsListingAndItsTree(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withSpec(t, "agents: [{name: helper, description: Helps., spec: {name: helper, model: {model: gpt-5}}}]\nlimits: {max_turns: 2}"))
	s.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		switch request.Messages[len(request.Messages)-1].Content {
		case "lead":
			return mcptest.Ask(mcptest.ModelCall{ID: "one", Name: "helper", Arguments: `{"task":"help"}`})
		case "help":
			return mcptest.Say("done")
		default:
			return mcptest.Ask(mcptest.ModelCall{ID: "two", Name: "missing", Arguments: `{}`})
		}
	})
	root := s.do("ann", "POST", "/v1/runs", object{"spec": "extra", "input": "lead", "metadata": object{"a": "b"}, "wait": true})
	if root.Get("children.0.state").Str != "completed" || root.Get("children.0.agent").Str != "helper" || root.Get("refused.#.name").Raw != `["missing"]` {
		t.Fatalf("the root is %s", root.Raw)
	}
	if child := s.do("ann", "GET", "/v1/runs/"+root.Get("children.0.run_id").Str, nil); child.Get("parent.run_id").Str != root.Get("run_id").Str {
		t.Errorf("the child is %s", child.Raw)
	}
	if got := s.do("ann", "POST", "/v1/conversations/"+root.Get("children.0.run_id").Str+"/messages", object{"input": "a"}); got.status != 400 {
		t.Errorf("a message to the child: %d %s", got.status, got.Raw)
	}
	s.do("ann", "GET", "/v1/runs/"+root.Get("run_id").Str+"/records", nil) // validates them against the document

	for _, row := range s.do("ann", "GET", "/v1/runs", nil).Get("runs").Array() {
		run := s.do("ann", "GET", "/v1/runs/"+row.Get("run_id").Str, nil)
		for name, value := range row.Map() {
			if run.Get(name).Raw != value.Raw {
				t.Errorf("%s is %s in the listing, but %s in the Run", name, value.Raw, run.Get(name).Raw)
			}
		}
	}
	failed := s.do("ann", "GET", "/v1/runs?failed=true", nil)
	if message := failed.Get("runs.0.error_message").Str; failed.Get("runs.#").Int() != 1 || message == "" || message != root.Get("error.message").Str {
		t.Errorf("the failures are %s", failed.Raw)
	}
}

func TestListing_ExplainsAFailedGatewayCall(t *testing.T) {
	t.Parallel()
	var published func() map[string]spec.Version
	s := newFixture(t, func(o *httpapi.Options) { published = o.Specs })
	run, err := s.runtime.Start(t.Context(), callers["ann"].Scope, published()["support"], "shop__lost", psych.ByClient("test", psych.Client{Tool: "shop__lost", Arguments: "{}"}))
	if err != nil {
		t.Fatal(err)
	}
	_, _ = run.Wait(t.Context())
	for _, got := range []string{s.do("ann", "GET", "/v1/runs?failed=true", nil).Get("runs.0.error_message").Str, s.do("ann", "GET", "/v1/runs/"+run.ID(), nil).Get("error_message").Str} {
		if !strings.Contains(got, "shop__lost") {
			t.Errorf("the error message is %q", got)
		}
	}
}

func TestUsage_HasTheBudgetOfTheCallersTenant(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	budget := model.Budget{Daily: model.Allowance{MaxTokens: new(int64(5000))}}
	if err := s.runtime.SetTenants(map[string]psych.Tenant{"acme": {Budget: budget}, "globex": {Budget: budget}}); err != nil {
		t.Fatal(err)
	}
	if got := s.do("cho", "GET", "/v1/usage", nil); got.Get("budgets").Raw != `{"acme":{"daily":{"max_tokens":5000}}}` {
		t.Errorf("got %s", got.Raw)
	}
}

func TestRun_HasListingFieldsWithoutSearch(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	want := s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": "find", "metadata": object{"a": "b"}, "wait": true})
	basic := idleAPI{t: t, store: struct{ journal.Store }{s.store}}
	basic.api = httpapi.New(httpapi.Options{Runtime: basic.newRuntime(psych.Options{}), Access: callers})
	if _, got := basic.do("GET", want.header.Get("Location"), ""); got.Raw != want.Raw {
		t.Errorf("got  %s\nwant %s", got.Raw, want.Raw)
	}
}

func TestRun_HasTheAnswerThatReachedTheLengthLimit(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		return mcptest.Say("Once upon a").Finishes(request.Messages[len(request.Messages)-1].Content)
	})
	for reason, want := range map[string]string{"length": `["failed",true,"Once upon a"]`, "content_filter": `[]`, "stop": `[]`} {
		run := s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": reason, "wait": true})
		path := "[reached_length_limit,incomplete_text]"
		if reason == "length" {
			path = "[status,reached_length_limit,incomplete_text]"
		}
		if got := run.Get(path).Raw; got != want {
			t.Errorf("after %s, got %s, want %s", reason, got, want)
		}
	}
}
