package anthropic

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

// event is one stream event, or a complete non-streaming response. It has the fields of all event types; any
// may be absent.
type event struct {
	Type    string          `json:"type"`
	Index   json.RawMessage `json:"index"`
	Message *message        `json:"message"`
	Block   block           `json:"content_block"`
	Delta   delta           `json:"delta"`
	Usage   json.RawMessage `json:"usage"`
	Error   json.RawMessage `json:"error"`

	// Fields of a non-streaming response.
	Content    []block `json:"content"`
	StopReason string  `json:"stop_reason"`
}

type message struct {
	Usage json.RawMessage `json:"usage"`
}

type block struct {
	Type  string          `json:"type"`
	Text  string          `json:"text"`
	ID    string          `json:"id"`
	Name  string          `json:"name"`
	Input json.RawMessage `json:"input"`
	// hasCitations reports that a text block has citations, which are discarded.
	hasCitations bool

	Thinking  string `json:"thinking"`
	Signature string `json:"signature"`
	Data      string `json:"data"`

	// hosted is the block's whole JSON if the block is a call or result of a hosted tool, which is one that the
	// provider runs itself, such as web search. Otherwise it is nil.
	hosted json.RawMessage
	// extras holds the members of a thinking block that have no field above, and extraBytes is their size.
	extras     client.ThinkingExtras
	extraBytes int
}

// UnmarshalJSON decodes the fields, and keeps a hosted tool's block as it is.
func (b *block) UnmarshalJSON(data []byte) error {
	type fields block
	err := json.Unmarshal(data, (*fields)(b))
	if strings.HasSuffix(b.Type, "_tool_use") || strings.HasSuffix(b.Type, "_tool_result") {
		b.hosted = bytes.Clone(data)
	}
	b.hasCitations = b.Type == "text" && gjson.GetBytes(data, "citations.0").Exists()
	if b.Type == "thinking" || b.Type == "redacted_thinking" {
		b.extraBytes = b.extras.Add(data)
	}
	return err
}

type delta struct {
	Type        string `json:"type"`
	Text        string `json:"text"`
	PartialJSON string `json:"partial_json"`
	Thinking    string `json:"thinking"`
	Signature   string `json:"signature"`
	StopReason  string `json:"stop_reason"`
}

// openBlock is a content block and the deltas that it has received.
type openBlock struct {
	block
	// content is the text or the thinking, and arguments is a tool's input.
	content, signature strings.Builder
	arguments          client.StreamedArguments
}

// blockKey identifies an open block. It includes the type, so that a delta reaches only a block of its own kind even if a
// gateway reuses an index.
type blockKey struct{ index, kind string }

// responseDecoder decodes one response.
type responseDecoder struct {
	client.Ending
	client.Meter
	// origin is the Origin of the response's thinking blocks, which includes the hash of the request; see [prefix].
	origin string
	text   strings.Builder
	blocks []*openBlock
	byKey  map[blockKey]*openBlock
	usage  model.Usage
	// closed specifies that the latest block has received content_block_stop.
	closed bool
	// hidesCalls specifies that the server may hold back a tool call while a text block is open, as Ollama does.
	hidesCalls bool
	// shown receives the text of the thinking blocks.
	shown client.ReasoningStream
}

// MayPause implements [client.Decoder]. Claude may be silent for long while it thinks or prepares a call, but not within a
// text block.
func (a *responseDecoder) MayPause() bool {
	inText := !a.closed && len(a.blocks) > 0 && a.blocks[len(a.blocks)-1].Type == "text"
	return a.hidesCalls || !inText
}

// Take implements [endpoint.Answer]. It ignores unknown event and block types, as the API requires of clients.
func (a *responseDecoder) Take(data []byte, onText func(string)) (over bool, failed *endpoint.Fault) {
	if index, d, ok := scanDelta(data); ok {
		a.addDelta(index, d, onText)
		return false, nil
	}
	return a.decode(data, onText)
}

