package evalcase

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// RequestedArguments returns the arguments that a model or a program gave a tool, before any edit by an approver.
// For call_tool, they are those of its target. It returns {} if they are not a JSON object.
func RequestedArguments(call *journal.Call) JSON {
	arguments := []byte(strings.TrimSpace(call.Arguments))
	if call.Name == narrow.CallTool && rawjson.IsObject(arguments) {
		arguments = rawjson.Member(arguments, "arguments")
	}
	if !rawjson.IsObject(arguments) {
		return "{}"
	}
	return JSON(arguments)
}
