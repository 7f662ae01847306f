package anthropic

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"hash"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

var toolForm = endpoint.ToolForm{Schema: "input_schema", PlainProperties: true}

// blocks is a list of encoded JSON objects.
type blocks []json.RawMessage

// turn is one message of the API. It combines the content of consecutive messages that have the same role.
type turn struct {
	role    model.Role
	content blocks
}

// prefix encodes the tools, the system prompt and the messages of a request, and hashes them in that order.
//
// Newer models accept a thinking block back only if everything before it is unchanged, which is not so after a
// compaction or a change of tools. So the Origin of each stored thinking block includes a hash of the content that
// preceded it, and the block is omitted from a request in which that hash differs.
type prefix struct {
	// base identifies the API, the endpoint and the model. Each Origin starts with it.
	base string
	hash hash.Hash
	err  error
}

// add encodes an object, adds it to the hash and appends it to list. It stores any error in p.err.
func (p *prefix) add(list blocks, object client.Object) blocks {
	data, err := object.MarshalJSON()
	if err != nil {
		p.err = err
	}
	// The journal reformats call arguments, so the hash must ignore white space and escaping.
	_ = json.NewEncoder(p.hash).Encode(json.RawMessage(data)) // invalid only if err is set
	return append(list, data)
}

// addTool is like add for a tool that is already encoded. It must hash exactly the bytes that add would. Otherwise the
// hashes in stored thinking blocks would no longer match, and those blocks would be omitted.
func (p *prefix) addTool(list blocks, tool client.EncodedTool) blocks {
	p.hash.Write(tool.Compact)
	p.hash.Write([]byte("\n"))
	return append(list, tool.JSON)
}

func encodeTool(tool model.Tool) client.Object { return client.Object{}.WithTool(toolForm, tool) }

// origin returns the value of [model.Part.Origin] for a thinking block at the current position: p.base, followed by the
// hash of all content that has been added so far.
func (p *prefix) origin() string { return p.base + ":" + hex.EncodeToString(p.hash.Sum(nil)[:12]) }

// encode returns the body of a Messages request, and a function that makes a decoder for each attempt.
//
// If prompt caching is on, the body has up to three cache marks. One follows the tools and the stable part of the system
// prompt, and one follows the last message. The third is where the previous request ended, because the provider searches
// only about twenty blocks back from a mark for a cached prefix. For a first request, see [client.Request.MarksCaller].
func encode(r client.Request) (client.Object, func() client.Decoder, error) {
	p := &prefix{base: r.Origin, hash: sha256.New()}
	var tools blocks
	for _, tool := range r.EncodedTools {
		tools = p.addTool(tools, tool)
	}
	if field, _ := toolStreaming(r); field {
		addEagerField(tools)
	}
	stable, caller := p.addSystem(r)
	system := append(stable.list(true, r.CacheControl), caller.list(r.MarksCaller(), r.CacheControl)...)
	history := r.Quirks.Alternate(r.Messages)
	bound := r.Quirks.Has(boundThinking) || bindingModel.MatchString(r.Model)
	// A Run keeps the encoded messages of its previous request together with the state of the hash after them, so that each
	// turn encodes and hashes only the newer ones.
	end := unmarkedPrefix(history, r.Reusable(history))
	messages, state, err := r.Reuse(p.origin()+strconv.FormatBool(bound), history[:end], func(from int, state any) ([]any, any) {
		p.restore(state)
		return encodeTurns(p.addMessages(history[from:end], bound), nil), *p
	})
	p.restore(state)
	messages = append(messages, encodeTurns(p.addMessages(history[end:], bound), r.CacheControl)...)
	if err = cmp.Or(err, p.err); err != nil {
		return nil, nil, err
	}
	body := settings(r).Optional("tools", tools.list(stable == nil, r.CacheControl)).Optional("system", system).
		With("messages", messages).With("stream", true)
	if r.NoToolCalls && body.Has("tools") {
		body = body.With("tool_choice", client.Typed("none"))
	}
	ending := client.Ending{Resettable: r.OnReset != nil}
	hidesCalls := len(r.Tools) > 0 && !client.IsClaude(r.Model)
	onReasoning := r.OnReasoning
	return body, func() client.Decoder {
		return &responseDecoder{
			Ending:     ending,
			origin:     p.origin(),
			byKey:      map[blockKey]*openBlock{},
			hidesCalls: hidesCalls,
			shown:      client.ReasoningStream{Deliver: onReasoning},
		}
	}, nil
}