// decode parses an event of any type in full. Take calls it for the events that its fast path does not accept. For a
// delta event, decode and the fast path must give the same result.
func (a *responseDecoder) decode(data []byte, onText func(string)) (over bool, failed *endpoint.Fault) {
	data = bytes.TrimSpace(data)
	if len(data) == 0 {
		return false, nil // an event without data
	}
	var kind struct {
		Type string `json:"type"`
	}
	if err := json.Unmarshal(data, &kind); err != nil {
		return false, client.Unreadable()
	}
	switch kind.Type {
	case "message_start", "content_block_start", "content_block_delta", "message_delta", "message", "error", "":
	case "content_block_stop":
		a.closed = true
		return false, nil
	case "message_stop":
		// Some gateways never send a stop reason. The response then counts as complete if its last block was closed and
		// no tool call is truncated.
		blocksComplete := a.closed && !slices.ContainsFunc(a.blocks, (*openBlock).truncated)
		a.Done = a.Done || blocksComplete
		return true, nil
	default:
		return false, nil
	}
	var next event
	if err := json.Unmarshal(data, &next); err != nil {
		return false, client.Unreadable()
	}
	switch next.Type {
	case "message_start":
		if next.Message != nil {
			a.addUsage(next.Message.Usage)
		}
	case "content_block_start":
		a.startBlock(string(next.Index), next.Block, onText)
	case "content_block_delta":
		a.addDelta(string(next.Index), next.Delta, onText)
	case "message_delta":
		a.addUsage(next.Usage)
		return false, a.stop(next.Delta.StopReason, gjson.GetBytes(data, "delta.stop_details"))
	case "message":
		for _, whole := range next.Content {
			a.startBlock("", whole, onText)
		}
		a.addUsage(next.Usage)
		return false, a.stop(next.StopReason, gjson.GetBytes(data, "stop_details"))
	default:
		hasError := len(next.Error) > 0 && string(next.Error) != "null"
		if next.Type == "error" || hasError {
			return false, client.StreamError(data)
		}
	}
	return false, nil
}

// stop records why the response ended. If the reason is "refusal", it also records the category and the explanation
// from details.
func (a *responseDecoder) stop(reason string, details gjson.Result) *endpoint.Fault {
	if reason == "refusal" {
		category := details.Get("category").Str
		explanation := details.Get("explanation").Str
		a.Refuse(strings.Trim(category+": "+explanation, ": "))
	}
	return a.End(reason)
}

func (a *responseDecoder) startBlock(index string, start block, onText func(string)) *openBlock {
	a.AddItem(len(index) + len(start.Type) + len(start.Text) + len(start.ID) + len(start.Name) + len(start.Input) +
		len(start.Thinking) + len(start.Signature) + len(start.Data) + len(start.hosted) + start.extraBytes)
	a.AddOutput(len(start.Text) + len(start.Name) + len(start.Input) + len(start.Thinking))
	b := &openBlock{block: start}
	a.blocks = append(a.blocks, b)
	a.closed = false
	a.byKey[blockKey{index, start.Type}] = b
	if start.hosted != nil {
		a.byKey[blockKey{index, "tool_use"}] = b // it receives input deltas too
	}
	if start.hasCitations {
		a.Discard(client.Citations)
	}
	switch start.Type {
	case "image":
		a.Discard(client.Images)
	case "text":
		a.addText(b, start.Text, onText)
	case "thinking":
		a.shown.EndSection()
		a.shown.Add(start.Thinking)
	}
	return b
}

func (a *responseDecoder) addText(b *openBlock, text string, onText func(string)) {
	b.content.WriteString(text)
	a.text.WriteString(text)
	onText(text)
}

func (a *responseDecoder) addDelta(index string, d delta, onText func(string)) {
	a.Grow(len(d.Text) + len(d.PartialJSON) + len(d.Thinking) + len(d.Signature))
	a.AddOutput(len(d.Text) + len(d.PartialJSON) + len(d.Thinking))
	switch d.Type {
	case "text_delta":
		b := a.byKey[blockKey{index, "text"}]
		if b == nil {
			b = a.startBlock(index, block{Type: "text"}, onText)
		}
		a.addText(b, d.Text, onText)
	case "citations_delta":
		a.Discard(client.Citations)
	case "input_json_delta":
		if b := a.byKey[blockKey{index, "tool_use"}]; b != nil {
			b.arguments.Add(d.PartialJSON)
		}
	case "thinking_delta", "signature_delta":
		if b := a.byKey[blockKey{index, "thinking"}]; b != nil {
			b.content.WriteString(d.Thinking)
			b.signature.WriteString(d.Signature)
			a.shown.Add(d.Thinking)
		}
	}
}

