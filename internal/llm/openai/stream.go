package openai

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

// chunk is one stream event, or a complete non-streaming response. Any field may be absent or null. Add new
// fields to scanChunk too.
type chunk struct {
	Error   json.RawMessage `json:"error"`
	Choices choices         `json:"choices"`
	Usage   json.RawMessage `json:"usage"`
	// Citations lists the sources of Perplexity's responses.
	Citations presence `json:"citations"`
	// Object is "error" if the chunk itself is an error document (vLLM, Mistral).
	Object lenientString `json:"object"`
	Groq   struct {
		Usage json.RawMessage `json:"usage"`
		Error json.RawMessage `json:"error"`
	} `json:"x_groq"`
}

type choice struct {
	Delta        delta         `json:"delta"`
	Message      *delta        `json:"message"`
	FinishReason lenientString `json:"finish_reason"`
	// NativeReason is the finish reason of the provider behind OpenRouter. It may indicate a failure even if
	// FinishReason is "stop".
	NativeReason lenientString   `json:"native_finish_reason"`
	Error        json.RawMessage `json:"error"`
	Usage        json.RawMessage `json:"usage"`
}

// choices holds the first element of the list "choices", or nil. A request asks for only one choice, so any others are not
// decoded, which saves memory.
type choices struct{ first *choice }

// UnmarshalJSON fails unless data is null or an array whose first element, if any, is a choice.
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
	Content   content       `json:"content"`
	Refusal   lenientString `json:"refusal"`
	ToolCalls []callDelta   `json:"tool_calls"`

	ReasoningContent *lenientString  `json:"reasoning_content"`
	Reasoning        lenientString   `json:"reasoning"`
	Details          json.RawMessage `json:"reasoning_details"`
	Blocks           json.RawMessage `json:"thinking_blocks"`
	Items            json.RawMessage `json:"reasoning_items"`
	Extra            json.RawMessage `json:"extra_content"`

	Citations annotations `json:"annotations"`
	Images    presence    `json:"images"`
	Audio     presence    `json:"audio"`
}

// presence is a field whose content is discarded. It is set if the field is a list or an object with any element.
type presence bool

// UnmarshalJSON accepts any JSON value.
func (p *presence) UnmarshalJSON(data []byte) error {
	p.note(data)
	return nil
}

func (p *presence) note(value []byte) {
	value = bytes.TrimSpace(value)
	isContainer := len(value) > 1 && (value[0] == '[' || value[0] == '{')
	if isContainer && len(bytes.TrimSpace(value[1:len(value)-1])) > 0 {
		*p = true
	}
}

// annotations is a list of annotations, which are discarded. It is set if any of them is a citation.
type annotations bool

// UnmarshalJSON accepts any JSON value.
func (a *annotations) UnmarshalJSON(data []byte) error {
	a.note(data)
	return nil
}

func (a *annotations) note(list []byte) {
	if hasCitation(gjson.ParseBytes(list)) {
		*a = true
	}
}

// hasCitation reports whether an annotation, or any in a list, has a type such as url_citation. Other annotations are no
// loss to the user. For example, OpenRouter returns the text of an attached PDF in one of the type "file".
func hasCitation(value gjson.Result) bool {
	return slices.ContainsFunc(value.Array(), func(annotation gjson.Result) bool {
		return strings.HasSuffix(annotation.Get("type").Str, "citation")
	})
}

// lenientString is a string field that some servers fill with another type, such as a number for an ID or an object for a
// call's arguments. It decodes a string as usual, null as "", and any other value as its JSON text.
type lenientString string

// UnmarshalJSON accepts any JSON value.
func (l *lenientString) UnmarshalJSON(data []byte) error {
	var text string
	if json.Unmarshal(data, &text) != nil {
		text = string(data)
	}
	*l = lenientString(text)
	return nil
}

// content is the decoded "content" of a delta, which is a string or a list of parts. text is the response's text, and
// thinking is the reasoning that Mistral puts in such a list.
type content struct {
	text, thinking string
	// hasImages and hasCitations report the parts of such a list that are discarded.
	hasImages, hasCitations bool
}

// UnmarshalJSON decodes a string or a list of parts. It ignores any other JSON value.
func (c *content) UnmarshalJSON(data []byte) error {
	if json.Unmarshal(data, &c.text) == nil {
		return nil
	}
	var parts []struct {
		Type     lenientString `json:"type"`
		Text     lenientString `json:"text"`
		Thinking []struct {
			Text lenientString `json:"text"`
		} `json:"thinking"`
	}
	_ = json.Unmarshal(data, &parts) // members of another type stay empty
	var text, thinking strings.Builder
	for _, part := range parts {
		if part.Type != "thinking" && part.Type != "reasoning" {
			text.WriteString(string(part.Text))
		}
		c.hasImages = c.hasImages || strings.Contains(string(part.Type), "image")
		c.hasCitations = c.hasCitations || part.Type == "reference"
		for _, thought := range part.Thinking {
			thinking.WriteString(string(thought.Text))
		}
	}
	c.text = text.String()
	c.thinking = thinking.String()
	return nil
}

