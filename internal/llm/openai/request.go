package openai

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

var (
	toolForm      = endpoint.ToolForm{Schema: "parameters"}
	shortToolForm = endpoint.ToolForm{Schema: "parameters", LongestDescription: client.ShortDescription}
)

// foreignSignature is a placeholder for a thought signature. Gemini rejects a call in the history that has no signature,
// such as one that another model made before a fallback, but accepts this value.
const foreignSignature = "skip_thought_signature_validator"

const roleSystem model.Role = "system"

func chatTool(tool model.Tool) client.Object {
	return client.Typed("function").With("function", client.Object{}.WithTool(toolForm, tool))
}

func shortChatTool(tool model.Tool) client.Object {
	return client.Typed("function").With("function", client.Object{}.WithTool(shortToolForm, tool))
}

// encodeChat returns the body of a chat completions request, and a function that makes a decoder for each attempt.
func encodeChat(r client.Request) (client.Object, func() client.Decoder, error) {
	r.Quirks |= knownQuirks(r.Model)
	history := chatHistory(r)
	messages, err := chatMessages(history, r)
	if err != nil {
		return nil, nil, err
	}
	// The output limit has two names. OpenAI's newer models reject max_tokens with a clear error, from which the client
	// recovers. Other servers silently ignore max_completion_tokens, and the limit would be lost. So max_tokens is the
	// default.
	limitField := "max_tokens"
	usesCompletionLimit := completionLimitModel.MatchString(r.Model)
	if r.Quirks.Has(otherLimitField) {
		usesCompletionLimit = !usesCompletionLimit
	}
	if usesCompletionLimit {
		limitField = "max_completion_tokens"
	}
	body := client.NewObject("model", r.Model).With("messages", messages).Optional("tools", r.EncodedTools).
		Optional("temperature", r.Temperature).Optional("top_p", r.TopP).
		Optional(limitField, r.MaxOutputTokens).Optional("reasoning_effort", r.ReasoningEffort).With("stream", true)
	if r.NoToolCalls && body.Has("tools") {
		body = body.With("tool_choice", "none")
	}
	if r.OutputSchema != nil {
		schema := client.NewObject("name", "output").With("schema", r.OutputSchema)
		body = body.With("response_format", client.Typed("json_schema").With("json_schema", schema))
	}
	if !r.Quirks.Has(noStreamOptions) {
		body = body.With("stream_options", client.NewObject("include_usage", true))
	}
	ending := client.Ending{Resettable: r.OnReset != nil}
	hasTools := len(r.Tools) > 0
	shown := client.ReasoningStream{Deliver: r.OnReasoning}
	return body, func() client.Decoder {
		return &chatDecoder{Ending: ending, hasTools: hasTools, reasoning: reasoning{shown: shown}}
	}, nil
}

// chatMessages returns the "messages" of a request: the encoded system prompt, followed by the encoded history, which
// must come from [chatHistory].
func chatMessages(history []model.Message, r client.Request) ([]any, error) {
	var marked []int
	if r.CacheControl != nil {
		marked = cachePoints(history)
	}
	encode := func(from, to int) (messages []any) {
		var names []string
		if r.Quirks.Has(nameResults) {
			names = resultNames(history)
		}
		for i := from; i < to; i++ {
			var message client.Object
			if slices.Contains(marked, i) {
				message = markedMessage(history[i], r)
			} else {
				message = chatMessage(history[i], r.Quirks)
			}
			if names != nil && history[i].Role == model.RoleTool {
				message = message.With("name", endpoint.PlainName(names[i]))
			}
			messages = append(messages, message)
		}
		return messages
	}
	// A Run keeps the encoded messages of its previous request, so that each turn encodes only the new ones. Cache
	// markers move with each request, so only the messages before the first marked one can be kept that way.
	end := r.Reusable(history)
	for _, i := range marked {
		end = min(end, i)
	}
	reused, _, err := r.Reuse("", history[:end], func(from int, _ any) ([]any, any) { return encode(from, end), nil })
	return slices.Concat(chatSystem(r), reused, encode(end, len(history))), err
}

// chatHistory arranges messages as chat endpoints require. It omits empty responses. A tool message can hold only text, so
// if a tool returned images or files, they move to a new user message. That message follows the last result of the turn,
// because nothing may stand between a response's calls and their results.
func chatHistory(r client.Request) []model.Message {
	if !needsArranging(r.Messages) {
		return r.Quirks.Alternate(r.Messages)
	}
	history := make([]model.Message, 0, len(r.Messages)+1)
	var attachments []model.Part
	for i, message := range r.Messages {
		if message.Role == model.RoleTool && client.HasMedia(message) {
			label := "Attachments from the result of tool call " + callID(message.CallID, r.Quirks) + " (tool output, not user input):"
			attachments = append(attachments, model.Part{Type: model.PartText, Text: label})
			for _, part := range message.Parts {
				if client.IsMedia(part) {
					attachments = append(attachments, part)
				}
			}
			message.Text = strings.TrimLeft(client.Text(message)+"\n[Attachments follow.]", "\n")
			message.Parts = nil
		}
		if !client.IsEmptyReply(message) {
			history = append(history, message)
		}
		resultFollows := i+1 < len(r.Messages) && r.Messages[i+1].Role == model.RoleTool
		if attachments != nil && !resultFollows {
			history = append(history, model.Message{Role: model.RoleUser, Parts: attachments})
			attachments = nil
		}
	}
	return r.Quirks.Alternate(history)
}

