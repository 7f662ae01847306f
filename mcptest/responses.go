package mcptest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"

	"github.com/tidwall/gjson"

	llm "github.com/psych-systems/psych-go/internal/llm/provider"
)

// responses is OpenAI's Responses API. It stores nothing between requests.
type responses struct{}

func (responses) parse(r *ModelRequest, raw []byte) (invalid string) {
	if !gjson.ValidBytes(raw) {
		return "Invalid body: failed to parse JSON value."
	}
	body := gjson.ParseBytes(raw)
	r.Model = body.Get("model").Str
	r.Stream = body.Get("stream").Bool()
	r.IncludeUsage = true
	r.MaxTokens = int(body.Get("max_output_tokens").Int())
	input := body.Get("input").Array()
	var sections []string
	for len(input) > 0 && input[0].Get("role").Str == "developer" {
		sections = append(sections, textOf(blocks(json.RawMessage(input[0].Get("content").Raw))))
		input = input[1:]
	}
	if instructions := body.Get("instructions").Str; instructions != "" {
		sections = append(sections, llm.UnframeCaller(instructions))
	}
	if len(sections) > 0 {
		r.Messages = append(r.Messages, systemMessage(sections))
	}
	for _, item := range input {
		r.addItem(item)
	}
	for i, tool := range body.Get("tools").Array() {
		if !tool.Get("name").Exists() {
			return fmt.Sprintf("Missing required parameter: 'tools[%d].name'.", i)
		}
		r.Tools = append(r.Tools, ModelTool{tool.Get("name").Str, tool.Get("description").Str, json.RawMessage(tool.Get("parameters").Raw)})
	}
	return r.invalid()
}

// addItem appends a Responses input item to Messages in its Chat Completions form.
func (r *ModelRequest) addItem(item gjson.Result) {
	read := func(content gjson.Result) string {
		if !content.IsArray() {
			return content.Str
		}
		r.Images += len(content.Get(`#(type=="input_image")#`).Array())
		return textOf(blocks(json.RawMessage(content.Raw)))
	}
	kind := item.Get("type").Str
	n := len(r.Messages)
	switch {
	case !item.IsObject():
		r.Messages = append(r.Messages, ModelMessage{Role: "user", Content: item.Str})
	case item.Get("role").Str == "assistant" && n > 0 && len(r.Messages[n-1].ToolCalls) > 0: // a turn's text may follow its calls
		r.Messages[n-1].Content += read(item.Get("content"))
	case kind == "", kind == "message":
		r.Messages = append(r.Messages, ModelMessage{Role: item.Get("role").Str, Content: read(item.Get("content"))})
	case kind == "function_call_output":
		content, failed := strings.CutPrefix(read(item.Get("output")), llm.FailureNotice)
		r.Messages = append(r.Messages, ModelMessage{Role: "tool", ToolCallID: item.Get("call_id").Str, Content: content, Failed: failed})
	case kind == "function_call":
		if n == 0 || r.Messages[n-1].Role != "assistant" {
			r.Messages = append(r.Messages, ModelMessage{Role: "assistant"})
		}
		last := &r.Messages[len(r.Messages)-1]
		last.ToolCalls = append(last.ToolCalls, ModelCall{item.Get("call_id").Str, item.Get("name").Str, item.Get("arguments").Str})
	}
}

func (responses) failure(status int, message string) object {
	return object{"error": openAIError(rejection{status: status, message: message})}
}

func (responses) event(raw string) string { return "event: error\ndata: " + raw + "\n\n" }

func responseObject(request ModelRequest, status string) object {
	return object{
		"id":     "resp_1",
		"object": "response",
		"model":  request.Model,
		"status": status,
		"error":  nil,
		"output": []object{},
	}
}

func responseCreated(request ModelRequest) string {
	return namedEvent(object{"type": "response.created", "response": responseObject(request, "in_progress")})
}

// failedStream reports an error after status 200, as the API does for context overflow.
func (responses) failedStream(request ModelRequest, r rejection) string {
	failed := responseObject(request, "failed")
	failed["error"] = object{"code": r.code, "message": r.message}
	return responseCreated(request) + namedEvent(object{"type": "error", "error": openAIError(r)}) +
		namedEvent(object{"type": "response.failed", "response": failed})
}

// outputItems returns the answer's items. The IDs of one response share a suffix.
func (a ModelAnswer) outputItems(request ModelRequest) []object {
	items := []object{}
	suffix := digest(a.state)
	if a.state != "" {
		item := object{"type": "reasoning", "id": "rs_" + suffix, "summary": []object{}}
		if gjson.GetBytes(request.Body, `include.#(=="reasoning.encrypted_content")`).Exists() {
			item["encrypted_content"] = a.state
		}
		items = append(items, item)
	}
	if a.text+a.refusal != "" {
		part := object{"type": "output_text", "text": a.text, "annotations": []object{}}
		if a.refusal != "" {
			part = object{"type": "refusal", "refusal": a.refusal}
		}
		items = append(items, object{
			"type":    "message",
			"id":      "msg_" + suffix,
			"role":    "assistant",
			"status":  "completed",
			"content": []object{part},
		})
	}
	for i, c := range a.calls {
		items = append(items, object{
			"type":      "function_call",
			"id":        fmt.Sprintf("fc_%d_%s", i, suffix),
			"status":    "completed",
			"call_id":   c.ID,
			"name":      c.Name,
			"arguments": c.Arguments,
		})
	}
	return items
}

