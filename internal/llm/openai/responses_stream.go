package openai

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

// responseDecoder decodes one response of the Responses API.
type responseDecoder struct {
	client.Ending
	client.Meter
	items   []*outputItem
	byIndex map[itemKey]*outputItem
	usage   model.Usage
	// answering is set once text of an answer has been passed to onText.
	answering bool
	comments  commentary
	// hasTools specifies that the request offers tools.
	hasTools bool
	// shown receives the readable reasoning. reasoningEvent is the type of the first event that had a delta of it. A
	// server may stream both the reasoning and its summary, and only the one that starts first is shown.
	shown          client.ReasoningStream
	reasoningEvent string
}

// MayPause implements [client.Decoder]. The stream may be silent while the model reasons, which it does before its answer.
// If the request has tools, it may also be silent later, because a gateway may hold back a call until it is complete.
func (d *responseDecoder) MayPause() bool { return d.hasTools || !d.answering }

// itemKey identifies an output item. It includes the type, because some servers give different items the same index.
type itemKey struct {
	index int64
	kind  string
}

// outputItem is a message, a call or a reasoning item of the response, as far as it has arrived.
type outputItem struct {
	kind string
	// value is the item's JSON from the latest event that included it. If done is set, that is its final form.
	value gjson.Result
	done  bool
	// phase is "commentary" or "final_answer" for a message, or "" if the endpoint does not distinguish them.
	phase string
	// refused marks a message that is a refusal.
	refused bool
	// streamed is the text of a message, and streamedArguments holds the deltas of a call.
	streamed          strings.Builder
	streamedArguments client.StreamedArguments
	// size is the number of bytes of this item that have been counted toward the response's size limit.
	size int
}

// Take implements [endpoint.Answer].
func (d *responseDecoder) Take(data []byte, onText func(string)) (over bool, failed *endpoint.Fault) {
	if event, ok := scanResponseDelta(data); ok {
		d.addDelta(event, onText)
		return false, nil
	}
	return d.decode(data, onText)
}

// decode parses an event of any type in full. Take calls it for the events that its fast path does not accept. For a
// delta event, decode and the fast path must give the same result.
func (d *responseDecoder) decode(data []byte, onText func(string)) (over bool, failed *endpoint.Fault) {
	data = bytes.TrimSpace(data)
	switch {
	case len(data) == 0:
		return false, nil
	case string(data) == "[DONE]":
		return true, nil
	case !json.Valid(data):
		return false, client.Unreadable()
	}
	event := gjson.Parse(strings.ToValidUTF8(string(data), "\uFFFD"))
	index := event.Get("output_index").Int()
	kind := event.Get("type").Str
	if isDelta(kind) {
		d.addDelta(responseDelta{kind, event.Get("delta").Str, index}, onText)
		return false, nil
	}
	switch kind {
	case "response.output_item.added", "response.output_item.done":
		value := gjson.Parse(strings.Clone(event.Get("item").Raw)) // do not retain the rest of the event
		item := d.item(index, value.Get("type").Str)
		if item.done && item.value.Raw != value.Raw { // some servers give every item the same index
			delete(d.byIndex, itemKey{index, item.kind})
			item = d.item(index, item.kind)
		}
		item.setValue(value)
		d.measure(item)
		d.shown.EndSection()
		d.showComments(item, onText)
		if kind == "response.output_item.done" {
			d.complete(item, value, onText)
		}
	case "response.function_call_arguments.done":
		item := d.byIndex[itemKey{index, "function_call"}]
		if item != nil && event.Get("output_index").Exists() && !client.HasArguments(item.arguments()) {
			d.addArguments(item, event.Get("arguments").Str)
		}
	case "response.output_text.annotation.added":
		if hasCitation(event.Get("annotation")) {
			d.Discard(client.Citations)
		}
	case "response.reasoning_summary_part.added":
		d.shown.EndSection()
	case "response.completed", "response.incomplete", "response.failed", "response.cancelled":
		return true, d.finish(event.Get("response"), strings.TrimPrefix(kind, "response."), onText)
	case "error", "response.error":
		return false, client.StreamError(data)
	case "": // a response that is not streamed, or a gateway's error
		if event.Get("output").IsArray() {
			return true, d.finish(event, "completed", onText)
		}
		if event.Get("error").Type != gjson.Null || event.Get("0.error").Exists() {
			return false, client.StreamError(data)
		}
	}
	return false, nil
}

func isDelta(kind string) bool { return strings.HasSuffix(kind, ".delta") }

