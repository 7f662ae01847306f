package policy_test

import (
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/everything"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/spec"
)

func TestOverrides_FitServerEverything(t *testing.T) {
	t.Parallel()
	server := spec.Server{Name: "every", URL: everything.Start(t, everything.StreamableHTTP), Preload: new(true)}
	plain := harness.Agent(t, func(s *spec.Spec) { s.Name = "plain" }, server)
	server.Overrides = map[string]spec.Override{
		"get-structured-content": {Description: "Finds the weather.", Arguments: map[string]string{"location": "A city."}},
		"get-*":                  {Omit: []string{"$..humidity"}},
	}
	fitted := harness.Agent(t, nil, server)
	options := psych.Options{
		Model:     psych.UseModel(harness.ScriptFollower{}),
		Store:     harness.NewStore(t),
		MCP:       &psych.MCP{},
		Approvals: harness.NoApprovals,
	}
	c := &fittedCRM{node: startNode(t, options, map[string]spec.Version{"agent": fitted})}

	// The server sends the weather both as structured content and as text.
	const weather = `every__get-structured-content {"location":"Chicago"}`
	if got := c.play(plain, weather); !strings.Contains(got, "humidity") {
		t.Errorf("the Spec without overrides got %s", got)
	}
	if got := c.textOf(fitted, harness.Steps(weather)); strings.Contains(got, "humidity") || !strings.Contains(got, "temperature") {
		t.Errorf("the model got %s", got)
	}
	if got := c.play(fitted, `every__get-sum {"a":1,"b":2}`); strings.Contains(got, "The sum of") || !strings.Contains(got, "text_withheld") {
		t.Errorf("for a tool with plain text, the Run got %s", got)
	}

	headers := []string{"Mcp-Protocol-Version", "2025-11-25", "Mcp-Session-Id", c.connect("ann", "agent").session}
	listed := c.post("ann", "/mcp/agent", `{"jsonrpc":"2.0","id":1,"method":"tools/list"}`, headers...).body
	tool := gjson.Get(listed, `result.tools.#(name=="every__get-structured-content")`)
	const want = `["Finds the weather.","A city.",["temperature","conditions"]]`
	if got := tool.Get("[description,inputSchema.properties.location.description,outputSchema.required]").Raw; got != want {
		t.Errorf("the gateway lists %s", tool.Raw)
	}
	const call = `{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"every__get-structured-content","arguments":{"location":"Chicago"}}}`
	if got := c.post("ann", "/mcp/agent", call, headers...).body; strings.Contains(got, "humidity") || strings.Count(got, "temperature") != 2 {
		t.Errorf("the gateway's client got %s", got)
	}
}
