package mcptest

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// commonChatFields are the request fields that all strict providers accept.
const commonChatFields = "model messages tools tool_choice parallel_tool_calls stream temperature top_p stop n " +
	"response_format max_tokens reasoning_effort presence_penalty "

// unknownField returns the first member of an object that is not among the space-separated
// names, or "".
func unknownField(value gjson.Result, names string) (unknown string) {
	known := strings.Fields(names)
	value.ForEach(func(key, _ gjson.Result) bool {
		if !slices.Contains(known, key.Str) {
			unknown = key.Str
		}
		return unknown == ""
	})
	return unknown
}

func hasImage(message gjson.Result) bool { return message.Get(`content.#(type=="image_url")`).Exists() }

// currentTurn returns the messages after the last user message.
func currentTurn(body gjson.Result) []gjson.Result {
	messages := body.Get("messages").Array()
	for i, m := range slices.Backward(messages) {
		if m.Get("role").Str == "user" {
			return messages[i+1:]
		}
	}
	return messages
}

func unknownParameter(name string) *rejection {
	return badRequest("Unknown parameter: '%s'.", name).at(name, "unknown_parameter")
}

func unsupportedParameter(name string) *rejection {
	return badRequest("Unsupported parameter: '%s' is not supported with this model.", name).at(name, "unsupported_parameter")
}

func stringTooLong(param string, limit, length int) *rejection {
	return badRequest("Invalid '%s': string too long. Expected a string with maximum length %d, but got a string with length %d instead.",
		param, limit, length).at(param, "string_above_max_length")
}

func openAISettings(body gjson.Result, _ signer) *rejection {
	unknown := unknownField(body, commonChatFields+"stream_options max_completion_tokens frequency_penalty seed store metadata user "+
		"service_tier verbosity prompt_cache_key prompt_cache_retention safety_identifier logit_bias logprobs top_logprobs prediction")
	temperature := body.Get("temperature")
	tools := body.Get("tools.#").Int()
	switch {
	case unknown != "":
		return unknownParameter(unknown)
	case body.Get("max_tokens").Exists():
		rejected := unsupportedParameter("max_tokens")
		rejected.message += " Use 'max_completion_tokens' instead."
		return rejected
	case temperature.Exists() && temperature.Num != 1 && body.Get("reasoning_effort").Str != "none":
		return badRequest("Unsupported value: 'temperature' does not support %v with this model. Only the default (1) value is supported.",
			temperature.Num).at("temperature", "unsupported_value")
	case tools > 128:
		return badRequest("Invalid 'tools': array too long. Expected an array with maximum length 128, but got an array with length %d instead.",
			tools).at("tools", "array_above_max_length")
	}
	return openAISchemas(body.Get("tools.#.function"))
}

func openAISchemas(functions gjson.Result) *rejection {
	for _, function := range functions.Array() {
		schema := function.Get("parameters")
		if schema.Exists() && (schema.Get("type").Str != "object" || hasMember(schema, "oneOf", "anyOf", "allOf", "enum", "not")) {
			return badRequest("Invalid schema for function '%s': schema must have type 'object' and not have "+
				"'oneOf'/'anyOf'/'allOf'/'enum'/'not' at the top level.", function.Get("name").Str).at("tools", "invalid_function_parameters")
		}
	}
	return nil
}

func hasMember(value gjson.Result, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return value.Get(name).Exists() })
}

func openAIMessages(body gjson.Result, _ signer) *rejection {
	for i, m := range body.Get("messages").Array() {
		calls := m.Get("tool_calls").Array()
		if len(calls) == 0 && m.Get("content").Type == gjson.Null {
			return badRequest("Invalid value for 'content': expected a string, got null.").at(fmt.Sprintf("messages.[%d].content", i), "")
		}
		for j, call := range calls {
			if length := len(call.Get("id").Str); length > 40 {
				return stringTooLong(fmt.Sprintf("messages[%d].tool_calls[%d].id", i, j), 40, length)
			}
		}
	}
	return nil
}

func userImagesOnly(body gjson.Result, _ signer) *rejection {
	for i, m := range body.Get("messages").Array() {
		if role := m.Get("role").Str; role != "user" && hasImage(m) {
			return badRequest("Invalid 'messages[%d]'. Image URLs are only allowed for messages with role 'user', "+
				"but this message with role '%s' contains an image URL.", i, role)
		}
	}
	return nil
}

func toolsNeedResponses(body gjson.Result, _ signer) *rejection {
	if !body.Get("tools.0").Exists() || body.Get("reasoning_effort").Str == "none" {
		return nil
	}
	return badRequest("Function tools with reasoning_effort are not supported for %s in /v1/chat/completions. "+
		"To use function tools, use /v1/responses or set reasoning_effort to 'none'.", body.Get("model").Str).at("reasoning_effort", "")
}

func geminiFields(body gjson.Result, _ signer) *rejection {
	if name := unknownField(body, commonChatFields+"stream_options max_completion_tokens extra_body user service_tier"); name != "" {
		return badRequest("Invalid JSON payload received. Unknown name %q: Cannot find field.", name)
	}
	if slices.ContainsFunc(body.Get(`messages.#(role=="tool")#`).Array(), hasImage) {
		return badRequest("Invalid content part type: image_url")
	}
	return nil
}

