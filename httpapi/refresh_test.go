package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestRefresh_NeedsOwnerOrOperatorAndIsLimited(t *testing.T) {
	s := newFixture(t, func(o *httpapi.Options) { o.Rate, o.Burst = 1<<20, 1<<20 })
	s.do("ann", "GET", "/v1/specs/support/tools", nil)
	path := "/v1/connections/" + s.do("ann", "GET", "/v1/connections", nil).Get("connections.0.id").Str + "/refresh"
	s.server.SetTools(mcptest.Tool{Name: "only"})
	for who, want := range map[string]int{"ann": 200, "root": 200, "cho": 403, "bob": 404, "eve": 404} {
		if got := s.do(who, "POST", path, object{}); got.status != want || want == 200 && got.Get("tools").Int() != 1 {
			t.Errorf("%s: %d %s", who, got.status, got.Raw)
		}
	}
	if got := s.do("ann", "GET", "/v1/specs/support/tools", nil).Get("tools.#.name").Raw; got != `["shop__only"]` {
		t.Errorf("after the refresh: %s", got)
	}
	const probe = "/v1/specs/support/servers/shop/probe"
	for path, body := range map[string]any{path: object{}, probe: nil} {
		got := s.do("ann", "POST", path, body)
		for tries := 0; got.status == http.StatusOK && tries < 500; tries++ {
			got = s.do("ann", "POST", path, body)
		}
		if got.status != http.StatusTooManyRequests || got.header.Get("Retry-After") == "" {
			t.Errorf("%s: %d %s", path, got.status, got.Raw)
		}
	}
	if got := s.do("eve", "POST", probe, nil); !got.Get("ok").Bool() {
		t.Errorf("another tenant: %d %s", got.status, got.Raw)
	}
}

func TestTools_ShowPinDiffsOnlyToOperators(t *testing.T) {
	s := newFixture(t)
	pins, err := psych.ParsePins("pins.yaml", fmt.Appendf(nil,
		`servers: [{server: %q, tools: [{name: find, description: [Reviewed.], definition: '{"inputSchema":{}}'}]}]`, s.server.URL()))
	if err != nil {
		t.Fatal(err)
	}
	s.runtime.SetPins(pins)
	for _, who := range []string{"ann", "cho", "root"} {
		got := s.do(who, "GET", "/v1/specs/support/tools", nil)
		if find := got.Get(`tools.#(tool=="find")`); find.Get("excluded_by").Str != "pins" || !strings.Contains(find.Get("why").Str, "description") {
			t.Errorf("%s: %s", who, got.Raw)
		}
		if diff := got.Get(`pin_changes.#(kind=="changed").diff`).Str; strings.Contains(diff, `-  - "Reviewed."`) != callers[who].Is(access.Operator) {
			t.Errorf("%s: %s", who, got.Raw)
		}
	}
}
