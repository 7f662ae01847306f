package openaichat

import (
	"cmp"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// setting is a field of the body that would change how the model responds.
type setting struct {
	name  string
	value []byte
}

// Check compares the request's settings with the Spec, which alone determines how the model responds. A setting that
// matches the Spec is accepted. One that differs is reported as ignored if it is a mere preference, such as
// "temperature": 0.2. It is an error if the client's code would depend on it, such as "tool_choice": "required".
func (r *Request) Check(definition spec.Spec) error {
	for _, s := range r.settings {
		switch {
		case s.isMet(definition):
		case s.isDemand():
			return agentrun.Invalid("%s is not supported with this value, because the Spec %s determines how the model responds; remove the field", s.name, r.Model)
		default:
			r.Ignore(s.name)
		}
		if s.name == "tool_choice" && s.asString() == "none" && len(r.Tools) > 0 {
			// The client does not expect a call.
			r.Tools = []journal.ClientTool{}
			r.toolError = nil
			r.Ignore("tools")
		}
	}
	r.settings = nil // the values are slices of the request body, which can now be freed
	if definition.ClientTools {
		return r.toolError
	}
	return nil
}

// asString returns the value if it is a string, and otherwise "".
func (s setting) asString() string {
	text, _ := rawjson.String(s.value)
	return text
}

// isDemand reports whether a client would misread a response that ignores the setting.
func (s setting) isDemand() bool {
	switch s.name {
	case "tool_choice", "function_call":
		return s.asString() != "none"
	case "response_format", "n", "logprobs", "top_logprobs", "modalities", "audio":
		return true
	default:
		return false
	}
}

// isMet reports whether the Spec already does what the setting requests. That includes the protocol's default values,
// which many clients send unasked.
func (s setting) isMet(definition spec.Spec) bool {
	settings := definition.Model
	number, err := strconv.ParseFloat(string(s.value), 64)
	isNumber := err == nil
	one := 1.0
	switch s.name {
	case "temperature":
		return isNumber && number == *cmp.Or(settings.Temperature, &one)
	case "top_p":
		return isNumber && number == *cmp.Or(settings.TopP, &one)
	case "max_tokens", "max_completion_tokens":
		return settings.MaxOutputTokens > 0 && number >= float64(settings.MaxOutputTokens)
	case "reasoning_effort":
		return settings.ReasoningEffort != "" && s.asString() == settings.ReasoningEffort
	case "frequency_penalty", "presence_penalty", "top_logprobs":
		return isNumber && number == 0
	case "n":
		return number == 1
	case "logprobs":
		return string(s.value) == "false"
	case "parallel_tool_calls":
		return string(s.value) == "true"
	case "tool_choice", "function_call":
		return s.asString() == "auto"
	case "modalities":
		return strings.Join(strings.Fields(string(s.value)), "") == `["text"]`
	case "response_format":
		return meetsFormat(s.value, []byte(definition.OutputSchema))
	default:
		return false
	}
}

// meetsFormat reports whether every response of a Spec with the given output schema has the requested format.
func meetsFormat(format, outputSchema []byte) bool {
	switch kind, _ := rawjson.String(rawjson.Member(format, "type")); kind {
	case "text":
		return true
	case "json_object":
		root, _ := rawjson.String(rawjson.Member(outputSchema, "type"))
		return root == "object"
	case "json_schema":
		var want, have any
		return json.Unmarshal(rawjson.Member(rawjson.Member(format, "json_schema"), "schema"), &want) == nil &&
			json.Unmarshal(outputSchema, &have) == nil && reflect.DeepEqual(want, have)
	default:
		return false
	}
}
