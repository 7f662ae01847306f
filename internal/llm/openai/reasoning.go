package openai

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

// These are the names under which a response's reasoning is stored, in parts of the type [model.PartState]. If a
// constant starts with "field", its value is also the JSON field of the chat message that sends the reasoning back.
const (
	fieldReasoningContent = "reasoning_content"
	fieldReasoning        = "reasoning"
	fieldDetails          = "reasoning_details"
	fieldBlocks           = "thinking_blocks"
	fieldItems            = "reasoning_items"
	fieldExtra            = "extra_content"
	// partThinking names the reasoning that Mistral sends as an element of a message's content list.
	partThinking = "thinking"
	// partPhase names a part that holds the phase, such as "commentary", of the text part after it. Only the Responses
	// API has phases.
	partPhase = "phase"
)

// reasoning collects what a chat completion carries beside its text and calls, mostly the model's reasoning. Each provider
// uses its own field, and many need it back in the next request, so every field becomes a state part with that field's name.
type reasoning struct {
	// These collect the deltas of reasoning text. content is for the field reasoning_content, plain is for the field
	// reasoning, and thinking is for the reasoning in Mistral's content list.
	content, plain, thinking strings.Builder
	// hasContent is set even by an empty reasoning_content, which DeepSeek expects back.
	hasContent bool
	details    []*detail
	byIndex    map[string]*detail
	extra      json.RawMessage
	blocks     thinkingBlocks
	// items are OpenAI's reasoning items, which LiteLLM sends whole when it translates from the Responses API.
	items []json.RawMessage
	// shown receives the readable reasoning, which comes from the field named by shownField.
	shown      client.ReasoningStream
	shownField string
}

// show delivers a delta of reasoning that arrived in the given field. OpenRouter, vLLM and LiteLLM repeat the same text
// in several fields, so only the first field that has any text is shown and counted as output.
func (r *reasoning) show(field, text string, meter *client.Meter) {
	if text != "" && (r.shownField == "" || r.shownField == field) {
		r.shownField = field
		meter.AddOutput(len(text))
		r.shown.Add(text)
	}
}

// detail is an entry of OpenRouter's reasoning_details.
type detail struct {
	members map[string]json.RawMessage
	// field is the name of the member whose deltas are collected in text, or "" if the entry arrives whole.
	field string
	text  strings.Builder
}

// streamedFields maps the type of a reasoning_details entry, as JSON with its quotes, to the name of the member whose
// text arrives in deltas. Entries of other types arrive whole.
var streamedFields = map[string]string{`"reasoning.text"`: "text", `"reasoning.summary"`: "summary"}

func (r *reasoning) add(d *delta, meter *client.Meter) {
	meter.Grow(len(d.Reasoning) + len(d.Content.thinking))
	if d.ReasoningContent != nil {
		r.hasContent = true
		meter.Grow(len(*d.ReasoningContent))
		r.content.WriteString(string(*d.ReasoningContent))
		r.show(fieldReasoningContent, string(*d.ReasoningContent), meter)
	}
	r.show(fieldReasoning, string(d.Reasoning), meter)
	r.show(partThinking, d.Content.thinking, meter)
	r.plain.WriteString(string(d.Reasoning))
	r.thinking.WriteString(d.Content.thinking)
	r.blocks.add(d.Blocks, meter)
	updateExtra(&r.extra, d.Extra, meter)
	if present(d.Items) {
		for _, item := range gjson.ParseBytes(d.Items).Array() {
			// An item without encrypted content only refers to the provider's copy of the response. The provider
			// may not have stored that, and would then reject the item in the next request.
			if item.Get("encrypted_content").Str != "" {
				meter.AddItem(len(item.Raw))
				r.items = append(r.items, json.RawMessage(item.Raw))
			}
		}
	}
	if present(d.Details) {
		var entries []map[string]json.RawMessage
		_ = json.Unmarshal(d.Details, &entries) // entries of another type stay nil
		for _, entry := range entries {
			if len(entry) > 0 {
				r.addDetail(entry, meter)
			}
		}
	}
}

// addDetail merges one streamed entry of reasoning_details into the earlier entry with the same type and index, or starts a
// new one. The text of the deltas is concatenated. For any other member, the last non-empty value wins.
func (r *reasoning) addDetail(entry map[string]json.RawMessage, meter *client.Meter) {
	kind := string(entry["type"])
	index := kind + string(entry["index"])
	field := streamedFields[kind]
	target := r.byIndex[index]
	arrivesWhole := field == ""
	// A signature ends a block, so text after it starts another one, even if that reuses the index.
	followsSignature := target != nil && filled(target.members["signature"]) && filled(entry[field])
	if target == nil || arrivesWhole || followsSignature {
		target = &detail{members: map[string]json.RawMessage{}, field: field}
		meter.AddItem(len(index))
		r.details = append(r.details, target)
		if r.shownField == fieldDetails {
			r.shown.EndSection()
		}
		if r.byIndex == nil {
			r.byIndex = map[string]*detail{}
		}
		r.byIndex[index] = target
	}
	for name, value := range entry {
		earlier := target.members[name]
		if earlier == nil {
			meter.AddItem(len(name))
		}
		if filled(value) || earlier == nil {
			meter.Grow(len(value) - len(earlier))
			target.members[name] = value
		}
	}
	var text string
	if json.Unmarshal(entry[field], &text) == nil {
		meter.Grow(len(text))
		target.text.WriteString(text)
		r.show(fieldDetails, text, meter)
	}
}

