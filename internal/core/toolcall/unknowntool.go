package toolcall

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

// The protocol has no code for a call of a tool that does not exist. The SDKs use that for invalid params, or a result with
// isError, and these wordings:
//
//	Unknown tool: refund
//	unknown tool "refund"
//	MCP error -32602: Tool refund not found
//	tool 'refund' not found: tool not found
//
// A colon after the name starts the tool's own error, as in the Python SDK's "Error executing tool refund: not found".
var unknownToolWording = lazyregexp.New(`(?i)\b(?:(?:unknown|no such) tool\b|tool\s+(?:\S*[^\s:]\s+)?(?:is |was )?(?:not found|not registered|disabled|does not exist))`)

// maxUnknownToolBytes is how much of an error's text is searched.
const maxUnknownToolBytes = 300

// ErrorSaysUnknownTool reports whether the message of a JSON-RPC error says that the server lacks the called tool.
func ErrorSaysUnknownTool(message string) bool {
	return unknownToolWording.MatchString(message[:min(len(message), maxUnknownToolBytes)])
}

// ResultSaysUnknownTool is like [ErrorSaysUnknownTool] for the text of a result with isError. Such a text usually comes from
// the tool itself, and may be about some other tool, so it must also name the called one.
func ResultSaysUnknownTool(text, tool string) bool {
	text = text[:min(len(text), maxUnknownToolBytes)]
	isName := func(word string) bool { return strings.Trim(word, "'\"`[]().,:;") == tool }
	return unknownToolWording.MatchString(text) && slices.ContainsFunc(strings.Fields(text), isName)
}
