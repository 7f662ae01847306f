package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
)

// start starts a Run and waits until it finishes or is suspended.
func (n *twoNodes) start(input string) {
	id := n.must("POST /v1/runs", `{"spec":"support","wait":true,"input":"`+input+`"}`).Get("run_id").Str
	n.values["{run}"], n.values["{conversation}"] = id, id
}

// state returns what requests can change, once no Run is executing. It needs virtual time.
func (n *twoNodes) state() (state string) {
	running, err := n.runs.List(n.t.Context(), journal.Query{Status: journal.StatusRunning})
	n.check(err)
	for _, run := range running {
		for record, err := range n.runs.Follow(n.t.Context(), run.RunID, 0) {
			if n.check(err); record.Entry.Type() == journal.TypeSuspended {
				break
			}
		}
	}
	n.check(n.db.QueryRowContext(n.t.Context(), `SELECT json_array((SELECT count(*) FROM runs), (SELECT count(*) FROM audit),
		(SELECT count(*) FROM records WHERE type LIKE 'resumed%' OR type LIKE 'cancel%' OR type LIKE 'message%'))`).Scan(&state))
	for _, path := range []string{"memory", "grants", "runs/{run}/feedback"} {
		state += n.send(0, "all", "GET /v1/"+path, "").Raw
	}
	return state + n.must("GET /v1/schedules", "").Get("schedules.#.[id,status,input]").Raw + n.must("GET /v1/conversations", "").Get("conversations.#.title").Raw +
		n.connectionStates()
}

// connectionStates returns the states of the shop's connections.
func (n *twoNodes) connectionStates() string {
	awaitStatusReports()
	return n.must("GET /v1/connections", "").Get(`connections.#(server=="shop")#.state`).Raw
}

// awaitStatusReports lets virtual time pass until each connection has reported its state, which it does 20 ms after a change.
func awaitStatusReports() {
	time.Sleep(100 * time.Millisecond)
	synctest.Wait()
}

// repeatCase describes how to call an operation so that it succeeds.
type repeatCase struct {
	prepare func(*twoNodes)
	// other is a different body. If it is empty, the operation has no content that can differ.
	body, other, query string
	// between changes the state after the first request, so that a second execution would be visible.
	between func(*twoNodes)
	ifMatch bool
	// withheld means that the response has a secret.
	withheld bool
}