// filled reports whether a JSON value is present, and is neither null nor "".
func filled(raw json.RawMessage) bool { return present(raw) && string(raw) != `""` }

// parts returns the collected reasoning as parts of the type [model.PartState], one for each field that must be sent
// back in later requests.
func (r *reasoning) parts() (parts []model.Part) {
	if r.hasContent {
		parts = append(parts, statePart(fieldReasoningContent, r.content.String()))
	}
	if len(r.details) > 0 {
		var entries []map[string]json.RawMessage
		for _, d := range r.details {
			if d.text.Len() > 0 {
				d.members[d.field] = toJSON(d.text.String())
			}
			entries = append(entries, d.members)
		}
		parts = append(parts, statePart(fieldDetails, entries))
	} else if r.plain.Len() > 0 { // OpenRouter repeats the text of the details here, and needs only the details back
		parts = append(parts, statePart(fieldReasoning, r.plain.String()))
	}
	if len(r.blocks.whole) > 0 {
		parts = append(parts, statePart(fieldBlocks, r.blocks.whole))
	}
	if len(r.items) > 0 {
		parts = append(parts, statePart(fieldItems, r.items))
	}
	if r.thinking.Len() > 0 {
		parts = append(parts, statePart(partThinking, []map[string]string{{"type": "text", "text": r.thinking.String()}}))
	}
	if r.extra != nil {
		parts = append(parts, statePart(fieldExtra, r.extra))
	}
	return parts
}

func statePart(name string, value any) model.Part {
	return model.Part{Type: model.PartState, Name: name, State: toJSON(value)}
}

// toJSON encodes a value that was decoded from JSON, which cannot fail.
func toJSON(value any) json.RawMessage {
	data, _ := json.Marshal(value)
	return data
}

// updateExtra sets *extra, the extra_content of a message or call, to a value from a later delta. It keeps the old
// value if only that one has a thought signature, because Gemini also sends extra_content without a signature.
func updateExtra(extra *json.RawMessage, later json.RawMessage, meter *client.Meter) {
	signed := func(raw json.RawMessage) bool { return bytes.Contains(raw, []byte("signature")) }
	if present(later) && (signed(later) || !signed(*extra)) {
		meter.Grow(len(later) - len(*extra))
		*extra = later
	}
}

// thinkingBlocks collects Claude's thinking blocks as LiteLLM streams them: one entry for each delta, and then one with
// the signature. Claude accepts only whole, signed blocks back.
type thinkingBlocks struct {
	whole []client.Object
	// open is the text of the block that has no signature yet.
	open strings.Builder
	// extras holds the members of the unfinished block that the client does not interpret. They may arrive with any of
	// its deltas.
	extras client.ThinkingExtras
}

func (b *thinkingBlocks) add(raw json.RawMessage, meter *client.Meter) {
	if !present(raw) {
		return
	}
	var entries []json.RawMessage
	_ = json.Unmarshal(raw, &entries) // anything but a list has no entries
	for _, encoded := range entries {
		var entry struct{ Type, Thinking, Signature, Data lenientString }
		if json.Unmarshal(encoded, &entry) != nil {
			continue
		}
		if entry.Type == "redacted_thinking" { // it arrives whole
			var extras client.ThinkingExtras
			meter.AddItem(len(entry.Data) + extras.Add(encoded))
			b.whole = append(b.whole, extras.AppendTo(client.Typed("redacted_thinking").With("data", string(entry.Data))))
			continue
		}
		text := string(entry.Thinking)
		meter.Grow(len(text) + b.extras.Add(encoded))
		// Some versions of LiteLLM repeat the block's whole text in the entry that has the signature. Do not append it
		// twice.
		if entry.Signature == "" || text != b.open.String() {
			b.open.WriteString(text)
		}
		if entry.Signature != "" {
			meter.AddItem(len(entry.Signature))
			block := client.Typed("thinking").With("thinking", b.open.String()).With("signature", string(entry.Signature))
			b.whole = append(b.whole, b.extras.AppendTo(block))
			b.open.Reset()
			b.extras = client.ThinkingExtras{}
		}
	}
}
