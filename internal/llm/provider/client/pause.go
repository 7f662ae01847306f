package client

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/model"
)

// maxPauses limits how often one response is continued.
const maxPauses = 8

// PartPaused is the name of a state part that is sent back only to continue a paused response, such as the
// call of a tool that the provider runs itself.
const PartPaused = "paused"

func isPausedPart(part model.Part) bool {
	return part.Type == model.PartState && part.Name == PartPaused
}

// generate returns a whole response. If the endpoint pauses it, generate sends the content back and joins the
// continuations.
func (s *session) generate(ctx context.Context, onText func(string)) (model.Response, error) {
	var whole model.Response
	if reset := s.request.OnReset; reset != nil && onText != nil {
		s.request.OnReset = func() {
			if reset(); whole.Text != "" {
				onText(whole.Text) // only the continuation is repeated
			}
		}
	}
	for pauses := 0; ; pauses++ {
		response, paused, err := s.respond(ctx, onText)
		if err != nil {
			return model.Response{}, err
		}
		message := model.Message{Role: model.RoleAssistant, Text: response.Text, Parts: response.Parts}
		if pauses == 0 && !paused {
			return response, nil
		}
		if response.Parts == nil && response.Text != "" {
			response.Parts = []model.Part{{Type: model.PartText, Text: response.Text}}
		}
		response.Text, response.Parts = whole.Text+response.Text, slices.DeleteFunc(slices.Concat(whole.Parts, response.Parts), isPausedPart)
		whole = response
		if paused && len(whole.ToolCalls) > 0 { // the results of the calls continue the turn
			whole.Cut, paused = "", false
		}
		if !paused || pauses == maxPauses {
			return whole, nil
		}
		s.extra = s.extra.Add(response.Usage)
		s.request.Messages = append(slices.Clip(s.request.Messages), message)
	}
}
