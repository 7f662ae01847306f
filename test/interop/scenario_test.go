package interop_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Each peer starts once, and its scenarios run sequentially.
func TestScenarios_PassWithEveryPeer(t *testing.T) {
	for name, p := range peers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			at := p.start(t)
			for _, scenario := range []struct {
				name    string
				applies bool
				run     func(*testing.T, *fixture)
			}{
				{"connect", true, testConnect},
				{"call", true, testCalls},
				{"too large", true, testOversizedResponse},
				{"tokens", true, testTenantTokens},
				{"shared session", p.sessionState, testSharedSession},
				{"own session", p.sessionState, testRunSession},
				{"change", p.notifies, testToolChange},
				{"broken stream", true, testBrokenStream},
				{"forgotten session", p.closesStream, testDroppedSession},
				{"restart", true, testRestart},
			} {
				if !scenario.applies {
					continue
				}
				t.Run(scenario.name, func(t *testing.T) { scenario.run(t, newFixture(t, p, at)) })
			}
		})
	}
}

func testConnect(t *testing.T, h *fixture) {
	report, err := h.Probe(t.Context(), acme, psych.ProbeTarget{URL: h.url(), Transport: h.peer.transport})
	if err != nil {
		t.Fatal(err)
	}
	if report.ProtocolVersion != h.peer.revision {
		t.Errorf("%s was negotiated, not %s", report.ProtocolVersion, h.peer.revision)
	}
	var names []string
	for _, tool := range report.Tools {
		names = append(names, tool.GetName())
	}
	slices.Sort(names)
	if listed := strings.Join(names, " "); listed != h.peer.tools {
		t.Errorf("it lists %s", listed)
	}
	if h.peer.customTools && report.Instructions != "Use it well." || report.Instructions == "" {
		t.Errorf("its instructions are %q", report.Instructions)
	}
}

func testCalls(t *testing.T, h *fixture) {
	c := h.start(acme, h.agent(nil))
	if got, want := len(c.offered), len(strings.Fields(h.peer.tools)); got != want {
		t.Errorf("the model is offered %d tools, not %d", got, want)
	}
	arguments, result := h.peer.echo("größe \u2028 \"quoted\"")
	if got := c.mustCall("echo", arguments); got != result {
		t.Errorf("echo returned %q", got)
	}
	var many []model.ToolCall
	var results []string
	for i := range 8 {
		arguments, result := h.peer.echo(fmt.Sprint("text ", i))
		many, results = append(many, call("echo", arguments)), append(results, result)
	}
	c.request(many...)
	for i, outcome := range c.outcomes() {
		if outcome.Outcome != journal.OutcomeOK || outcome.Result != results[i] {
			t.Errorf("of eight parallel calls, one ended %s, %q", outcome.Outcome, outcome.Result)
		}
	}
	c.request(call("nothing", `{}`), call("echo", `{"no":"text"}`))
	for _, outcome := range c.outcomes() {
		if outcome.Outcome != journal.OutcomeRefused {
			t.Errorf("a call that cannot be made ended %+v", outcome)
		}
	}
	if h.peer.customTools {
		ownCalls(t, h, c)
	} else {
		referenceCalls(t, c)
	}
	c.finish()
}

// referenceCalls calls the tools that only the reference server has. Content that a model cannot read is
// summarized in one line.
func referenceCalls(t *testing.T, c *conversation) {
	for _, one := range []struct{ tool, arguments, want string }{
		{"get-sum", `{"a":2,"b":3}`, "The sum of 2 and 3 is 5."},
		{"get-structured-content", `{"location":"Chicago"}`, `"conditions"`},
		{"get-tiny-image", `{}`, "image/png"},
		{"get-resource-links", `{"count":2}`, "demo://resource/"},
		{"get-resource-reference", `{"resourceType":"Text","resourceId":1}`, "demo://resource/"},
		{"get-annotated-message", `{"messageType":"error","includeImage":true}`, "Error"},
		{"trigger-long-running-operation", `{"duration":0.05,"steps":2}`, "completed"},
	} {
		if got := c.mustCall(one.tool, one.arguments); !strings.Contains(got, one.want) || strings.Contains(got, "iVBORw0KGgo") {
			t.Errorf("%s returned %.500q", one.tool, got)
		}
	}
}

// An oversized response fails only its own call.
func testOversizedResponse(t *testing.T, h *fixture) {
	c := h.start(acme, h.agent(nil))
	const allowed = 64 << 10
	if err := h.SetMaxResponseBytes(allowed); err != nil {
		t.Fatal(err)
	}
	small, result := h.peer.echo("small")
	large, _ := h.peer.echo(strings.Repeat("large ", allowed/5))
	c.mustCall("echo", small)
	want := failure.KindOutcomeUnknown
	if c.isReadOnly("echo") {
		want = failure.KindMcpResponseTooLarge
	}
	for range 2 {
		c.request(call("echo", small), call("echo", large), call("echo", small))
		for i, outcome := range c.outcomes() {
			switch {
			case i == 1 && (outcome.Error == nil || outcome.Error.Kind != want):
				t.Errorf("the call with the large response ended %s: %.200s", outcome.Outcome, outcome.Result)
			case i != 1 && outcome.Result != result:
				t.Errorf("a call beside it ended %s: %.200s", outcome.Outcome, outcome.Result)
			}
		}
	}
	// A connection reports its state with a delay, which can be longer than this whole scenario.
	harness.WaitUntil(t, "the connection to be ready", func() bool { return h.connection().State == "ready" })
	c.finish()
}

// ownCalls calls this project's test tools.
func ownCalls(t *testing.T, h *fixture, c *conversation) {
	if got := c.mustCall("add", `{"a":2,"b":3}`); strings.Join(strings.Fields(got), "") != `{"sum":5}` { // Python indents it
		t.Errorf("add returned %q", got)
	}
	failed := c.call("fail", `{}`)
	if failed.Outcome != journal.OutcomeError || failed.Error.Kind != failure.KindMcpToolError || !strings.Contains(failed.Result, "it broke") {
		t.Errorf("a tool that fails ended %s, %+v, %q", failed.Outcome, failed.Error, failed.Result)
	}
	before := h.server.Ran("gone")
	h.server.Order("remove gone")
	unknown := c.call("gone", `{}`)
	if unknown.Outcome != journal.OutcomeError || unknown.Error.Kind != h.peer.unknown || !strings.Contains(unknown.Result, "gone") {
		t.Errorf("a removed tool ended %s, %+v, %q", unknown.Outcome, unknown.Error, unknown.Result)
	}
	if h.server.Ran("gone") != before {
		t.Error("the removed tool ran")
	}
	h.server.Order("add gone")
}
