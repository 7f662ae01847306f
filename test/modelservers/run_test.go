//go:build linux && !race

package modelservers_test

import (
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// offeredName is the MCP tool's name as the model sees it.
	offeredName = "orders__track"
	codeLength  = 8
)

func TestLlamaCpp_CompletesRuns(t *testing.T) {
	isolated(t, "llama-server", func(program string) {
		startLlamaCpp(t, program)
		runOnEveryAPI(t)
	})
}

func TestOllama_CompletesRuns(t *testing.T) {
	isolated(t, "ollama", func(program string) {
		startOllama(t, program)
		runOnEveryAPI(t)
		t.Run("a long description", checkRenderedDescription)
	})
}

// checkRenderedDescription passes a Run's request to Ollama, and checks that the prompt has a tool's whole description, once.
func checkRenderedDescription(t *testing.T) {
	const start = "Tracks an order."
	description := start + strings.Repeat(" It may be slow.", 80) + " Never guess a code."
	orders := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "track", Description: description, InputSchema: `{"type":"object"}`}))
	agent := harness.Agent(t, func(s *spec.Spec) {
		s.Model = spec.Model{Model: modelName, ExtraBody: `{"_debug_render_only":true}`}
	}, harness.ServerSpec(orders))
	recorder := mcptest.NewModel(t, mcptest.Say("Done."))
	options := psych.Options{Model: psych.Endpoint{BaseURL: recorder.URL()}.OpenAI(), MCP: &psych.MCP{}}
	harness.RunAgent(t, harness.Start(t, options), agent)

	// Ollama returns the prompt only in a response that is not streamed.
	body := strings.Replace(string(recorder.Requests()[0].Body), `"stream":true`, `"stream":false`, 1)
	response, err := http.Post("http://"+address+"/v1/chat/completions", "application/json", strings.NewReader(body))
	check(t, err)
	defer response.Body.Close()
	rendered, err := io.ReadAll(response.Body)
	check(t, err)
	prompt := gjson.GetBytes(rendered, "_debug_info.rendered_template").Str
	if !strings.Contains(prompt, description) || strings.Count(prompt, start) != 1 {
		t.Errorf("want the whole description once, got %s", rendered)
	}
}

func runOnEveryAPI(t *testing.T) {
	compatible := psych.Endpoint{BaseURL: "http://" + address + "/v1"}
	t.Run("openai", func(t *testing.T) { runWithToolCall(t, compatible.OpenAI()) })
	t.Run("openai-responses", func(t *testing.T) { runWithToolCall(t, compatible.OpenAIResponses()) })
	t.Run("anthropic", func(t *testing.T) { runWithToolCall(t, psych.Anthropic("http://"+address, nil)) })
}

// runWithToolCall checks that the model's arguments reach an MCP server and that the server's random result
// reaches the model.
func runWithToolCall(t *testing.T, model psych.Model) {
	code := rand.Text()[:codeLength]
	orders := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{
		Name: "track", Description: "Returns an order's tracking code.", Annotations: `{"readOnlyHint":true}`,
		InputSchema: `{"type":"object","properties":{"order":{"type":"integer"}},"required":["order"]}`,
		Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
			if order := gjson.GetBytes(call.Arguments, "order"); order.Raw != "1043" {
				t.Errorf("arguments = %s", call.Arguments)
			}
			return mcptest.Text(code)
		},
	}))
	server := harness.ServerSpec(orders)
	server.Name = "orders"
	agent := harness.Agent(t, func(s *spec.Spec) {
		s.Instructions = "Track the user's order."
		s.Model = spec.Model{Model: modelName, MaxOutputTokens: 200}
		s.Limits.Deadline = time.Minute
	}, server)

	got := harness.RunAgent(t, harness.Start(t, psych.Options{Model: model, MCP: &psych.MCP{}}), agent)
	if got.End.State != "completed" || len(got.Started) != 1 || len(got.Answers) != 2 {
		t.Fatalf("want a completed Run with one call and two responses, got %+v", got)
	}
	if text := strings.TrimSpace(got.Answers[1].Text); text != "Result: "+code {
		t.Errorf("the final response is %q, want the code %s", text, code)
	}
	for i, response := range got.Answers {
		if usage := response.Usage; response.UsageEstimated || usage.Input == nil || usage.Output == nil || *usage.Output == 0 {
			t.Errorf("response %d has no token counts from the server", i+1)
		}
	}
}