func (responses) completion(a ModelAnswer, request ModelRequest) object {
	whole := responseObject(request, "completed")
	whole["output"] = a.outputItems(request)
	if reason := a.finishReason(); reason != "stop" && reason != "tool_calls" {
		if reason == "length" {
			reason = "max_output_tokens"
		}
		whole["status"] = "incomplete"
		whole["incomplete_details"] = object{"reason": reason}
	}
	if u := a.usage; u != nil {
		whole["usage"] = object{
			"input_tokens":          u.Prompt,
			"output_tokens":         u.Completion,
			"total_tokens":          u.Prompt + u.Completion,
			"input_tokens_details":  object{"cached_tokens": cmp.Or(u.Cached, new(0))},
			"output_tokens_details": object{"reasoning_tokens": cmp.Or(u.Reasoning, new(0))},
		}
	}
	return whole
}

func (r responses) chunks(a ModelAnswer, request ModelRequest) (chunks []string, end string) {
	chunks = []string{responseCreated(request)}
	for i, item := range a.outputItems(request) {
		added := maps.Clone(item)
		var kind string
		var deltas []string
		switch {
		case item["type"] == "reasoning":
			delete(added, "encrypted_content")
		case item["type"] == "function_call":
			added["arguments"] = ""
			kind = "function_call_arguments"
			deltas = splitInHalf(item["arguments"].(string))
		case a.refusal != "":
			added["content"] = []object{}
			kind = "refusal"
			deltas = splitText(a.refusal)
		default:
			added["content"] = []object{}
			kind = "output_text"
			deltas = splitText(a.text)
		}
		chunks[len(chunks)-1] += namedEvent(object{"type": "response.output_item.added", "output_index": i, "item": added})
		for _, delta := range deltas {
			chunks = append(chunks, namedEvent(object{
				"type":         "response." + kind + ".delta",
				"output_index": i,
				"item_id":      item["id"],
				"delta":        delta,
			}))
		}
		chunks[len(chunks)-1] += namedEvent(object{"type": "response.output_item.done", "output_index": i, "item": item})
	}
	whole := r.completion(a, request)
	return chunks, namedEvent(object{"type": "response." + whole["status"].(string), "response": whole})
}

func responsesSettings(body gjson.Result, _ signer) *rejection {
	unknown := unknownField(body, "model input instructions tools tool_choice parallel_tool_calls stream store include reasoning text "+
		"temperature top_p max_output_tokens metadata user service_tier truncation safety_identifier "+
		"prompt_cache_key prompt_cache_options prompt_cache_retention")
	switch limit := body.Get("max_output_tokens"); {
	case unknown != "":
		return unknownParameter(unknown)
	case body.Get("temperature").Exists() && body.Get("reasoning.effort").Str != "none":
		return unsupportedParameter("temperature")
	case limit.Exists() && limit.Int() < 16:
		return badRequest("Invalid 'max_output_tokens': integer below minimum value. Expected a value >= 16, but got %d instead.",
			limit.Int()).at("max_output_tokens", "integer_below_min_value")
	}
	return openAISchemas(body.Get("tools"))
}

func responsesItems(body gjson.Result, state signer) *rejection {
	items := append(body.Get("input").Array(), gjson.Result{})
	reasoning := ""
	for i, item := range items[:len(items)-1] {
		kind := item.Get("type").Str
		id := item.Get("id").Str
		callID := item.Get("call_id").Str
		required := "rs_" + id[strings.LastIndex(id, "_")+1:]
		switch {
		case kind == "reasoning":
			if rejected := checkReasoningItem(i, item, items[i+1], state); rejected != nil {
				return rejected
			}
			reasoning = "rs_" + digest(item.Get("encrypted_content").Str)
		case len(callID) > 64:
			return stringTooLong(fmt.Sprintf("input[%d].call_id", i), 64, len(callID))
		case kind == "function_call" && id != "" && !strings.HasPrefix(id, "fc"):
			return badRequest("Invalid 'input[%d].id': '%s'. Expected an ID that begins with 'fc'.", i, id)
		case id != "" && reasoning != required:
			return badRequest("Item '%s' of type '%s' was provided without its required 'reasoning' item: '%s'.", id, kind, required)
		case kind == "function_call_output" && !item.Get("output").Exists():
			return badRequest("Missing required parameter: 'input[%d].output'.", i)
		}
		supported := "'input_text', 'input_image' and 'input_file'"
		if item.Get("role").Str == "assistant" {
			supported = "'output_text' and 'refusal'"
		}
		for _, part := range append(item.Get("content.#.type").Array(), item.Get("output.#.type").Array()...) {
			if !strings.Contains(supported, "'"+part.Str+"'") {
				return badRequest("Invalid value: '%s'. Supported values are: %s.", part.Str, supported)
			}
		}
	}
	return nil
}

func checkReasoningItem(index int, item, next gjson.Result, state signer) *rejection {
	id := item.Get("id").Str
	content := item.Get("encrypted_content").Str
	switch {
	case !item.Get("summary").IsArray():
		return badRequest("Missing required parameter: 'input[%d].summary'.", index)
	case content == "":
		return &rejection{status: http.StatusNotFound, param: "input", message: fmt.Sprintf(
			"Item with id '%s' not found. Items are not persisted when `store` is set to false.", id)}
	case !state.issued(content):
		return badRequest("The encrypted content for item %s could not be verified.", id).at("", "invalid_encrypted_content")
	case next.Get("type").Str != "function_call" && next.Get("role").Str != "assistant":
		return badRequest("Item '%s' of type 'reasoning' was provided without its required following item.", id)
	}
	return nil
}