// addSystem encodes the system prompt. For Claude, the caller's instructions get a block of their own, so that a cache mark
// can precede them. Each result has at most one block.
func (p *prefix) addSystem(r client.Request) (stable, caller blocks) {
	addText := func(text string) blocks {
		if strings.TrimSpace(text) == "" {
			return nil
		}
		return p.add(nil, client.Typed("text").With("text", text))
	}
	if r.CacheControl == nil || !client.IsClaude(r.Model) {
		return addText(r.System), nil
	}
	stable = addText(r.SystemParts.Stable)
	caller = addText(r.SystemParts.Caller)
	return stable, caller
}

// restore sets p's hash to the hash in saved. saved is the prefix that [client.Request.Reuse] stored with the JSON of
// the conversation's first messages. Hashing then continues after those messages, without encoding them again. restore
// clones the hash, because a later request may need the stored one. It does nothing if saved is nil.
func (p *prefix) restore(saved any) {
	if saved, ok := saved.(prefix); ok {
		clone, err := saved.hash.(hash.Cloner).Clone()
		p.hash = clone
		p.err = cmp.Or(p.err, saved.err, err)
	}
}

// unmarkedPrefix returns how many of the first messages can be encoded once and reused in later requests. The result is
// at most limit.
//
// Cache marks go on the last turn and the third from last, and move with each request, so those turns cannot be reused.
// Also, the messages that form one turn must stay together. So the result is the index of the second assistant response
// from the end, or of an earlier one. For the roles user, assistant, tool, assistant, tool, the result is 1.
func unmarkedPrefix(messages []model.Message, limit int) int {
	// A message may produce no blocks, for example if it has only thinking that is omitted. Its neighbors would then
	// merge into one turn, so do not split the history next to such a message.
	hasBlocks := func(message model.Message) bool {
		isPlainText := len(message.Parts) == 0 && !client.IsBlank(message)
		return message.Role == model.RoleTool || len(message.ToolCalls) > 0 || isPlainText
	}
	for i, responses := len(messages)-1, 0; i > 0 && limit > 0; i-- {
		startsResponse := messages[i].Role == model.RoleAssistant && messages[i-1].Role != model.RoleAssistant
		if startsResponse && hasBlocks(messages[i]) && hasBlocks(messages[i-1]) {
			responses++
			if responses >= 2 && i <= limit {
				return i
			}
		}
	}
	return 0
}

// encodeTurns returns the API's messages, with cache marks if control is not nil.
func encodeTurns(turns []turn, control client.Object) (messages []any) {
	for i, t := range turns {
		marked := t.role == model.RoleUser && (i == len(turns)-1 || i == len(turns)-3)
		messages = append(messages, client.NewObject("role", t.role).With("content", t.content.list(marked, control)))
	}
	return messages
}

// list returns the blocks, with a cache mark on the last one if marked is set and control is not nil.
func (b blocks) list(marked bool, control client.Object) (list []any) {
	for i, data := range b {
		if marked && control != nil && i == len(b)-1 {
			mark, _ := control.MarshalJSON() // encoding strings cannot fail
			data = slices.Concat(data[:len(data)-1], []byte(`,"cache_control":`), mark, []byte("}"))
		}
		list = append(list, data)
	}
	return list
}

