package client

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// StreamedArguments collects the deltas of the arguments of one tool call. The zero value is ready to use.
type StreamedArguments struct {
	text strings.Builder
	// last is the offset in text of the last delta, and previous that of the delta before it. A blank delta does not count.
	previous, last int
}

// Add appends a delta.
func (a *StreamedArguments) Add(delta string) {
	if strings.TrimSpace(delta) != "" {
		a.previous = a.last
		a.last = a.text.Len()
	}
	a.text.WriteString(delta)
}

// Joined returns all deltas, one after another.
func (a *StreamedArguments) Joined() string { return a.text.String() }

// Final returns the call's arguments, which are normally the joined deltas.
//
// Some endpoints repeat the arguments so far in each delta, or only in the last one, or start with "{}". The joined text is then
// invalid, and the last delta is the whole object. But a delta may also be an object by chance: an inner one in a response
// that was cut off, or a stray "{}" at the end. The tool would then run with the wrong arguments, so the last delta counts only
// if it repeats what came before.
func (a *StreamedArguments) Final() string {
	joined := a.text.String()
	before := joined[:a.last]
	last := joined[a.last:]
	repeats := strings.HasPrefix(last, joined[a.previous:a.last]) || strings.HasPrefix(last, before)
	if !repeats && HasArguments(before) {
		return joined
	}
	if a.last == 0 || rawjson.Valid([]byte(joined)) || !IsWholeObject(last) {
		return joined
	}
	return last
}

// HasArguments reports whether a call's arguments are more than a placeholder, which is a blank text or "{}".
func HasArguments(arguments string) bool {
	arguments = strings.TrimSpace(arguments)
	return arguments != "" && arguments != "{}"
}

// IsWholeObject reports whether arguments is a valid JSON object.
func IsWholeObject(arguments string) bool {
	data := []byte(arguments)
	return rawjson.FirstByte(data) == '{' && rawjson.Valid(data)
}
