package tenants_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// roles authenticates a token as a user of acme who has the role of that name.
type roles struct{}

func (roles) Authenticate(_ context.Context, token string) (access.Caller, error) {
	return access.Caller{Scope: acme, Roles: []access.Role{access.Role(token)}}, nil
}

func TestUsageRoute_FiltersGroupsAndAuthorizes(t *testing.T) {
	t.Parallel()
	runtime := newRuntime(t, respond, psych.Options{Store: harness.NewStore(t)})
	budgetWait(t, start(t, runtime, acme, plain), "")
	budgetWait(t, start(t, runtime, acme, "model: {model: cheap}"), "")
	budgetWait(t, start(t, runtime, budgetGlobex, plain), "")
	api := httpapi.New(httpapi.Options{Runtime: runtime, Access: roles{}})
	for _, test := range []struct {
		role, query  string
		status, rows int
		cost         float64
	}{
		{"operator", "", 200, 3, 0.201},
		{"operator", "group_by=tenant&since=2001-01-01T00:00:00+01:00", 200, 2, 0.201},
		{"operator", "tenant=globex", 200, 1, 0.1},
		{"admin", "", 200, 2, 0.101},
		{"approver", "model=cheap", 200, 1, 0.001},
		{"admin", "until=2001-01-01", 200, 0, 0},
		{"admin", "tenant=globex", 403, 0, 0},
		{"user", "", 403, 0, 0},
		{"admin", "group_by=principal", 400, 0, 0},
		{"admin", "since=yesterday", 400, 0, 0},
		{"admin", "since=2001-01-02&until=2001-01-01", 400, 0, 0},
		{"admin", "spec=%00", 400, 0, 0},
	} {
		request, response := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/usage?"+test.query, nil), httptest.NewRecorder()
		request.Header.Set("Authorization", "Bearer "+test.role)
		api.ServeHTTP(response, request)
		var body struct {
			Usage []journal.UsageTotal `json:"usage"`
			Total journal.UsageTotal   `json:"total"`
		}
		check(t, json.Unmarshal(response.Body.Bytes(), &body))
		if response.Code != test.status || len(body.Usage) != test.rows || body.Total.Cost != test.cost {
			t.Errorf("%+v: got %d %s", test, response.Code, response.Body)
		}
	}
}

func TestConfig_NamesInvalidFields(t *testing.T) {
	t.Parallel()
	tenant := func(fields string) string { return "tenants: {acme: {" + fields + "}}" }
	const hook = "webhooks: {w: {url: 'https://example.com/', "
	total := func(fields string) string { return "rules: [{name: r, then: ask, total: {" + fields + "}}]" }
	for text, want := range map[string]string{
		total("per: user, period: day"):                                            "total needs max",
		total("max: -1, per: user, period: day"):                                   "total.max must be from 0",
		total("max: 1, period: day"):                                               "total needs per: user or tenant",
		total("max: 1, per: user, period: week"):                                   "total.period must be day or month",
		total("of: tool.name, max: 1, per: user, period: day"):                     "total.of must be a number",
		"rules: [{name: r, then: allow, total: {max: 1, per: user, period: day}}]": "then must be ask or deny",
		tenant("budget: {per_user: {daily: {max_cost: -1}}}"):                      "per_user.daily.max_cost",
		"models: {a: {send_user: true}}":                                           "models.a.send_user requires secrets.identity_key",
		"telemetry: {identify: true}":                                              "telemetry.identify requires secrets.identity_key",
		"model: {prices: {m: {input: 1}}}":                                         "needs both input and output",
		"model: {prices: {m: {input: 1, output: -1}}}":                             "must be from 0",
		"model: {prices: {'*m': {input: 1, output: 1}}}":                           "a prefix followed by",
		tenant("budget: {daily: {max_cost: -1}}"):                                  "budget.daily.max_cost",
		tenant("budget: {monthly: {max_tokens: null}}"):                            "must not be null",
		tenant("webhooks: {w: {url: /hook, credential: c}}"):                       "webhooks.w.url",
		tenant(hook + "credential: whsec_confidential}}"):                          "not its value",
		tenant(hook + "credential: c, events: [run.started]}}"):                    "webhooks.w.events",
	} {
		_, err := config.Parse("runtime.yaml", []byte(text))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "confidential") {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