// chatDecoder decodes one chat completion. Its zero value is ready for use.
type chatDecoder struct {
	client.Ending
	client.Meter
	// text is all the text that was passed to onText, including that of a refusal. refusal holds only the refusal's
	// text.
	text, refusal strings.Builder
	calls         calls
	reasoning     reasoning
	usage         model.Usage
	template      chunkTemplate
	// hasTools specifies that the request offers tools.
	hasTools bool
	// inThought specifies that the latest content was one of Gemini's thoughts; see [chatDecoder.separateThought].
	inThought bool
}

// MayPause implements [client.Decoder]. The stream may be silent before the first text, while the model reasons. If the
// request has tools, it may be silent at any time, because this API does not mark where the text ends and the model
// starts to write a call.
func (a *chatDecoder) MayPause() bool { return a.hasTools || a.text.Len() == 0 }

// Take implements [endpoint.Answer].
func (a *chatDecoder) Take(data []byte, onText func(string)) (over bool, failed *endpoint.Fault) {
	if text, ok := a.template.match(bytes.TrimSpace(data)); ok && !a.inThought {
		a.addText(text, onText)
		return false, nil
	}
	if d, ok := scanChunk(data); ok {
		a.template.learn(bytes.TrimSpace(data), d.Content.text)
		a.separateThought(&d)
		a.addDelta(&d, onText)
		return false, nil
	}
	return a.decode(data, onText)
}

// decode parses an event of any type in full. Take calls it for the events that its fast paths do not accept. For a
// delta, decode and the fast paths must give the same result.
func (a *chatDecoder) decode(data []byte, onText func(string)) (over bool, failed *endpoint.Fault) {
	data = bytes.TrimSpace(data)
	switch string(data) {
	case "": // keep-alive
		return false, nil
	case "[DONE]":
		a.Done = a.Done || a.looksComplete()
		return true, nil
	}
	return false, a.add(data, onText)
}

// looksComplete reports whether a response is usable although it had no finish reason, which some servers never send.
// That is so if all its calls have complete arguments, or if it has no calls but some text.
func (a *chatDecoder) looksComplete() bool {
	if len(a.calls.started) == 0 {
		return a.text.Len() > 0
	}
	for _, c := range a.calls.started {
		// If a call has no arguments, the tool may take none, or the stream may have broken off before them. The token
		// usage comes at the end of a stream. So if the usage has arrived, the call is complete.
		hasNoArguments := c.arguments.Joined() == "" && a.usage.Output != nil
		if !c.isComplete() && !hasNoArguments {
			return false
		}
	}
	return true
}

// add decodes one chunk and delivers its text.
func (a *chatDecoder) add(data []byte, onText func(string)) *endpoint.Fault {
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
	first.Delta.Citations = first.Delta.Citations || annotations(next.Citations)
	a.separateThought(&first.Delta)
	a.addDelta(&first.Delta, onText)
	if first.Message != nil {
		a.addDelta(first.Message, onText)
	}
	if next.Object == "chat.completion" && first.Message != nil {
		a.Done = a.Done || a.looksComplete()
	}
	// OpenRouter may report "stop" although the provider behind it failed, so check the native reason first.
	if first.FinishReason != "" {
		if failed := a.End(string(first.NativeReason)); failed != nil {
			return failed
		}
	}
	return a.End(string(first.FinishReason))
}

// addText appends text to the response, and passes it to onText. The string that onText receives is a slice of a.text,
// which saves an allocation for each delta.
func (a *chatDecoder) addText(text []byte, onText func(string)) {
	if len(text) > 0 {
		start := a.text.Len()
		a.Grow(len(text))
		a.AddOutput(len(text))
		a.text.Write(text)
		onText(a.text.String()[start:])
	}
}

func (a *chatDecoder) addDelta(d *delta, onText func(string)) {
	a.addText([]byte(d.Content.text), onText)
	a.addText([]byte(d.Refusal), onText)
	a.refusal.WriteString(string(d.Refusal))
	for _, piece := range d.ToolCalls {
		a.calls.add(piece, &a.Meter)
	}
	a.reasoning.add(d, &a.Meter)
	if bool(d.Images) || d.Content.hasImages {
		a.Discard(client.Images)
	}
	if d.Audio {
		a.Discard(client.Audio)
	}
	if bool(d.Citations) || d.Content.hasCitations {
		a.Discard(client.Citations)
	}
}

func present(raw json.RawMessage) bool { return len(raw) > 0 && string(raw) != "null" }

// Usage implements [client.Decoder].
func (a *chatDecoder) Usage() model.Usage { return a.usage }

// Response implements [client.Decoder].
func (a *chatDecoder) Response() model.Response {
	a.Refuse(a.refusal.String())
	response := model.Response{
		Text:    a.text.String(),
		Usage:   a.usage,
		Cut:     a.Cut,
		Refusal: a.Refusal,
		Parts:   a.reasoning.parts(),
	}
	if response.Text != "" {
		response.Parts = append(response.Parts, model.Part{Type: model.PartText, Text: response.Text})
	}
	for _, c := range a.calls.started {
		response.ToolCalls = append(response.ToolCalls, model.ToolCall{ID: c.id, Name: c.name, Arguments: c.arguments.Final()})
		part := model.Part{Type: model.PartToolCall}
		if c.extra != nil {
			part.Name = fieldExtra
			part.State = c.extra
		}
		response.Parts = append(response.Parts, part)
	}
	return response
}
