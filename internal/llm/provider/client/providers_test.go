package client_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
)

func TestGenerate_EveryProviderAcceptsHistoryFromAnother(t *testing.T) {
	for _, rules := range []mcptest.Provider{
		mcptest.OpenAI, mcptest.OpenAIResponses, mcptest.Azure, mcptest.Anthropic, mcptest.Gemini, mcptest.DeepSeek,
		mcptest.OpenRouter, mcptest.Mistral, mcptest.XAI, mcptest.VLLM,
	} {
		t.Run(fmt.Sprint(rules), func(t *testing.T) {
			mock := mcptest.NewModel(t)
			mock.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say("ok") })
			mock.Enforce(rules)
			options := openai.Options{BaseURL: mock.URL(), Client: &http.Client{}}
			var port model.Port
			port, err := openai.New(options)
			if rules == mcptest.Anthropic {
				port, err = anthropic.New(options)
			}
			if err != nil {
				t.Fatal(err)
			}
			request := conversation(image("one"), model.Part{Type: model.PartFile, Data: []byte("%PDF-1.7")})
			request.Messages = request.Messages[:3]
			request.Temperature, request.TopP, request.MaxOutputTokens, request.ReasoningEffort = new(0.2), new(0.5), 9000, "low"
			request.Tools = []model.Tool{{Name: "f", InputSchema: json.RawMessage(`{"properties":{"pair":{"type":"array","items":[{},{}]}}}`)}}
			for turn := range 4 {
				request.System = fmt.Sprint("version ", turn/2)
				response, err := port.Generate(t.Context(), request, nil)
				if err != nil || response.Text != "ok" || response.OmittedTools != nil {
					t.Fatalf("turn %d: %+v, %v", turn, response, err)
				}
				follow(&request, response)
			}
		})
	}
}
