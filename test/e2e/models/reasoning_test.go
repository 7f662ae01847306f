package models_test

import (
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestDialects_ShowReasoningApartFromAnswer(t *testing.T) {
	t.Parallel()
	eachDialect(t, func(t *testing.T, d dialect) {
		mock := d.start(t)
		mock.AnswerWith(lookupOnce)
		rt := newModelRuntime(t, psych.Options{Model: d.model(mock), Tools: lookupTool(func() string { return "ok" })})
		var text, reasoning string
		result, err := run(t, rt, modelAcme, "{name: agent, show_reasoning: true, tools: [lookup], model: {model: m, reasoning_effort: high}}", "Go.",
			psych.OnText(func(delta string) { text += delta }), psych.OnReasoning(func(delta string) { reasoning += delta }))
		check(t, err)
		if rejectsEffort := d.provider == mcptest.XAI; text != result.Text || (len(result.Warnings) > 0) != rejectsEffort {
			t.Errorf("streamed %q for the answer %q, with the warnings %q", text, result.Text, result.Warnings)
		}
		if readable := d.provider == mcptest.DeepSeek || d.provider == mcptest.Anthropic; readable && reasoning == "" {
			t.Error("no reasoning was streamed")
		}
		runs, err := rt.Runs().List(t.Context(), journal.Query{})
		check(t, err)
		var replayed string
		for update, err := range rt.Stream(t.Context(), runs[0].RunID) {
			check(t, err)
			replayed += update.Reasoning
		}
		if replayed != reasoning {
			t.Errorf("a later stream has the reasoning %q, want %q", replayed, reasoning)
		}
		// A program may print the Text of each event, whatever its type.
		var printed string
		for event, err := range rt.Events(t.Context(), runs[0].RunID, 0) {
			check(t, err)
			printed += event.Text
		}
		if printed != text {
			t.Errorf("the events have the text %q, want %q", printed, text)
		}
	})
}

func TestCloud_ShowsReasoningOfClaude(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"bedrock-claude", "vertex-claude"} {
		t.Run(name, func(t *testing.T) {
			c := cloudCases[name]
			claude := mcptest.NewModel(t, mcptest.Say("Done."))
			claude.Enforce(mcptest.Anthropic)
			rt := harness.Start(t, c.options(newCloudMock(t, c.vendor, claude)))
			var reasoning string
			result, err := run(t, rt, modelAcme, "{name: agent, show_reasoning: true, model: {model: claude-sonnet-5, reasoning_effort: high}}", "Go.",
				psych.OnReasoning(func(delta string) { reasoning += delta }))
			check(t, err)
			if result.Text != "Done." || reasoning == "" || len(result.Warnings) > 0 {
				t.Errorf("got the answer %q, the reasoning %q and the warnings %q", result.Text, reasoning, result.Warnings)
			}
		})
	}
}

func TestSubAgent_KeepsReasoningInItsOwnRun(t *testing.T) {
	t.Parallel()
	mock := mcptest.NewModel(t,
		mcptest.Say("<think>I delegate.</think>").And(modelCall("helper", `{"task":"Count."}`)),
		mcptest.Say("<think>One, two.</think>Three."),
		mcptest.Say("Done."))
	rt := newModelRuntime(t, psych.Options{Model: psych.OpenAI(mock.URL(), nil)})
	const agent = "{name: agent, model: m, show_reasoning: true, agents: [{name: helper, description: Helps., spec: {name: helper, model: m, show_reasoning: true}}]}"
	var reasoning string
	_, err := run(t, rt, modelAcme, agent, "Go.", psych.OnReasoning(func(delta string) { reasoning += delta }))
	check(t, err)
	result := last(last(mock.Requests()).Messages).Content
	if reasoning != "I delegate." || !strings.Contains(result, "Three.") || strings.Contains(result, "One") {
		t.Errorf("the parent has the reasoning %q and the result %q", reasoning, result)
	}
}