func repeatCases() map[string]repeatCase {
	const hello, bye = `{"input":"hello","wait":true}`, `{"input":"bye","wait":true}`
	const yearly, named = `{"spec":"support","input":"%s","cron":"0 0 1 1 *"}`, `{"name":"own","model":"%s"}`
	start := func(input string) func(*twoNodes) { return func(n *twoNodes) { n.start(input) } }
	do := func(route, body string, headers ...string) func(*twoNodes) {
		return func(n *twoNodes) { n.must(route, body, headers...) }
	}
	set := func(name, value string, then ...func(*twoNodes)) func(*twoNodes) {
		return func(n *twoNodes) {
			n.values[name] = value
			for _, step := range then {
				step(n)
			}
		}
	}
	schedule := func(n *twoNodes) {
		n.values["{schedule}"] = n.must("POST /v1/schedules", fmt.Sprintf(yearly, "a")).Get("id").Str
	}
	connect := func(n *twoNodes) {
		n.must("GET /v1/specs/support/tools", "")
		awaitStatusReports()
		found := n.must("GET /v1/connections", "").Get(`connections.#(server=="shop")`)
		if found.Get("state").Str != "ready" {
			n.t.Fatalf("the connection is not ready: %s", found.Raw)
		}
		n.values["{connection}"] = found.Get("id").Str
	}
	consent := set("{spec}", "sales", func(n *twoNodes) {
		started := n.must("POST /v1/specs/sales/servers/crm/authorize", "{}")
		request, _ := http.NewRequestWithContext(n.t.Context(), http.MethodGet, started.Get("page").Str, nil)
		response, err := n.client.Transport.RoundTrip(request)
		n.check(err)
		defer response.Body.Close()
		back, err := url.Parse(response.Header.Get("Location"))
		n.check(err)
		body, _ := json.Marshal(object{"proof": started.Get("proof").Str, "query": back.RawQuery})
		n.values["{callback}"] = string(body)
	})
	publish := set("{spec}", "own", func(n *twoNodes) {
		n.values["{version}"] = n.must("PUT /v1/specs/own", fmt.Sprintf(named, "a")).Get("version").Str
	})
	rate, remember := do("POST /v1/runs/{run}/feedback", `{"score":-1}`), do("PUT /v1/memory/support/a.md", "later")
	storeSecret := set("{name}", "s", do("PUT /v1/tenants/acme/secrets/s", `{"value":"v"}`))
	chat := func(id string) func(*twoNodes) {
		return do("POST /v1/specs/support/ai-sdk", `{"id":"t","messages":[{"id":"`+id+`","role":"user","parts":[{"type":"text","text":"refund"}]}]}`)
	}
	const claim = `{"call_id":"f","claimant":"p","lease_seconds":3600}`
	function := func(n *twoNodes) { n.startFunction(true) }
	count := func(n *twoNodes) {
		_, err := n.db.ExecContext(n.t.Context(), `INSERT INTO rule_totals (tenant, principal, per_user, rule, top_level, period, amount, changed_at, expires_at)
			VALUES ('acme', '', 0, 'r', 0, '2026-01', 9000000, 0, 9000000000000000000)`)
		n.check(err)
	}
	const correction = `{"tenant":"acme","rule":"r","period":"2026-01","difference":%d}`
	return map[string]repeatCase{
		"correctTotal":       {prepare: count, body: fmt.Sprintf(correction, -1), other: fmt.Sprintf(correction, -2)},
		"startRun":           {body: `{"spec":"support","input":"hello","wait":true}`, other: `{"spec":"support","input":"bye"}`},
		"followUp":           {prepare: start("hello"), body: hello, other: bye},
		"sendMessage":        {prepare: start("hello"), body: hello, other: bye},
		"startDraft":         {prepare: set("{spec}", "own"), body: `{"definition":"{name: own, model: m}","input":"a","wait":true}`, other: `{"definition":"{name: own, model: m}","input":"b"}`},
		"checkSpec":          {prepare: set("{spec}", "own"), body: fmt.Sprintf(named, "a")},
		"checkTenant":        {body: `{"specs":[]}`},
		"retry":              {prepare: set("", "", start("refund"), do("POST /v1/runs/{run}/cancel", "{}")), body: `{"wait":true}`},
		"approve":            {prepare: start("refund"), body: `{"wait":true}`, other: `{"arguments":{"a":1}}`},
		"deny":               {prepare: start("refund"), body: `{"wait":true}`, other: `{"why":"no"}`},
		"answer":             {prepare: start("ask"), body: `{"decline":true,"wait":true}`, other: `{"answer":{}}`},
		"claimCall":          {prepare: function, body: claim},
		"returnResult":       {prepare: set("", "", function, do("POST /v1/runs/{run}/claim", claim)), body: `{"call_id":"f","claimant":"p","outcome":"ok"}`},
		"endSeries":          {prepare: start("hello")},
		"cancel":             {prepare: start("refund")},
		"cancelThread":       {prepare: chat("1"), between: chat("2")},
		"deleteRun":          {prepare: start("hello")},
		"deleteConversation": {prepare: start("hello")},
		"setTitle":           {prepare: start("hello"), body: `{"title":"a"}`, other: `{"title":"b"}`, between: do("PUT /v1/conversations/{run}/title", `{"title":"c"}`)},
		"setFeedback":        {prepare: start("hello"), body: `{"score":1}`, other: `{"score":-1}`, between: rate},
		"deleteFeedback":     {prepare: start("hello"), between: rate},
		"replaceMemoryFile":  {body: "a", other: "b", between: remember},
		"deleteMemoryFile":   {prepare: remember, between: remember},
		"createSchedule":     {body: fmt.Sprintf(yearly, "a"), other: fmt.Sprintf(yearly, "b")},
		"replaceSchedule":    {prepare: schedule, body: fmt.Sprintf(yearly, "b"), other: fmt.Sprintf(yearly, "c"), between: do("PUT /v1/schedules/{schedule}", fmt.Sprintf(yearly, "d"))},
		"deleteSchedule":     {prepare: schedule},
		"pauseSchedule":      {prepare: schedule, between: do("POST /v1/schedules/{schedule}/resume", "")},
		"resumeSchedule":     {prepare: schedule, between: do("POST /v1/schedules/{schedule}/pause", "")},
		"runSchedule":        {prepare: schedule, body: `{"wait":true}`},
		"probe":              {prepare: set("{server}", "shop")},
		"reconnect":          {prepare: connect, body: "{}", between: connect},
		"refresh":            {prepare: connect, body: "{}", between: connect},
		"disconnect":         {prepare: connect, body: "{}", between: connect},
		"authorize":          {prepare: set("{spec}", "sales"), body: "{}", withheld: true},
		"authorized":         {prepare: consent, body: "{callback}", other: `{"proof":"a","query":"b"}`},
		"disconnectGrant": {body: "{}", prepare: set("", "", consent, do("POST /v1/specs/sales/servers/crm/authorized", "{callback}"), func(n *twoNodes) {
			n.values["{grant}"] = n.must("GET /v1/grants", "").Get("grants.0.id").Str
		})},
		"putTenant":    {prepare: set("{tenant}", "other"), body: "{}", other: `{"allow":[]}`},
		"deleteTenant": {prepare: set("{tenant}", "other", do("PUT /v1/tenants/other", "{}")), ifMatch: true},
		"putSecret":    {prepare: set("{name}", "s"), body: `{"value":"swordfish"}`, other: `{"value":"other"}`},
		"deleteSecret": {prepare: storeSecret, ifMatch: true, between: storeSecret},
		"createToken":  {body: `{"principal":"bot"}`, other: `{"principal":"other"}`, withheld: true},
		"revokeToken":  {prepare: set("{name}", "t", do("POST /v1/tenants/acme/tokens", `{"name":"t","principal":"bot"}`))},
		"putSpec":      {prepare: set("{spec}", "own"), body: fmt.Sprintf(named, "a"), other: fmt.Sprintf(named, "b")},
		"deleteSpec":   {prepare: publish, ifMatch: true, between: publish},
		"rollbackSpec": {prepare: publish, body: `{"version":"{version}"}`, ifMatch: true, between: do("PUT /v1/specs/own", fmt.Sprintf(named, "b"), "If-Match", "*")},
		"eraseData":    {query: "?principal=bob"},
	}
}

