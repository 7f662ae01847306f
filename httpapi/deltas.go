package httpapi

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/visible"
)

// maxReusedDelta limits the buffer that a [deltaEncoder] keeps between events, in bytes.
const maxReusedDelta = 4 << 10

// deltaEncoder encodes the events text_delta and reasoning_delta exactly as [writeEvent] would. The deltas of one response
// differ only in their text, so it encodes the other fields once.
type deltaEncoder struct {
	// fields is the last event without its text, and head is its encoding up to where the text starts.
	fields liveEvent
	head   []byte
}

// encode returns the event for a delta, whose text must not be empty. The result is valid until the next call.
func (e *deltaEncoder) encode(delta liveEvent) []byte {
	text := delta.Text
	delta.Text = ""
	if delta != e.fields {
		object, _ := json.Marshal(delta) // strings and integers always encode
		e.fields = delta
		e.head = fmt.Appendf(nil, "event: %s\ndata: %s,\"text\":", delta.Type, visible.JSON(object[:len(object)-1]))
	}
	event := appendQuoted(e.head, text)
	event = append(event, "}\n\n"...)
	if cap(event) <= maxReusedDelta {
		e.head = event[:len(e.head)]
	}
	return event
}

// appendQuoted appends text as a JSON string.
func appendQuoted(out []byte, text string) []byte {
	if strings.ContainsFunc(text, mayNeedEscape) {
		quoted, _ := json.Marshal(text) // a string always encodes
		return append(out, visible.JSON(quoted)...)
	}
	out = append(out, '"')
	out = append(out, text...)
	return append(out, '"')
}

func mayNeedEscape(r rune) bool {
	return r < ' ' || r > '~' || r == '"' || r == '\\' || r == '<' || r == '>' || r == '&'
}
