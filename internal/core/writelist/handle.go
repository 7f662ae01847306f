package writelist

import (
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/narrow"
)

// A list in a request has a size limit, but a model needs every write to finish a job that has stopped halfway. So a list
// that omits something names a handle, with which read_tool_output reads all the writes from the journal.

const (
	// conversationHandle reads the writes of a whole conversation.
	conversationHandle = "writes"
	// callHandlePrefix, followed by the ID of a model's call, reads the writes of that call's program or sub-agent.
	callHandlePrefix = conversationHandle + ":"
)

// Handle returns the handle of all the writes that one of a model's calls has led to. If callID is "", those are the writes
// of the whole conversation.
func Handle(callID string) string {
	if callID == "" {
		return conversationHandle
	}
	return callHandlePrefix + callID
}

// Hint returns the line that tells a model to read the [Handle] of a call. hasPrograms means that the model has run_code, and
// so need not copy hundreds of IDs into its next program.
func Hint(callID string, hasPrograms bool) string {
	handle := quote(Handle(callID))
	hint := fmt.Sprintf("%s with handle %s lists every call with its arguments and outcome.", narrow.ReadToolOutput, handle)
	if hasPrograms {
		hint += fmt.Sprintf(" A program can read it too: await %s(handle=%s) returns one JSON object per line, with tool, arguments and outcome.",
			narrow.ReadToolOutput, handle)
	}
	return "[" + hint + "]"
}

// ParseHandle reports whether a handle is one that [Handle] returns, and returns the ID of its call.
func ParseHandle(handle string) (callID string, ok bool) {
	if handle == conversationHandle {
		return "", true
	}
	return strings.CutPrefix(handle, callHandlePrefix)
}