func TestIdempotency_EveryOperationOnTwoNodes(t *testing.T) {
	cases, document := repeatCases(), newSchemaChecker(t).document
	chatProtocols := []string{"createChatCompletion", "runAgUi", "sendAiSdk"} // they have their own rules, as do A2A and MCP
	for path, item := range document.Get("paths").Map() {
		if strings.HasPrefix(path, "/v1/") && path != "/v1/openapi.yaml" && !strings.Contains(item.Get("parameters").Raw, "PrincipalEncoded") {
			t.Errorf("%s lacks the parameters Principal and PrincipalEncoded", path)
		}
		for method, operation := range item.Map() {
			id := operation.Get("operationId").Str
			if method == "get" || id == "" || !strings.HasPrefix(path, "/v1/") || slices.Contains(chatProtocols, id) {
				continue
			}
			t.Run(id, func(t *testing.T) {
				t.Parallel()
				c, listed := cases[id]
				if !listed || !regexp.MustCompile("Idempotency-?Key").MatchString(operation.Get("parameters").Raw) {
					t.Fatal("the operation needs an entry in repeatCases, and the parameter IdempotencyKey")
				}
				nettest.Virtual(t, func(t testing.TB) {
					c.run(newTwoNodes(t), strings.ToUpper(method)+" "+path+c.query)
				})
			})
		}
	}
}

