package toolcall

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// PeerSchema is the input schema that a model sees for a peer: [AgentSchema] with the argument context. A peer is
// listed, pinned and approved with AgentSchema.
const PeerSchema = `{"type":"object","properties":{"task":{"type":"string","minLength":1,` +
	`"description":"The complete task. The agent sees nothing else of this conversation."},"context":{"type":"string",` +
	`"description":"Omit it to start a new exchange. To continue an earlier one, which the agent remembers, pass the context named at the end of its result."}},` +
	`"required":["task"],"additionalProperties":false}`

const (
	notePrefix, noteSuffix = `[To continue this exchange, set "context" to `, "]"
	// maxContextBytes keeps the note short enough to stay in the excerpt of a long result.
	maxContextBytes = 255
)

// ContextOf returns the context in the arguments of a call of a peer, or "".
func ContextOf(arguments []byte) string { return rawjson.Text(arguments, "context") }

// ContextNote returns the last line of a peer's successful result, such as
//
//	[To continue this exchange, set "context" to "c7"]
//
// The line is also the record that the conversation has received the context. ok is false for an ID that is empty or
// too long.
func ContextNote(id string) (note string, ok bool) {
	return notePrefix + string(rawjson.AppendQuoted(nil, id)) + noteSuffix, id != "" && len(id) <= maxContextBytes
}

// ResemblesContextNote reports whether a text contains the start of a [ContextNote].
func ResemblesContextNote(text string) bool { return strings.Contains(text, notePrefix) }

// CutContextNote splits a result into its content and the context in its last line. id is "" if there is no note.
func CutContextNote(result string) (content, id string) {
	end := strings.LastIndexByte(result, '\n')
	quoted, hasPrefix := strings.CutPrefix(result[end+1:], notePrefix)
	quoted, hasSuffix := strings.CutSuffix(quoted, noteSuffix)
	if end < 0 || !hasPrefix || !hasSuffix || !rawjson.Valid([]byte(quoted)) {
		return result, ""
	}
	return result[:end], rawjson.Text([]byte(quoted))
}
