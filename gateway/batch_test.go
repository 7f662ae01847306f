package gateway_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// Each call in a batch counts against the tenant's rate limit.
func TestBatch_CountsEachCallAgainstRateLimit(t *testing.T) {
	s := newFixture(t, shopTools())
	specs := func() map[string]spec.Version { return map[string]spec.Version{"support": s.version} }
	limited := httptest.NewServer(gateway.New(gateway.Options{
		Runtime: s.runtime, Specs: specs, Door: httpapi.New(httpapi.Options{Runtime: s.runtime, Access: callers, Specs: specs, Rate: 1, Burst: 5}),
	}))
	defer limited.Close()
	calls := make([]string, 60)
	for i := range calls {
		calls[i] = fmt.Sprintf(`{"jsonrpc":"2.0","id":%d,"method":"tools/call","params":{"name":"shop__find","arguments":{"what":"teapot"}}}`, i)
	}
	_, body := s.post(limited.URL+"/mcp/support", "["+strings.Join(calls, ",")+"]", map[string]string{
		"Authorization": "Bearer token-of-ann", "Mcp-Protocol-Version": "2025-03-26",
	})
	answers := gjson.Parse(body).Array()
	refused := gjson.Get(body, `#(error.message%"*rate limit is exceeded*")#`).Array()
	if made := len(s.server.Requests(mcptest.CallOf("find"))); len(answers) != len(calls) || made < 5 || made > 30 || made+len(refused) != len(calls) {
		t.Errorf("of %d calls %d were made, %d rejected and %d responses: %.300s", len(calls), made, len(refused), len(answers), body)
	}
}

// An older server's schema may be invalid in the newest revision. A Run can call such a tool, so a client must
// be able to as well.
func TestCall_AcceptsSchemaInvalidInNewestRevision(t *testing.T) {
	old := mcptest.NewServer(t, mcptest.Legacy(mcptest.Version20251125), mcptest.Tools(mcptest.Tool{
		Name: "add", Annotations: `{"readOnlyHint":true}`,
		InputSchema: `{"type":"object","properties":{"what":{"type":"number","x-mcp-header":"What"}}}`,
	}))
	s := newFixture(t, nil, func(_ *psych.Options, definition *spec.Spec) { definition.MCPServers[0].URL = old.URL() })
	for _, revision := range []string{"2025-11-25", "2026-07-28"} {
		visitor := goSDK(revision)(t, s.url+"/mcp/support", "token-of-ann")
		if result, err := visitor.call("shop__add", map[string]any{"what": 1.5}); err != nil || result.Get("content.0.text").String() != "ok" {
			t.Errorf("%s: %s, %v", revision, result.Raw, err)
		}
	}
}
