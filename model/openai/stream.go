package openai

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/endpoint"
)

// chunk is one event of the stream, or the whole answer of an endpoint that
// does not stream. Every member may be absent or null. Add new members to scanChunk too.
type chunk struct {
	Error   json.RawMessage `json:"error"`
	Choices choices         `json:"choices"`
	Usage   json.RawMessage `json:"usage"`
	// Object is "error" if the chunk itself is an error document (vLLM, Mistral).
	Object loose `json:"object"`
	Groq   struct {
		Usage json.RawMessage `json:"usage"`
		Error json.RawMessage `json:"error"`
	} `json:"x_groq"`
}

type choice struct {
	Delta        delta  `json:"delta"`
	Message      *delta `json:"message"`
	FinishReason loose  `json:"finish_reason"`
	// NativeReason is the upstream reason, which OpenRouter may have translated to "stop".
	NativeReason loose           `json:"native_finish_reason"`
	Error        json.RawMessage `json:"error"`
	Usage        json.RawMessage `json:"usage"`
}

// choices is the first of a list, because one answer was asked for; nil for none.
// What an endpoint sends besides takes no room.
type choices struct{ first *choice }

// UnmarshalJSON fails where there is no list and where its first is no choice.
func (c *choices) UnmarshalJSON(data []byte) error {
	if string(data) == "null" {
		return nil
	}
	list := json.NewDecoder(bytes.NewReader(data))
	if opened, err := list.Token(); err != nil || opened != json.Delim('[') {
		return errors.New("choices is not an array")
	}
	if !list.More() {
		return nil
	}
	c.first = &choice{}
	return list.Decode(c.first)
}

type delta struct {
	Content   content     `json:"content"`
	Refusal   loose       `json:"refusal"`
	ToolCalls []callDelta `json:"tool_calls"`

	ReasoningContent *loose          `json:"reasoning_content"`
	Reasoning        loose           `json:"reasoning"`
	Details          json.RawMessage `json:"reasoning_details"`
	Extra            json.RawMessage `json:"extra_content"`
}

// loose is a text, or the JSON text of whatever stands in its place; null is "".
type loose string

// UnmarshalJSON never fails on JSON.
func (l *loose) UnmarshalJSON(data []byte) error {
	var text string
	if json.Unmarshal(data, &text) != nil {
		text = string(data)
	}
	*l = loose(text)
	return nil
}

// content is a string or a list of parts. Mistral's lists include reasoning.
type content struct{ text, thinking string }

// UnmarshalJSON ignores values of any other form.
func (c *content) UnmarshalJSON(data []byte) error {
	if json.Unmarshal(data, &c.text) == nil {
		return nil
	}
	var parts []struct {
		Type     loose `json:"type"`
		Text     loose `json:"text"`
		Thinking []struct {
			Text loose `json:"text"`
		} `json:"thinking"`
	}
	_ = json.Unmarshal(data, &parts) // members of another type stay empty
	var text, thinking strings.Builder
	for _, part := range parts {
		if part.Type != "thinking" && part.Type != "reasoning" {
			text.WriteString(string(part.Text))
		}
		for _, thought := range part.Thinking {
			thinking.WriteString(string(thought.Text))
		}
	}
	c.text, c.thinking = text.String(), thinking.String()
	return nil
}

// assembly decodes one chat completion. Its zero value is ready for use.
type assembly struct {
	client.Ending
	client.Meter
	text      strings.Builder
	calls     calls
	reasoning reasoning
	usage     model.Usage
}

// Take implements [endpoint.Answer].
func (a *assembly) Take(data []byte, show func(string)) (over bool, failed *endpoint.Fault) {
	if d, ok := scanChunk(data); ok {
		a.addDelta(&d, show)
		return false, nil
	}
	return a.decode(data, show)
}

// decode handles any event. The fast path in Take must agree with it.
func (a *assembly) decode(data []byte, show func(string)) (over bool, failed *endpoint.Fault) {
	data = bytes.TrimSpace(data)
	switch string(data) {
	case "": // keep-alive
		return false, nil
	case "[DONE]":
		a.Done = a.Done || a.looksComplete()
		return true, nil
	}
	return false, a.add(data, show)
}

// looksComplete reports whether a response that ended without a finish reason is usable.
func (a *assembly) looksComplete() bool {
	if len(a.calls.begun) == 0 {
		return a.text.Len() > 0
	}
	return !slices.ContainsFunc(a.calls.begun, func(c *call) bool {
		// Without usage, empty arguments may be arguments that never arrived.
		return !c.isWhole() && (c.arguments.Len() > 0 || a.usage.Output == nil)
	})
}

// add decodes one chunk and delivers its text.
func (a *assembly) add(data []byte, show func(string)) *endpoint.Fault {
	var next chunk
	if err := json.Unmarshal(data, &next); err != nil {
		var list []struct {
			Error json.RawMessage `json:"error"`
		}
		if json.Unmarshal(data, &list) == nil && len(list) > 0 && present(list[0].Error) {
			return client.StreamError(data)
		}
		return client.Unreadable()
	}
	if present(next.Error) || next.Object == "error" {
		return client.StreamError(data)
	}
	first := next.Choices.first
	if first == nil {
		first = &choice{}
	}
	for _, document := range []json.RawMessage{first.Error, next.Groq.Error} {
		if present(document) {
			return client.StreamError(document)
		}
	}
	for _, raw := range []json.RawMessage{first.Usage, next.Groq.Usage, next.Usage} {
		if usage, ok := usageOf(raw); ok {
			a.usage = usage
		}
	}
	a.addDelta(&first.Delta, show)
	if first.Message != nil {
		a.addDelta(first.Message, show)
	}
	if next.Object == "chat.completion" && first.Message != nil {
		a.Done = a.Done || a.looksComplete()
	}
	if first.FinishReason != "" {
		if failed := a.End(string(first.NativeReason)); failed != nil {
			return failed
		}
	}
	return a.End(string(first.FinishReason))
}

func (a *assembly) addDelta(d *delta, show func(string)) {
	for _, text := range []string{d.Content.text, string(d.Refusal)} {
		a.Grow(len(text))
		a.text.WriteString(text)
		show(text)
	}
	for _, piece := range d.ToolCalls {
		a.calls.add(piece, &a.Meter)
	}
	a.reasoning.add(d, &a.Meter)
}

func present(raw json.RawMessage) bool { return len(raw) > 0 && string(raw) != "null" }

// Response implements [client.Decoder].
func (a *assembly) Response() model.Response {
	response := model.Response{Text: a.text.String(), Usage: a.usage, Cut: a.Cut, Parts: a.reasoning.parts()}
	if response.Text != "" {
		response.Parts = append(response.Parts, model.Part{Type: model.PartText, Text: response.Text})
	}
	for _, c := range a.calls.begun {
		response.ToolCalls = append(response.ToolCalls, model.ToolCall{ID: c.id, Name: c.name, Arguments: c.arguments.String()})
		part := model.Part{Type: model.PartToolCall}
		if c.extra != nil {
			part.Name, part.State = fieldExtra, c.extra
		}
		response.Parts = append(response.Parts, part)
	}
	return response
}
