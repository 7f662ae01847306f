package gateway_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestCall_ResolvesABareNameThatIsUnambiguous(t *testing.T) {
	for _, ambiguous := range []bool{false, true} {
		s := newFixture(t, shopTools(), func(_ *psych.Options, definition *spec.Spec) {
			if ambiguous {
				definition.MCPServers = append(definition.MCPServers, spec.Server{Name: "crm", URL: mcptest.NewServer(t, mcptest.Tools(shopTools()...)).URL()})
			}
		})
		result, err := clients["go-sdk of 2026-07-28"](t, s.url+"/mcp/support", "token-of-ann").call("find", map[string]any{"what": "teapot"})
		if found := err == nil && result.Get("content.0.text").Str == "found by acme"; found == ambiguous {
			t.Errorf("ambiguous: %t; got %s, %v", ambiguous, result.Raw, err)
		}
	}
}