// geminiSignatures requires a signature on the first call of each step in the current turn.
// Google documents two placeholders for calls that another model made.
func geminiSignatures(body gjson.Result, state signer) *rejection {
	for i, m := range currentTurn(body) {
		call := m.Get("tool_calls.0")
		switch signature := call.Get("extra_content.google.thought_signature").Str; {
		case !call.Exists(), signature == "skip_thought_signature_validator", signature == "context_engineering_is_the_way_to_go":
		case signature == "":
			return badRequest("Function call is missing a thought_signature in functionCall parts. This is required for tools to work "+
				"correctly. Additional data, function call `default_api:%s` , position %d.", call.Get("function.name").Str, i+2)
		case !state.issued(signature):
			return badRequest("Corrupted thought signature.")
		}
	}
	return nil
}

// deepSeekMessages applies the strictest rules that users have reported for DeepSeek: in a request with tools,
// every assistant message needs reasoning_content, which may be empty.
func deepSeekMessages(body gjson.Result, _ signer) *rejection {
	messages := body.Get("messages").Array()
	if i := slices.IndexFunc(messages, hasImage); i >= 0 {
		return badRequest("Failed to deserialize the JSON body into the target type: messages[%d]: unknown variant `image_url`, expected `text`", i)
	}
	if !body.Get("tools.0").Exists() || body.Get("thinking.type").Str == "disabled" {
		return nil
	}
	for _, m := range messages {
		if m.Get("role").Str == "assistant" && m.Get("reasoning_content").Type != gjson.String {
			return badRequest("The `reasoning_content` in the thinking mode must be passed back to the API.")
		}
	}
	return nil
}

// openRouterDetails requires each assistant message with tool calls in the current turn to carry Gemini's
// signature, in a reasoning_details entry with the ID of the message's first call.
func openRouterDetails(body gjson.Result, state signer) *rejection {
	const reason = "Gemini models require OpenRouter reasoning details to be preserved in each request. Upstream error: %s"
	for _, m := range currentTurn(body) {
		id := m.Get("tool_calls.0.id").Str
		detail := m.Get(`reasoning_details.#(type=="reasoning.encrypted")`)
		switch signature := detail.Get("data").Str; {
		case id == "":
		case detail.Get("id").Str != id:
			return badRequest(reason, "Function call is missing a thought_signature in functionCall parts. This is required for tools to work correctly.")
		case signature != "skip_thought_signature_validator" && !state.issued(signature):
			return badRequest(reason, "Corrupted thought signature.")
		}
	}
	return nil
}

func mistralFields(body gjson.Result, _ signer) *rejection {
	extra := func(path string) *rejection {
		return &rejection{http.StatusUnprocessableEntity, "Extra inputs are not permitted", path, "extra_forbidden"}
	}
	if name := unknownField(body, commonChatFields+"frequency_penalty random_seed safe_prompt prompt_mode prediction metadata"); name != "" {
		return extra(name)
	}
	byRole := map[string]string{"assistant": "tool_calls prefix", "tool": "tool_call_id name"}
	for i, m := range body.Get("messages").Array() {
		role := m.Get("role").Str
		if name := unknownField(m, "role content "+byRole[role]); name != "" {
			return extra(fmt.Sprintf("messages.%d.%s.%s", i, role, name))
		}
	}
	return nil
}

var mistralCallID = regexp.MustCompile(`^[a-zA-Z0-9]{9}$`)

func mistralMessages(body gjson.Result, _ signer) *rejection {
	previous := ""
	for _, m := range body.Get("messages").Array() {
		role := m.Get("role").Str
		ids := m.Get("tool_calls.#.id").Array()
		switch {
		case previous == "tool" && (role == "user" || role == "system"), previous == "assistant" && role == "system":
			return badRequest("Unexpected role '%s' after role '%s'", role, previous).at("", "3230")
		case role == "assistant" && len(ids) == 0 && m.Get("content").String() == "":
			return badRequest("Assistant message must have either content or tool_calls, but not none.")
		}
		for _, id := range ids {
			if !mistralCallID.MatchString(id.Str) {
				return badRequest("Tool call id was %s but must be a-z, A-Z, 0-9, with a length of 9.", id.Str)
			}
		}
		previous = role
	}
	if previous == "assistant" {
		return badRequest("Expected last role User or Tool (or Assistant with prefix True) for serving but got assistant").at("", "3230")
	}
	return nil
}

func xAISettings(body gjson.Result, _ signer) *rejection {
	if body.Get("reasoning_effort").Exists() {
		return badRequest("Model %s does not support parameter reasoningEffort.", body.Get("model").Str)
	}
	return nil
}

func textOnly(body gjson.Result, _ signer) *rejection {
	if slices.ContainsFunc(body.Get("messages").Array(), hasImage) {
		return badRequest("%s is not a multimodal model", body.Get("model").Str)
	}
	return nil
}