// truncated reports whether the block is a call whose input has started but is not valid JSON.
func (b *openBlock) truncated() bool {
	input := b.arguments.Final()
	return b.Type == "tool_use" && input != "" && !json.Valid([]byte(input))
}

func (a *responseDecoder) addUsage(raw json.RawMessage) {
	var reported *usage
	if json.Unmarshal(raw, &reported) == nil {
		reported.update(&a.usage)
	}
}

// Usage implements [client.Decoder].
func (a *responseDecoder) Usage() model.Usage { return a.usage }

// Response implements [client.Decoder].
func (a *responseDecoder) Response() model.Response {
	response := model.Response{Text: a.text.String(), Usage: a.usage, Cut: a.Cut, Refusal: a.Refusal}
	for _, b := range a.blocks {
		switch b.Type {
		case "text":
			response.Parts = append(response.Parts, model.Part{Type: model.PartText, Text: b.content.String()})
		case "tool_use":
			response.ToolCalls = append(response.ToolCalls, b.call())
			response.Parts = append(response.Parts, model.Part{Type: model.PartToolCall})
		case "thinking", "redacted_thinking":
			b.Thinking += b.content.String()
			b.Signature = cmp.Or(b.signature.String(), b.Signature)
			state, _ := b.thinkingBlock().MarshalJSON() // encoding strings cannot fail
			response.Parts = append(response.Parts, model.Part{
				Type:   model.PartState,
				Name:   b.Type,
				State:  state,
				Origin: a.origin,
			})
		default:
			// A paused response is sent back so that the provider continues it, and must then include the blocks of its
			// hosted tools. In a finished response they are not needed.
			if b.hosted != nil && a.Paused() {
				response.Parts = append(response.Parts, model.Part{
					Type:   model.PartState,
					Name:   client.PartPaused,
					State:  b.hostedBlock(),
					Origin: a.origin,
				})
			}
		}
	}
	return response
}

// hostedBlock returns the JSON of a hosted tool's block, with its "input" member set to the input that arrived in
// deltas.
func (b *openBlock) hostedBlock() json.RawMessage {
	var members map[string]json.RawMessage
	if input := []byte(b.arguments.Final()); json.Valid(input) && json.Unmarshal(b.hosted, &members) == nil {
		members["input"] = input
		whole, _ := json.Marshal(members) // every member is valid
		return whole
	}
	return b.hosted
}

func (b *openBlock) call() model.ToolCall {
	call := model.ToolCall{Name: b.Name, Arguments: b.arguments.Final()}
	// An ID with characters other than letters, digits, "_" and "-" would make the API reject the next request. Leave
	// such an ID empty, and the client generates one.
	if endpoint.IsPlain(b.ID) {
		call.ID = b.ID
	}
	if call.Arguments == "" && string(b.Input) != "null" {
		call.Arguments = string(b.Input)
	}
	return call
}

// usage holds the token counts that the API reports at the start of a response and updates at its end. An
// absent or null count was not reported.
//
// As in [model.Usage], Input excludes tokens read from or written to the cache.
type usage struct {
	Input      *int64 `json:"input_tokens"`
	Output     *int64 `json:"output_tokens"`
	CacheRead  *int64 `json:"cache_read_input_tokens"`
	CacheWrite *int64 `json:"cache_creation_input_tokens"`
	WritesOf   struct {
		OneHour *int64 `json:"ephemeral_1h_input_tokens"`
	} `json:"cache_creation"`
	OutputOf struct {
		Thinking *int64 `json:"thinking_tokens"`
	} `json:"output_tokens_details"`
}

// update overwrites each count in total that u reports.
func (u *usage) update(total *model.Usage) {
	if u == nil {
		return
	}
	for _, count := range []struct {
		reported *int64
		into     **int64
	}{
		{u.Input, &total.Input}, {u.Output, &total.Output}, {u.CacheRead, &total.CacheRead},
		{u.CacheWrite, &total.CacheWrite}, {u.WritesOf.OneHour, &total.CacheWrite1h}, {u.OutputOf.Thinking, &total.Reasoning},
	} {
		if count.reported != nil && *count.reported >= 0 {
			*count.into = count.reported
		}
	}
}
