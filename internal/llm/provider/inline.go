package provider

import "github.com/psych-systems/psych-go/model"

// Inline lets tracing omit the reasoning that a model writes in its text, as in "<think>…</think>". A trace is taken at
// the model client, where that reasoning is still a part of the text, and only the Run can tell it from an answer. A nil
// function changes nothing.
type Inline struct {
	// Messages returns a copy of a request's messages without the reasoning of earlier responses.
	Messages func([]model.Message) []model.Message
	// Answer returns the text of a response without its reasoning.
	Answer func(*model.Response) string
}

// Remove returns the messages of a request and the text of its response, without inline reasoning.
func (i Inline) Remove(messages []model.Message, response *model.Response) (_ []model.Message, text string) {
	if i.Messages != nil {
		messages = i.Messages(messages)
	}
	if i.Answer == nil {
		return messages, response.Text
	}
	return messages, i.Answer(response)
}