// addMessages encodes messages and groups them into turns. The API has no tool role, so a result becomes a block of a user
// turn. If bound is set, thinking blocks whose preceding content has changed are omitted; see [prefix].
func (p *prefix) addMessages(messages []model.Message, bound bool) (turns []turn) {
	for _, message := range messages {
		if client.IsEmptyReply(message) {
			continue
		}
		items := client.Content(message)
		if bound {
			origin := p.origin()
			items = slices.DeleteFunc(items, func(item client.Item) bool { return item.Type == model.PartState && item.Origin != origin })
		}
		role := message.Role
		content := contentBlocks(items)
		if role == model.RoleTool {
			role = model.RoleUser
			content = []client.Object{resultBlock(message, content)}
		}
		for _, object := range content {
			if len(turns) == 0 || turns[len(turns)-1].role != role {
				turns = append(turns, turn{role: role})
				p.hash.Write([]byte(role))
			}
			last := &turns[len(turns)-1]
			last.content = p.add(last.content, object)
		}
	}
	return turns
}

// resultBlock encodes a tool's result. The API accepts is_error only with text, so an error that has an image or a file,
// such as a screenshot of the failure, says in words that it is one.
func resultBlock(message model.Message, content []client.Object) client.Object {
	block := client.Typed("tool_result").With("tool_use_id", plainID(message.CallID))
	if message.Failed && client.HasMedia(message) {
		return block.With("content", slices.Insert(content, 0, client.Typed("text").With("text", "[The tool reported an error.]")))
	}
	return block.Optional("content", content).Optional("is_error", message.Failed)
}

func contentBlocks(items []client.Item) (content []client.Object) {
	for _, item := range items {
		switch item.Type {
		case model.PartText:
			if strings.TrimSpace(item.Text) != "" { // the API rejects blank text
				content = append(content, client.Typed("text").With("text", item.Text))
			}
		case model.PartImage:
			content = append(content, mediaBlock("image", item.Part))
		case model.PartFile:
			content = append(content, mediaBlock("document", item.Part).Optional("title", item.Name))
		case model.PartToolCall:
			content = append(content, client.Typed("tool_use").With("id", plainID(item.Call.ID)).
				With("name", endpoint.PlainName(item.Call.Name)).With("input", json.RawMessage(client.Arguments(item.Call))))
		case model.PartState:
			// A store may reformat the JSON of the block. Decoding and encoding it again gives the same bytes, and so the
			// same hash, in every request.
			var stored block
			if json.Unmarshal(item.State, &stored) == nil {
				content = append(content, stored.stateBlock())
			}
		}
	}
	return content
}

func mediaBlock(kind string, part model.Part) client.Object {
	return client.Typed(kind).With("source", client.Typed("base64").With("media_type", part.MediaType).With("data", client.Base64{Data: part.Data}))
}

// stateBlock encodes a block that was stored as provider state: a thinking block, or a hosted tool's call or result.
func (b block) stateBlock() (object client.Object) {
	if b.hosted == nil {
		return b.thinkingBlock()
	}
	for name, value := range gjson.ParseBytes(b.hosted).ForEach {
		object = object.With(name.Str, json.RawMessage(value.Raw))
	}
	return object
}

func (b block) thinkingBlock() client.Object {
	if b.Type == "redacted_thinking" {
		return b.extras.AppendTo(client.Typed(b.Type).With("data", b.Data))
	}
	return b.extras.AppendTo(client.Typed(b.Type).With("thinking", b.Thinking).With("signature", b.Signature))
}

// plainID returns a call ID that the API accepts. After a fallback, the history may have another provider's IDs, such as
// "functions.lookup:0". Those are replaced with a hash, so that a call and its result still match.
func plainID(id string) string {
	if id != "" && endpoint.IsPlain(id) {
		return id
	}
	sum := sha256.Sum256([]byte(id))
	return "call_" + hex.EncodeToString(sum[:12])
}
