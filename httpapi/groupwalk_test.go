package httpapi_test

import (
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
)

// private is a part of everything in the walked Run that a member may not read.
const private = "PRIVATE"

// memberRoutes holds the only requests for which a group's role makes a difference, apart from the caller's own description.
var memberRoutes = []string{"GET /v1/runs?waiting=true", "GET /v1/runs/{run}", "POST /v1/runs/{run}/approve", "POST /v1/runs/{run}/deny"}

// A member walks every route of the API document, so a new route joins this test by itself. Except on memberRoutes, they must get
// what they would get without their role.
func TestGroups_MemberFindsNothingButTheirWaits(t *testing.T) {
	testenv.Gate(t, "sends thousands of requests")
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t, withMembers)
		s.dropsNeed("cfo", "finance", "audit")
		s.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
			switch last := request.Messages[len(request.Messages)-1]; {
			case last.Content == private+" request":
				return mcptest.Ask(mcptest.ModelCall{ID: "find", Name: "shop__find", Arguments: `{"q":"` + private + `"}`})
			case last.Content == "a teapot":
				return mcptest.Ask(
					mcptest.ModelCall{ID: "other", Name: "shop__find", Arguments: `{"q":"` + private + `"}`},
					mcptest.ModelCall{ID: "call", Name: "shop__drop", Arguments: `{"order":7}`},
				)
			case strings.HasPrefix(last.Content, "own"):
				return mcptest.Say("Hello.")
			default:
				return mcptest.Say(private + " answer")
			}
		})
		start := object{"spec": "support", "input": private + " request", "metadata": object{"case": private}, "wait": true}
		id := s.do("named-ann", "POST", "/v1/runs", start).Get("run_id").Str
		path := "/v1/runs/" + id
		s.do("ann", "POST", path+"/feedback", object{"score": 1, "comment": private})
		s.walkAsMember(id, "before", false)

		s.do("cy", "POST", path+"/approve", s.decisionOn(path, nil))
		s.awaitGroup(path, "finance")
		s.do("ann", "POST", "/v1/conversations/"+id+"/messages", object{"input": private + " later"})
		s.walkAsMember(id, "during", true)
		shown := s.do("fay", "GET", path, nil)
		wantKeys(t, shown.Result, "run_id scope spec version status reason started_at changed_at seq waits only_waits user_name later_messages_hidden")
		wantKeys(t, shown.Get("waits.0"), "kind reason call_id first_seq requested_at expires_at name server tool class arguments input_schema "+
			"because reasons rule approvers approved_for")
		if shown.Get("waits.#").Int() != 1 || shown.Get("user_name").Str != "Ann Lee" || shown.Get("later_messages_hidden").Int() != 1 {
			t.Errorf("the member reads %s", shown.Raw)
		}
		row := s.do("fay", "GET", "/v1/runs?waiting=true", nil).Get("runs.0")
		wantKeys(t, row, "run_id scope spec version status reason started_at changed_at only_waits")

		decided := s.do("fay", "POST", path+"/approve", s.decisionOn(path, object{"stream": true}))
		wantKeys(t, decided.Result, "run_id scope spec version status started_at changed_at seq only_waits")
		s.awaitGroup(path, "audit")
		s.walkAsMember(id, "after", false)

		s.do("ann", "POST", path+"/deny", s.decisionOn(path, object{"why": private}))
		s.awaitStatus("ann", id, "completed")
		harness.WaitUntil(t, "the queued message is answered", func() bool {
			return s.do("ann", "GET", "/v1/runs?status=completed", nil).Get("runs.#").Int() == 2
		})
		s.walkAsMember(id, "at the end", false)
	})
}

