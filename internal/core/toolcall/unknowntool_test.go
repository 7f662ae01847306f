package toolcall_test

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
)

func TestResultSaysUnknownTool(t *testing.T) {
	for text, want := range map[string]bool{
		"Unknown tool: refund":                    true,
		"Unknown tool: 'refund'":                  true,
		`unknown tool "refund"`:                   true,
		"MCP error -32602: Tool refund not found": true,
		"MCP error -32602: Tool refund disabled":  true,
		"Tool not found: refund.":                 true,
		"Error executing tool refund: not found":  false, // the Python SDK's wording for a tool's own error
		"Unknown tool: hammer":                    false,
		"Unknown tool: refund_all":                false,
		"refund: order 7 not found":               false,
		"refund failed: unknown toolchain":        false,
	} {
		if got := toolcall.ResultSaysUnknownTool(text, "refund"); got != want {
			t.Errorf("%q: got %t", text, got)
		}
	}
}