func (c repeatCase) run(n *twoNodes, route string) {
	if c.prepare != nil {
		c.prepare(n)
	}
	headers := []string{"Idempotency-Key", "k"}
	if c.ifMatch {
		headers = append(headers, "If-Match", "*")
	}
	first, values := n.must(route, c.body, headers...), n.values["{connection}"]
	if c.between != nil {
		c.between(n)
		n.values["{connection}"] = values
	}
	before := n.state()
	for _, node := range []int{1, 0} {
		switch again := n.send(node, "all", route, c.body, headers...); {
		case c.withheld:
			if again.status != http.StatusConflict || again.Get("error.code").Str != "already_executed" || !strings.Contains(again.Raw, first.Get("name").Str) {
				n.t.Errorf("node %d: %d %s", node, again.status, again.Raw)
			}
		case again.status != first.status, again.header.Get("ETag") != first.header.Get("ETag"), again.header.Get("Location") != first.header.Get("Location"), again.Raw != first.Raw:
			n.t.Errorf("node %d responded\n%d %s\nafter\n%d %s", node, again.status, again.Raw, first.status, first.Raw)
		}
	}
	if c.other != "" {
		if got := n.send(1, "all", route, c.other, headers...); got.status != http.StatusBadRequest || got.Get("error.code").Str != "idempotency_key_reused" {
			n.t.Errorf("with another body: %d %s", got.status, got.Raw)
		}
	}
	if after := n.state(); after != before {
		n.t.Errorf("the repeats changed\n%s\nto\n%s", before, after)
	}
	n.checkReceiptsHaveNoContent()
	for _, value := range []string{first.Get("token").Str, first.Get("proof").Str, "swordfish"} {
		var count int
		if n.check(n.db.QueryRowContext(n.t.Context(), `SELECT count(*) FROM notes WHERE instr(value, $1)`, value).Scan(&count)); value != "" && count > 0 {
			n.t.Errorf("a note has the secret %s", value)
		}
	}
}

func TestIdempotency_ConcurrentRequestsHaveOneEffect(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t)
	n.start("refund")
	var requests sync.WaitGroup
	var approved, created atomic.Int32
	for i := range 8 {
		requests.Go(func() {
			if n.send(i%2, "cho", "POST /v1/runs/{run}/approve", `{"wait":true}`, "Idempotency-Key", "k").status == http.StatusOK {
				approved.Add(1)
			}
			if n.send(i%2, "all", "POST /v1/tenants/acme/tokens", `{"principal":"bot"}`, "Idempotency-Key", "k").status == http.StatusCreated {
				created.Add(1)
			}
		})
	}
	requests.Wait()
	if tokens := n.must("GET /v1/tenants/acme/tokens", "").Get("tokens.#").Int(); approved.Load() != 8 || n.refunds.Load() != 1 || created.Load() != 1 || tokens != 1 {
		t.Errorf("%d approvals succeeded and %d refunds ran; %d requests created %d tokens", approved.Load(), n.refunds.Load(), created.Load(), tokens)
	}
}

