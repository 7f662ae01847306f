package interop_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// Two Specs that differ only in legacy_protocol do not share a connection.
func TestLegacyProtocol_SelectsOlderRevision(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Dual("2025-11-25"), mcptest.Tools(harness.Tool("find", nil)))
	agent := newScriptedAgent(t, spec.Server{URL: server.URL()}, nil, psych.MCP{})
	for _, want := range []string{"2026-07-28", "2025-11-25", "2026-07-28"} {
		agent.version = harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), LegacyProtocol: want == "2025-11-25"})
		agent.expect(t, `s__find {}`, journal.OutcomeOK, "ok")
		calls := server.Requests(mcptest.CallOf("find"))
		if got := calls[len(calls)-1].Header.Values("Mcp-Protocol-Version"); len(got) != 1 || got[0] != want {
			t.Errorf("the call used %s, want %s", got, want)
		}
	}
}

func TestElicitation_AcceptsOptionalField(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("ask", func(call mcptest.Call) mcptest.Result {
		if call.InputResponses != nil {
			return mcptest.Text(string(call.InputResponses))
		}
		return mcptest.Wants(`{"q":{"method":"elicitation/create","params":{"message":"?","requestedSchema":{"type":"object",
			"properties":{"note":{"anyOf":[{"type":"string"},{"type":"null"}],"default":null}}}}}}`, "")
	})))
	newScriptedAgent(t, spec.Server{URL: server.URL()}, nil, psych.MCP{}).expect(t, `s__ask {}`, journal.OutcomeOK, `"note":"late"`, `{"note":"late"}`)
}
