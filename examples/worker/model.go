package main

import (
	"os"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
)

// chooseModel uses the Responses API with OpenAI itself. Other providers may have only Chat Completions.
func chooseModel() psych.Model {
	if os.Getenv("OPENAI_API_KEY") == "" {
		return psych.UseModel(scripted.Func(lookUpAndRepeat))
	}
	key := psych.KeyFromEnv("OPENAI_API_KEY")
	if url := os.Getenv("OPENAI_BASE_URL"); url != "" {
		return psych.Endpoint{BaseURL: url, Key: key}.OpenAI()
	}
	return psych.Endpoint{BaseURL: "https://api.openai.com/v1", Key: key}.OpenAIResponses()
}

// lookUpAndRepeat plays a model that looks up order 7, and then repeats what the shop returned.
func lookUpAndRepeat(request model.Request, turn int) (scripted.Turn, error) {
	if turn == 1 {
		return scripted.Turn{ToolCalls: []scripted.Call{{Name: "shop__find_order", Arguments: `{"order": 7}`}}}, nil
	}
	return scripted.Turn{Text: request.Messages[len(request.Messages)-1].Text}, nil
}