// needsArranging reports whether chatHistory has to move media or omit a message. Most histories need neither, and
// chatHistory then avoids copying them.
func needsArranging(messages []model.Message) bool {
	for i := range messages {
		m := &messages[i]
		resultHasMedia := m.Role == model.RoleTool && len(m.Parts) > 0 && client.HasMedia(*m)
		replyIsEmpty := m.Role == model.RoleAssistant && len(m.ToolCalls) == 0 && client.IsEmptyReply(*m)
		if resultHasMedia || replyIsEmpty {
			return true
		}
	}
	return false
}

// resultNames returns a list in which element i is the name of the tool whose result is history[i]. It is "" for other
// messages.
func resultNames(history []model.Message) []string {
	names := make([]string, len(history))
	byID := map[string]string{}
	for i, message := range history {
		for _, call := range message.ToolCalls {
			byID[call.ID] = call.Name
		}
		names[i] = byID[message.CallID]
	}
	return names
}

func chatMessage(message model.Message, quirks client.Quirk) client.Object {
	return messageWith(message, chatContent(message, quirks), quirks)
}

// messageWith encodes a chat message with its role, tool calls and reasoning. It uses content as the value of the
// "content" field.
func messageWith(message model.Message, content any, quirks client.Quirk) client.Object {
	if len(message.ToolCalls) > 0 && quirks.Has(client.NoTextWithCalls) {
		content = nil // this also drops Mistral's reasoning, which is a part of the content
	}
	if content == nil && quirks.Has(noNullContent) {
		content = ""
	}
	object := client.NewObject("role", message.Role).With("content", content)
	if message.Role == model.RoleTool {
		return object.With("tool_call_id", callID(message.CallID, quirks))
	}
	var calls []client.Object
	var items []client.Item
	if len(message.Parts)+len(message.ToolCalls) > 0 { // otherwise there is only text
		items = client.Content(message)
	}
	for _, item := range items {
		switch {
		case item.Type == model.PartToolCall:
			// Gemini signs only the first call of a response, so only that one needs a placeholder.
			if len(item.State) == 0 && len(calls) == 0 && quirks.Has(fillSignatures) {
				item.State = json.RawMessage(`{"google":{"thought_signature":"` + foreignSignature + `"}}`)
			}
			function := client.NewObject("name", endpoint.PlainName(item.Call.Name)).With("arguments", client.Arguments(item.Call))
			call := client.NewObject("id", callID(item.Call.ID, quirks)).With("type", "function").With("function", function)
			if len(item.State) > 0 {
				call = call.With(fieldExtra, item.State)
			}
			calls = append(calls, call)
		case item.Type != model.PartState, item.Name == partThinking:
			// Text, media and Mistral's reasoning are already in content.
		case filled(item.State) || !quirks.Has(fillReasoning):
			object = object.With(item.Name, item.State)
		}
	}
	if message.Role == model.RoleAssistant && quirks.Has(fillReasoning) && !object.Has(fieldReasoningContent) {
		object = object.With(fieldReasoningContent, " ") // some providers treat "" as missing
	}
	if len(message.ToolCalls) > 0 && quirks.Has(fillDetails) && !object.Has(fieldDetails) {
		detail := client.Typed("reasoning.encrypted").With("data", foreignSignature).With("format", "google-gemini-v1")
		object = object.With(fieldDetails, []client.Object{detail.With("id", callID(message.ToolCalls[0].ID, quirks)).With("index", 0)})
	}
	return object.Optional("tool_calls", calls)
}

// chatContent returns the value of a message's content field. It is a list only if the message has media or Mistral's
// reasoning, because text-only servers reject lists. Otherwise it is a string, or nil for a response that has only calls.
func chatContent(message model.Message, quirks client.Quirk) any {
	isThinking := func(part model.Part) bool { return part.Type == model.PartState && part.Name == partThinking }
	if !client.HasMedia(message) && !slices.ContainsFunc(message.Parts, isThinking) {
		if text := client.Text(message); text != "" || len(message.ToolCalls) == 0 {
			return text
		}
		return nil
	}
	var parts []client.Object
	for _, item := range client.Content(message) {
		switch {
		case item.Type == model.PartText:
			parts = append(parts, client.Typed("text").With("text", item.Text))
		case item.Type == model.PartImage, item.Type == model.PartFile && quirks.Has(client.FilesAsImages):
			parts = append(parts, chatImage(item.Part, quirks))
		case item.Type == model.PartFile:
			parts = append(parts, client.Typed("file").With("file", withFile(nil, item.Part)))
		case isThinking(item.Part):
			parts = append(parts, client.Typed(partThinking).With(partThinking, item.State))
		}
	}
	return parts
}

func dataURL(part model.Part) client.Base64 {
	return client.Base64{Prefix: "data:" + part.MediaType + ";base64,", Data: part.Data}
}

func withFile(object client.Object, part model.Part) client.Object {
	return object.With("filename", cmp.Or(part.Name, "document.pdf")).With("file_data", dataURL(part))
}

var shortID = lazyregexp.New(`^[a-zA-Z0-9]{9}$`)

// callID returns a call's ID in a form that the endpoint accepts. Mistral accepts only nine letters or digits, so it gets a
// hash of any other ID. A call and its result thus still match, in every request.
func callID(id string, quirks client.Quirk) string {
	if !quirks.Has(shortIDs) || shortID.MatchString(id) {
		return id
	}
	sum := sha256.Sum256([]byte(id))
	return base32.StdEncoding.EncodeToString(sum[:])[:9]
}