// wantKeys checks which members of an object have a value. It ignores the empty ones, and the constant kind of a Run.
func wantKeys(t testing.TB, got gjson.Result, want string) {
	t.Helper()
	var keys []string
	for key, value := range got.Map() {
		if !slices.Contains([]string{`""`, "0", "null", "[]", "{}", `"agent"`}, value.Raw) {
			keys = append(keys, key)
		}
	}
	if !slices.Equal(slices.Sorted(slices.Values(keys)), slices.Sorted(strings.FieldsSeq(want))) {
		t.Errorf("got %s, want only the fields %s", got.Raw, want)
	}
}

// walkAsMember sends requests about a Run of Ann's to every route. isWaiting is whether it now waits for the member's group.
func (s *fixture) walkAsMember(id, stage string, isWaiting bool) {
	before := s.do("ann", "GET", "/v1/runs/"+id, nil).Raw
	values := map[string]string{"{run}": id, "{conversation}": id, "{spec}": "support", "{tenant}": "acme", "{principal}": "ann", "{server}": "shop"}
	expand := func(text string) string {
		return placeholders.ReplaceAllStringFunc(text, func(name string) string {
			if value, isKnown := values[name]; isKnown {
				return value
			}
			return "1"
		})
	}
	for _, route := range s.document.routes() {
		for _, variant := range variantsOf(route) {
			request := route + variant.query
			status, body := s.sendUnchecked("fay", expand(request), expand(variant.body))
			if strings.Contains(body, private) {
				s.t.Errorf("%s: %s reveals %s", stage, request, body)
			}
			namesRun := status < http.StatusBadRequest && strings.Contains(body, id)
			isMemberRoute := slices.Contains(memberRoutes, request) || (route == "GET /v1/runs/{run}" && isWaiting)
			if isMemberRoute && strings.HasPrefix(route, "GET") && namesRun != isWaiting {
				s.t.Errorf("%s: %s returns %d %s", stage, request, status, body)
			}
			if isMemberRoute {
				continue
			}
			if usual, _ := s.sendUnchecked("plain-fay", expand(request), expand(variant.body)); namesRun || status != usual {
				s.t.Errorf("%s: %s %s returns %d %s, and %d without the role", stage, request, variant.body, status, body, usual)
			}
		}
	}
	if after := s.do("ann", "GET", "/v1/runs/"+id, nil).Raw; after != before {
		s.t.Errorf("%s: the walk has changed the Run from %s to %s", stage, before, after)
	}
}

type requestVariant struct{ query, body string }

// variantsOf returns the ways in which the walk names the Run, its user or its content on a route.
func variantsOf(route string) (variants []requestVariant) {
	if !strings.HasPrefix(route, "GET") {
		return []requestVariant{
			{body: `{}`},
			{body: `{"input":"own"}`},
			{body: `{"call_id":"other","seen":1000}`},
			{body: `{"spec":"support","input":"own","conversation":"{run}"}`},
		}
	}
	filters := []string{"principal=ann", "conversation={run}", "before={run}", "q=" + private, "metadata.case=" + private, "tool=@approvers:finance"}
	variants = []requestVariant{{}, {query: "?waiting=true"}}
	for _, filter := range filters {
		variants = append(variants, requestVariant{query: "?" + filter})
		if route == "GET /v1/runs" {
			variants = append(variants, requestVariant{query: "?waiting=true&" + filter})
		}
	}
	return variants
}

// routes returns each operation of the document, as in "GET /v1/runs/{run}".
func (d apiDocument) routes() (routes []string) {
	for _, path := range slices.Sorted(maps.Keys(d.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(d.Paths[path])) {
			if method != "parameters" {
				routes = append(routes, strings.ToUpper(method)+" "+path)
			}
		}
	}
	return routes
}

// sendUnchecked is like [fixture.do], but does not validate the request or the response.
func (s *fixture) sendUnchecked(token, route, body string) (status int, _ string) {
	method, path, _ := strings.Cut(route, " ")
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.url+path, strings.NewReader(body))
	testfail.On(s.t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
	response, err := s.client.Do(request)
	testfail.On(s.t, err)
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	testfail.On(s.t, err)
	return response.StatusCode, string(got)
}
