package openai

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

func responsesTool(tool model.Tool) client.Object {
	// This API defaults to strict mode, which makes optional parameters required.
	return client.Typed("function").WithTool(toolForm, tool).With("strict", false)
}

func shortResponsesTool(tool model.Tool) client.Object {
	return client.Typed("function").WithTool(shortToolForm, tool).With("strict", false)
}

// encodeResponses is like [encodeChat] for the Responses API. deployment is the name of the Azure deployment that is sent
// in place of the model's ID, or "".
func encodeResponses(r client.Request, deployment string) (client.Object, func() client.Decoder, error) {
	messages := r.Quirks.Alternate(r.Messages)
	end := r.Reusable(messages)
	input, _, err := r.Reuse("", messages[:end], func(from int, _ any) ([]any, any) { return inputItems(messages[from:end], r.Quirks), nil })
	if err != nil {
		return nil, nil, err
	}
	leading, instructions := responsesSystem(r, deployment)
	input = slices.Concat(leading, input, inputItems(messages[end:], r.Quirks))
	body := client.NewObject("model", cmp.Or(deployment, r.Model)).
		Optional("instructions", instructions).With("input", input).Optional("tools", r.EncodedTools).
		Optional("temperature", r.Temperature).Optional("top_p", r.TopP).Optional("max_output_tokens", r.MaxOutputTokens).
		With("stream", true).With("store", false).Optional(fieldCacheControl, r.CacheControl)
	// A model that takes breakpoints also writes the whole prompt to the cache, unless the mode is explicit.
	takesBreakpoints := len(leading) > 0 && !r.NoCacheMarkers && !r.Quirks.Has(client.NoBreakpoint)
	if r.SingleUse && takesBreakpoints && !r.Quirks.Has(client.NoCacheOptions) {
		body = body.With("prompt_cache_options", client.NewObject("mode", "explicit"))
	}
	settings := client.Object{}.Optional("effort", r.ReasoningEffort)
	if r.WantsSummaries() {
		settings = settings.With("summary", "auto")
	}
	if len(settings) > 0 {
		body = body.With("reasoning", settings)
	}
	if r.NoToolCalls && body.Has("tools") {
		body = body.With("tool_choice", "none")
	}
	if r.OutputSchema != nil {
		format := client.Typed("json_schema").With("name", "output").With("schema", r.OutputSchema).With("strict", false)
		body = body.With("text", client.NewObject("format", format))
	}
	if !r.Quirks.Has(noEncryptedReasoning) {
		body = body.With("include", []string{"reasoning.encrypted_content"})
	}
	ending := client.Ending{Resettable: r.OnReset != nil}
	hasTools := len(r.Tools) > 0
	onReasoning := r.OnReasoning
	paused := pausedComments(r.Messages)
	return body, func() client.Decoder {
		return &responseDecoder{
			Ending:   ending,
			byIndex:  map[itemKey]*outputItem{},
			hasTools: hasTools,
			comments: commentary{paused: paused},
			shown:    client.ReasoningStream{Deliver: onReasoning},
		}
	}, nil
}

func inputItems(messages []model.Message, quirks client.Quirk) (input []any) {
	for _, message := range messages {
		switch {
		case message.Role == model.RoleTool:
			input = append(input, client.Typed("function_call_output").
				With("call_id", callID(message.CallID, quirks)).With("output", inputContent(message)))
		case message.Role != model.RoleAssistant:
			input = append(input, client.Typed("message").With("role", message.Role).With("content", inputContent(message)))
		case !client.IsEmptyReply(message):
			input = append(input, assistantItems(message, quirks)...)
		}
	}
	return input
}

// assistantItems returns the input items of an earlier response. The API ties the item ID of a message or call to the
// reasoning item before it, and rejects the ID if that reasoning is missing, as it is after a change of model. So messages
// and calls are sent without their item IDs.
func assistantItems(message model.Message, quirks client.Quirk) (items []any) {
	content := client.Content(message)
	// A truncated response may end with reasoning. The API rejects a reasoning item that no output follows, so drop it.
	for len(content) > 0 && content[len(content)-1].Type == model.PartState {
		content = content[:len(content)-1]
	}
	var phase json.RawMessage
	for _, item := range content {
		switch {
		case item.Type == model.PartToolCall:
			items = append(items, client.Typed("function_call").With("call_id", callID(item.Call.ID, quirks)).
				With("name", endpoint.PlainName(item.Call.Name)).With("arguments", client.Arguments(item.Call)))
		case item.Type == model.PartText:
			items = append(items, client.Typed("message").With("role", message.Role).With("content", item.Text).Optional(partPhase, phase))
			phase = nil
		case item.Name == partPhase:
			phase = item.State
		case item.Type == model.PartState:
			items = append(items, item.State)
		}
	}
	return items
}

// inputContent returns the content of a user or tool message: a string, or a list of parts if it has media.
func inputContent(message model.Message) any {
	if !client.HasMedia(message) {
		return client.Text(message)
	}
	var parts []client.Object
	for _, item := range client.Content(message) {
		switch item.Type {
		case model.PartText:
			parts = append(parts, client.Typed("input_text").With("text", item.Text))
		case model.PartImage:
			parts = append(parts, inputImage(item.Part))
		case model.PartFile:
			parts = append(parts, withFile(client.Typed("input_file"), item.Part))
		}
	}
	return parts
}