func (d *responseDecoder) addDelta(event responseDelta, onText func(string)) {
	switch event.kind {
	case "response.output_text.delta", "response.refusal.delta":
		item := d.item(event.index, "message")
		item.refused = item.refused || event.kind == "response.refusal.delta"
		d.addText(item, event.text, onText)
	case "response.function_call_arguments.delta":
		d.addArguments(d.item(event.index, "function_call"), event.text)
	case "response.reasoning_summary_text.delta", "response.reasoning_text.delta", "response.reasoning.delta":
		d.Grow(len(event.text))
		d.reasoningEvent = cmp.Or(d.reasoningEvent, event.kind)
		if event.kind == d.reasoningEvent {
			d.AddOutput(len(event.text))
			d.shown.Add(event.text)
		}
	default:
		// Other deltas arrive again in their final item, so only count their size.
		d.Grow(len(event.text))
	}
}

func (d *responseDecoder) addArguments(item *outputItem, delta string) {
	item.streamedArguments.Add(delta)
	d.AddOutput(len(delta))
	d.measure(item)
}

// arguments returns the arguments of a call. Some servers leave them out of the item, and send them only as deltas.
func (i *outputItem) arguments() string {
	own := i.value.Get("arguments").String()
	if client.HasArguments(own) {
		return own
	}
	return cmp.Or(i.streamedArguments.Final(), own)
}

// measure counts an item's growth toward the limit on the response's size. The item's final value repeats the text that was
// streamed, so only the larger of the two counts.
func (d *responseDecoder) measure(item *outputItem) {
	size := max(item.streamed.Len(), len(item.streamedArguments.Joined()), len(item.value.Raw))
	d.Grow(size - item.size)
	item.size = size
}

// item returns the output item that has the given index and type, and creates it if necessary. A delta may arrive
// before the event that announces its item.
func (d *responseDecoder) item(index int64, kind string) *outputItem {
	key := itemKey{index, kind}
	if d.byIndex[key] == nil {
		key.kind = strings.Clone(kind)
		d.AddItem(len(kind))
		d.byIndex[key] = &outputItem{kind: key.kind}
		d.items = append(d.items, d.byIndex[key])
	}
	return d.byIndex[key]
}

func (d *responseDecoder) addText(item *outputItem, text string, onText func(string)) {
	item.streamed.WriteString(text)
	d.AddOutput(len(text))
	d.measure(item)
	switch {
	case d.comments.isText:
		d.comments.add(item, text, onText)
	case text != "" && !item.isCommentary():
		d.answering = true
		onText(text)
	}
}

// setValue stores the item's JSON from an event, and updates the item's phase if the JSON has one.
func (i *outputItem) setValue(value gjson.Result) {
	i.value = value
	i.phase = cmp.Or(value.Get(partPhase).Str, i.phase)
}

// complete stores the final version of an item and delivers any text that was not streamed.
func (d *responseDecoder) complete(item *outputItem, value gjson.Result, onText func(string)) {
	if item.kind == "reasoning" && !item.done && d.reasoningEvent == "" {
		d.showReasoningItem(value)
	}
	if item.kind == "function_call" && item.streamedArguments.Joined() == "" { // the arguments have arrived whole
		d.AddOutput(len(value.Get("arguments").String()))
	}
	item.setValue(value)
	item.done = true
	d.measure(item)
	d.showComments(item, onText)
	if item.kind == "image_generation_call" && value.Get("status").Str != "failed" {
		d.Discard(client.Images)
	}
	if item.kind != "message" {
		return
	}
	var text strings.Builder
	for _, part := range value.Get("content").Array() {
		item.refused = item.refused || part.Get("refusal").Str != ""
		text.WriteString(cmp.Or(part.Get("text").Str, part.Get("refusal").Str))
		if hasCitation(part.Get("annotations")) {
			d.Discard(client.Citations)
		}
		if strings.Contains(part.Get("type").Str, "image") {
			d.Discard(client.Images)
		}
	}
	if rest, ok := strings.CutPrefix(text.String(), item.streamed.String()); ok {
		d.addText(item, rest, onText)
	}
}

// showReasoningItem delivers the summary of a reasoning item that was not streamed, or its content if it has no summary.
func (d *responseDecoder) showReasoningItem(item gjson.Result) {
	parts := item.Get("summary").Array()
	if len(parts) == 0 {
		parts = item.Get("content").Array()
	}
	for _, part := range parts {
		d.shown.EndSection()
		text := part.Get("text").Str
		d.AddOutput(len(text))
		d.shown.Add(text)
	}
}