func TestIdempotency_Rules(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t)
	want := func(status int, code, token, route, body string, headers ...string) apiResponse {
		t.Helper()
		got := n.send(1, token, route, body, headers...)
		if got.status != status || got.Get("error.code").Str != code {
			t.Errorf("%s %s as %s: got %d %s, want %d %s", route, body, token, got.status, got.Raw, status, code)
		}
		return got
	}
	key := []string{"Idempotency-Key", "k"}

	// A repeat is authorized again.
	want(201, "", "all", "PUT /v1/tenants/other", "{}", key...)
	want(403, "forbidden", "demoted", "PUT /v1/tenants/other", "{}", key...)
	n.start("refund")
	want(200, "", "all", "POST /v1/runs/{run}/approve", `{"wait":true}`, key...)
	want(403, "forbidden", "demoted", "POST /v1/runs/{run}/approve", `{"wait":true}`, key...)

	// A decision that names its call needs no key, but only its author can repeat it.
	want(200, "", "all", "POST /v1/runs/{run}/approve", `{"call_id":"c0"}`)
	want(409, "not_waiting", "all", "POST /v1/runs/{run}/approve", `{"call_id":"c0","arguments":{"a":1}}`)
	want(409, "not_waiting", "cho", "POST /v1/runs/{run}/approve", `{"call_id":"c0"}`)

	// A refusal leaves the key unused, and a key belongs to its caller and operation.
	want(409, "run_unfinished", "all", "DELETE /v1/runs/{run}", "", key...)
	want(409, "run_unfinished", "all", "DELETE /v1/conversations/{run}", "")
	want(409, "run_unfinished", "all", "POST /v1/runs/{run}/follow-up", `{"input":"a"}`, key...)
	want(200, "", "cho", "POST /v1/runs/{run}/approve", `{"wait":true,"seen":1000}`, key...)
	want(409, "run_finished", "all", "POST /v1/runs/{run}/cancel", "", key...)
	want(409, "not_retryable", "all", "POST /v1/runs/{run}/retry", "")
	started, followed := want(202, "", "all", "POST /v1/runs", `{"spec":"support","input":"a"}`, key...), ""
	for range 2 {
		id := want(202, "", "all", "POST /v1/runs/{run}/follow-up", `{"input":"a"}`, key...).Get("run_id").Str
		if id == started.Get("run_id").Str || followed != "" && id != followed {
			t.Errorf("the follow-up is %s, after %q", id, followed)
		}
		followed = id
	}
	want(200, "", "all", "DELETE /v1/runs/{run}", "", key...)
	want(404, "run_not_found", "all", "DELETE /v1/runs/{run}", "")
	if n.refunds.Load() != 2 {
		t.Errorf("%d refunds ran", n.refunds.Load())
	}

	// A repeat finds its Run after the Spec has been published again.
	n.must("PUT /v1/specs/own", `{"name":"own","model":"a"}`)
	first := n.must("POST /v1/runs", `{"spec":"own","input":"a"}`, "Idempotency-Key", "l")
	n.must("PUT /v1/specs/own", `{"name":"own","model":"b"}`, "If-Match", "*")
	if again := n.must("POST /v1/runs", `{"spec":"own","input":"a"}`, "Idempotency-Key", "l"); again.Get("run_id").Str != first.Get("run_id").Str {
		t.Errorf("the repeat got %s", again.Raw)
	}

	// A sub-agent's decision can be repeated on its own Run, before and after the root has passed it down.
	n.start("delegate")
	n.values["{run}"] = n.must("GET /v1/runs/{run}", "").Get("children.0.run_id").Str
	for range 3 {
		want(200, "", "cho", "POST /v1/runs/{run}/deny", `{}`, key...)
	}

	// A request whose process died before it stored a receipt is not executed again.
	_, err := n.db.ExecContext(t.Context(), `DELETE FROM notes WHERE name LIKE 'requests/%/%';
		UPDATE notes SET value = CAST('{"nonce":"n","at":"2020-01-01T00:00:00Z"}' AS BLOB) WHERE name LIKE 'requests/%'`)
	n.check(err)
	want(409, "outcome_unknown", "all", "PUT /v1/tenants/other", "{}", key...)
}

func TestPrincipalEncoded(t *testing.T) {
	s := newFixture(t, func(o *httpapi.Options) {
		o.Access = access.Known{"backend": {Scope: callers["ann"].Scope, Roles: []access.Role{access.Delegate}}, "bob": callers["bob"]}
	})
	for _, test := range []struct{ token, encoded, plain, want string }{
		{"backend", "%E6%9D%8E%E6%98%8E", "", "李明"}, {"backend", "a+b%25", "", "a+b%"},
		{"backend", "a", "a", "invalid_request"}, {"backend", "%E6", "", "invalid_request"}, {"backend", "%zz", "", "invalid_request"},
		{"backend", "%2A", "", "invalid_request"}, {"backend", "", "", "invalid_request"}, {"bob", "a", "", "forbidden"},
	} {
		got := s.do(test.token, "GET", "/v1/caller", nil, func(r *http.Request) {
			if r.Header.Set("Psych-Principal-Encoded", test.encoded); test.plain != "" {
				r.Header.Set("Psych-Principal", test.plain)
			}
		})
		if got.Get("scope.principal").Str+got.Get("error.code").Str != test.want {
			t.Errorf("%v: %s", test, got.Raw)
		}
	}
}
