package models_test

import (
	"sync/atomic"
	"testing"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestRun_KeepsTagsThatTheAuthorRequested(t *testing.T) {
	t.Parallel()
	const thought = `<think>It is late.</think>{"late":true}`
	for _, test := range []struct{ fields, response, text, output string }{
		{"instructions: Judge.", "<reasoning>It is late.</reasoning><verdict>no</verdict>", "<reasoning>It is late.</reasoning><verdict>no</verdict>", ""},
		{"instructions: Start with <think></think>.", thought, thought, ""},
		{"instructions: Start with <think></think>., output_schema: {type: object}", thought, `{"late":true}`, `{"late":true}`},
		{"output_schema: {type: object}", `<reasoning>A.</reasoning>{"late":true}`, `<reasoning>A.</reasoning>{"late":true}`, `{"late":true}`},
	} {
		agent := "{name: a, model: m, " + test.fields + "}"
		c := newWindowedChat(t, dialects[0], agent, pastWindow["413"], func(string) mcptest.ModelAnswer { return mcptest.Say(test.response) })
		if result, _ := c.say("hi"); result.Text != test.text || string(result.Output) != test.output {
			t.Errorf("%s: %+v", test.fields, result)
		}
	}
}

func runOnce(t *testing.T, options psych.Options, agent string) psych.Result {
	t.Helper()
	options.Store = harness.NewStore(t)
	version, err := spec.Parse("agent.yaml", []byte(agent))
	check(t, err)
	run, err := newModelRuntime(t, options).Start(t.Context(), modelAcme, version, "hi")
	check(t, err)
	result, _ := run.Wait(t.Context())
	return result
}

func TestEndpoint_WithoutInlineReasoningKeepsAllText(t *testing.T) {
	t.Parallel()
	const text = "<think>Private.</think>Hi."
	mock := mcptest.NewModel(t)
	mock.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if request.Model == "refusing" {
			return mcptest.Refuse("No.")
		}
		return mcptest.Say(text)
	})
	// A program's own port around the client does not hide the setting.
	verbatim := func(out *egress.Egress, logger *zap.Logger) (model.Port, error) {
		port, err := psych.Endpoint{BaseURL: mock.URL(), InlineReasoning: new(false)}.OpenAI()(out, logger)
		return struct{ model.Port }{port}, err
	}
	options := psych.Options{Model: psych.OpenAI(mock.URL(), nil), Models: map[string]psych.Model{"verbatim": verbatim}}
	for settings, want := range map[string]string{
		"{endpoint: verbatim, model: m}":                                                   text,
		"{model: refusing, fallback: [{endpoint: verbatim, model: m}]}":                    text,
		"{endpoint: verbatim, model: refusing, fallback: [{endpoint: default, model: m}]}": "Hi.",
	} {
		if result := runOnce(t, options, "{name: a, model: "+settings+"}"); result.Text != want {
			t.Errorf("%s: %+v", settings, result)
		}
	}
}

func TestRun_DiscardsCallsThatFailedSchemaEnforcement(t *testing.T) {
	t.Parallel()
	events := func(block, reason string) mcptest.ModelAnswer {
		return mcptest.ModelEvents(`data: {"type":"content_block_start","index":0,"content_block":` + block + "}\n\n" +
			`data: {"type":"message_delta","delta":{"stop_reason":"` + reason + `"}}` + "\n\n" + `data: {"type":"message_stop"}` + "\n\n")
	}
	mock := mcptest.NewModel(t,
		events(`{"type":"tool_use","id":"c","name":"lookup","input":{}}`, "schema_enforcement_failed"),
		events(`{"type":"text","text":"Hi."}`, "end_turn"))
	var calls atomic.Int64
	tools := lookupTool(func() string {
		calls.Add(1)
		return "found"
	})
	result := runOnce(t, psych.Options{Model: psych.Anthropic(mock.AnthropicURL(), nil), Tools: tools}, "{name: a, model: m, tools: [lookup]}")
	if result.Text != "Hi." || calls.Load() != 0 {
		t.Errorf("after %d calls: %+v", calls.Load(), result)
	}
}