// finish decodes the stream's last event, which holds the whole response. It completes the items that were streamed
// only in part or not at all, and records the usage and how the response ended. The status argument is used if response
// has no "status" member.
func (d *responseDecoder) finish(response gjson.Result, status string, onText func(string)) *endpoint.Fault {
	if document := response.Get("error"); document.Type != gjson.Null {
		return client.StreamError([]byte(document.Raw))
	}
	// The final output repeats the streamed items, but not always at the same indexes. So match them by type and order.
	streamed := map[string][]*outputItem{}
	callsByID := map[string]*outputItem{}
	for _, item := range d.items {
		streamed[item.kind] = append(streamed[item.kind], item)
		if id := item.value.Get("call_id").Str; id != "" {
			callsByID[id] = item
		}
	}
	for _, value := range response.Get("output").Array() {
		item := &outputItem{kind: value.Get("type").Str}
		if queue := streamed[item.kind]; len(queue) > 0 {
			item = queue[0]
			streamed[item.kind] = queue[1:]
		} else {
			d.items = append(d.items, item)
		}
		// The final output may have encrypted reasoning that the item's own event lacked.
		lacksReasoning := item.kind == "reasoning" && !item.replayable()
		if !item.done || lacksReasoning {
			d.complete(item, value, onText)
		}
		if item.kind == "function_call" {
			d.supplyArguments(item, value, callsByID)
		}
	}
	d.usage, _ = usageOf(json.RawMessage(response.Get("usage").Raw))
	switch cmp.Or(response.Get("status").Str, status) {
	case "completed":
		// A model that has only commented, as in "I will look that up.", has not finished. A pause makes the client send the
		// response back, so that the model continues.
		if d.onlyComments() {
			return d.End("pause_turn")
		}
		return d.End("stop")
	case "incomplete":
		d.Cut = "the endpoint reported that the response is incomplete"
		return d.End(cmp.Or(response.Get("incomplete_details.reason").Str, "incomplete"))
	default:
		return d.End("error")
	}
}

// supplyArguments handles a server that sends a call's arguments only in the final output. value is a call of that output, and
// item is the streamed call at the same position. If their IDs differ, the ID decides.
func (d *responseDecoder) supplyArguments(item *outputItem, value gjson.Result, callsByID map[string]*outputItem) {
	if id := value.Get("call_id").Str; id != item.value.Get("call_id").Str {
		item = cmp.Or(callsByID[id], item)
	}
	isSameTool := item.value.Get("name").Str == value.Get("name").Str
	if isSameTool && !client.HasArguments(item.arguments()) {
		item.streamedArguments = client.StreamedArguments{}
		d.addArguments(item, value.Get("arguments").String())
	}
}

// replayable reports whether a reasoning item has content and can be sent back. An item without content only
// refers to one that the provider has stored, and requests turn that storage off.
func (i *outputItem) replayable() bool {
	return i.done && (i.value.Get("encrypted_content").Str != "" || i.value.Get("content.0").Exists())
}

// Usage implements [client.Decoder].
func (d *responseDecoder) Usage() model.Usage { return d.usage }

// Response implements [client.Decoder].
func (d *responseDecoder) Response() model.Response {
	response := model.Response{Usage: d.usage, Cut: d.Cut}
	var answer strings.Builder
	for _, item := range d.items {
		switch {
		case item.kind == "reasoning" && item.replayable():
			response.Parts = append(response.Parts, statePart(fieldReasoning, json.RawMessage(item.value.Raw)))
		case item.hasText():
			if item.refused {
				d.Refuse(item.streamed.String())
			}
			if item.phase != "" {
				response.Parts = append(response.Parts, statePart(partPhase, item.phase))
			}
			if !item.isCommentary() {
				answer.WriteString(item.streamed.String())
			}
			response.Parts = append(response.Parts, model.Part{Type: model.PartText, Text: item.streamed.String()})
		case item.kind == "function_call":
			response.Parts = append(response.Parts, model.Part{Type: model.PartToolCall})
			response.ToolCalls = append(response.ToolCalls, model.ToolCall{
				ID:        item.value.Get("call_id").Str,
				Name:      item.value.Get("name").Str,
				Arguments: item.arguments(),
			})
		}
	}
	response.Text = cmp.Or(d.comments.text.String(), answer.String())
	response.Refusal = d.Refusal
	return response
}
