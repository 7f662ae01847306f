package telemetry

import (
	"cmp"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

const (
	// maxText limits each text, argument list and result in a span, in bytes. maxMessages limits a list of messages.
	maxText, maxMessages = 16 << 10, 64 << 10
	// maxTenantContent and maxContent limit the bytes of content that wait for the collector.
	maxTenantContent, maxContent = 4 << 20, 32 << 20
)

// contentDropped marks a span whose content exceeded a limit.
var contentDropped = attribute.Bool("psych.content.dropped", true)

func contentSize(content []attribute.KeyValue) (size int) {
	for _, item := range content {
		size += len(item.Value.AsString())
	}
	return size
}

// SetContent selects the tenants whose spans include prompts, responses, tool arguments and results. By default
// there are none. It may be called at any time, and nil selects none.
//
//	observer.SetContent(func(tenant string) bool { return tenant == "staging" })
func (t *Telemetry) SetContent(includes func(tenant string) bool) {
	if t.traces != nil {
		t.traces.content.selects.Store(&includes)
	}
}

// contentPolicy decides whose content is exported, and limits how much of it is queued.
type contentPolicy struct {
	selects atomic.Pointer[func(tenant string) bool]

	mu     sync.Mutex
	queued fair.Counter
}

func (c *contentPolicy) includes(tenant string) bool {
	selects := c.selects.Load()
	return selects != nil && *selects != nil && (*selects)(tenant)
}

// reserve counts size bytes as queued, unless they exceed a limit. A negative size releases them.
func (c *contentPolicy) reserve(tenant string, size int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.queued.Total()+size > maxContent || c.queued.Held(tenant)+size > maxTenantContent {
		return false
	}
	c.queued.Add(tenant, size)
	return true
}

// message and part follow the JSON schemas of gen_ai.input.messages and gen_ai.output.messages.
type (
	message struct {
		Role         model.Role `json:"role"`
		Parts        []part     `json:"parts"`
		FinishReason string     `json:"finish_reason,omitempty"`
	}
	part map[string]any
)

// modelContent returns the attributes that hold a model call's prompt and response, without any reasoning.
func modelContent(call *modelCall) []attribute.KeyValue {
	messages, answer := provider.ExtrasOf(&call.request).Inline.Remove(call.request.Messages, &call.response)
	var attributes []attribute.KeyValue
	if call.request.System != "" {
		attributes = append(attributes, semconv.GenAISystemInstructionsKey.String(toJSON([]part{textPart(call.request.System)})))
	}
	attributes = append(attributes, inputMessages(messages)...)
	if call.errorType != "" {
		return attributes
	}
	reason := "stop"
	switch {
	case call.response.Refusal != "":
		reason = "content_filter"
	case call.response.Cut != "":
		reason = "length"
	case len(call.response.ToolCalls) > 0:
		reason = "tool_call"
	}
	return append(attributes, outputMessage(model.Message{Text: answer, ToolCalls: call.response.ToolCalls}, reason))
}

// runContent returns the attributes that hold a Run's input and answer.
func runContent(started *journal.RunStarted, finished journal.RunFinished) []attribute.KeyValue {
	parts := append([]model.Part{{Type: model.PartText, Text: started.Input}}, started.Attachments...)
	attributes := inputMessages([]model.Message{{Role: model.RoleUser, Parts: parts}})
	if finished.State != journal.StateCompleted {
		return attributes
	}
	return append(attributes, outputMessage(model.Message{Text: cmp.Or(string(finished.Output), finished.Text)}, "stop"))
}

// callContent returns the attributes that hold a tool call's arguments, and its result if it succeeded.
func callContent(started journal.ToolCallStarted, finished journal.ToolCallFinished) []attribute.KeyValue {
	attributes := []attribute.KeyValue{semconv.GenAIToolCallArgumentsKey.String(shortenArguments(string(started.Arguments)))}
	if finished.Outcome != journal.OutcomeOK {
		return attributes
	}
	return append(attributes, semconv.GenAIToolCallResultKey.String(shorten(finished.Result)))
}

// inputMessages returns the newest messages that fit in maxMessages, but at least one, and the number of the others.
func inputMessages(messages []model.Message) []attribute.KeyValue {
	kept := []json.RawMessage{}
	size := 0
	for _, current := range slices.Backward(messages) {
		encoded := toJSON(message{Role: current.Role, Parts: partsOf(current)})
		size += len(encoded)
		if size > maxMessages && len(kept) > 0 {
			break
		}
		kept = append(kept, json.RawMessage(encoded))
	}
	slices.Reverse(kept)
	attributes := []attribute.KeyValue{semconv.GenAIInputMessagesKey.String(toJSON(kept))}
	if omitted := len(messages) - len(kept); omitted > 0 {
		attributes = append(attributes, attribute.Int("psych.input.omitted_messages", omitted))
	}
	return attributes
}

func outputMessage(response model.Message, reason string) attribute.KeyValue {
	return semconv.GenAIOutputMessagesKey.String(toJSON([]message{{Role: model.RoleAssistant, Parts: partsOf(response), FinishReason: reason}}))
}

// partsOf describes images and files without their data, and omits the provider's reasoning state.
func partsOf(message model.Message) []part {
	parts := []part{}
	if message.Role == model.RoleTool {
		return append(parts, part{"type": "tool_call_response", "id": message.CallID, "response": shorten(message.Text)})
	}
	// Text is the plain rendering of Parts.
	if message.Text != "" && !slices.ContainsFunc(message.Parts, func(p model.Part) bool { return p.Type == model.PartText }) {
		parts = append(parts, textPart(message.Text))
	}
	for _, attached := range message.Parts {
		switch {
		case attached.Type == model.PartImage, attached.Type == model.PartFile:
			parts = append(parts, part{"type": "attachment", "name": attached.Name, "mime_type": attached.MediaType})
		case attached.Type == model.PartText && attached.Text != "":
			parts = append(parts, textPart(attached.Text))
		}
	}
	for _, call := range message.ToolCalls {
		text := shortenArguments(call.Arguments)
		var arguments any = text
		if json.Valid([]byte(text)) {
			arguments = json.RawMessage(text)
		}
		parts = append(parts, part{"type": "tool_call", "id": call.ID, "name": call.Name, "arguments": arguments})
	}
	return parts
}

func textPart(text string) part { return part{"type": "text", "content": shorten(text)} }

func shorten(text string) string { return truncate.MarkedBytes(text, maxText) }

// shortenArguments replaces long arguments with an object that holds their start, because a cut object is not JSON.
func shortenArguments(text string) string {
	if len(text) <= maxText {
		return text
	}
	return toJSON(part{"truncated": shorten(text)})
}

func toJSON(value any) string {
	encoded, _ := json.Marshal(value) // the values are strings and valid JSON
	return string(encoded)
}
