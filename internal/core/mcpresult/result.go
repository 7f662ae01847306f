// Package mcpresult reads the result of an MCP tool call and renders it as text and parts.
package mcpresult

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/messages"
)

// Fields holds the raw members of a result.
type Fields struct {
	// Type, InputRequests and RequestState belong to multi-round-trip requests.
	Type, InputRequests, RequestState []byte
	Content, Structured               []byte

	raw, isError, meta []byte
	// unknown is set if the result has nonstandard members. hasError is set if one of them is named "error".
	unknown, hasError bool
}

// Split finds the members of a result without decoding them. It fails unless raw is a valid JSON object.
func Split(raw []byte) (Fields, error) {
	f := Fields{raw: raw}
	err := rawjson.EachValidMember(raw, func(name, value []byte) {
		switch string(name) {
		case "content":
			f.Content = value
		case "structuredContent":
			f.Structured = value
		case "isError", "is_error":
			if !rawjson.IsSet(f.isError) {
				f.isError = value
			}
		case "resultType":
			f.Type = value
		case "inputRequests":
			f.InputRequests = value
		case "requestState":
			f.RequestState = value
		case "_meta":
			f.meta = value
		default:
			f.unknown = f.unknown || !rawjson.Absent(value)
			f.hasError = f.hasError || (string(name) == "error" && rawjson.IsSet(value))
		}
	})
	return f, err
}

// Render returns the result as a model reads it.
func (f *Fields) Render() *messages.ToolResult {
	result := &messages.ToolResult{IsError: rawjson.IsSet(f.isError), Structured: bytes.Clone(f.Structured)}
	render(f.Content, result)
	if result.Text == "" && (f.hasError || (f.unknown && rawjson.Absent(f.Content))) { // the payload is in nonstandard fields
		result.Text = JSONText(f.raw)
		result.IsError = result.IsError || f.hasError
	}
	if rawjson.IsSet(f.isError) && !strings.EqualFold(strings.Trim(string(f.isError), `"`), "true") {
		markMistyped(result, "isError", f.isError)
	}
	if !rawjson.Absent(f.Content) && strings.IndexByte(`[{"`, rawjson.FirstByte(f.Content)) < 0 {
		markMistyped(result, "content", f.Content)
	}
	if result.IsError && result.Text == "" {
		result.Text = silentError
	}
	return result
}

// StructuredAdds reports whether the structured value has information that the content lacks.
func (f *Fields) StructuredAdds() bool {
	return !rawjson.Absent(f.Structured) && render(f.Content, &messages.ToolResult{Structured: f.Structured})
}

// Verbatim returns the result as the raw JSON that the server sent. Text is set only for an error result, to
// an excerpt of the error.
func (f *Fields) Verbatim() *messages.ToolResult {
	result := &messages.ToolResult{Raw: f.raw}
	if !utf8.Valid(f.raw) {
		result.Raw = []byte(rawjson.ValidText(f.raw))
	}
	if text, isError := f.ErrorText(); isError {
		result.IsError = true
		result.Text = excerpt(text)
	}
	return result
}

// ErrorText reports whether [Fields.Render] treats the result as an error, and if so returns its text. It does not render an
// ordinary success.
func (f *Fields) ErrorText() (text string, isError bool) {
	if !rawjson.IsSet(f.isError) && !f.hasError && rawjson.FirstByte(f.Content) == '[' {
		return "", false
	}
	rendered := f.Render()
	if !rendered.GetIsError() {
		return "", false
	}
	return rendered.GetText(), true
}

// maxExcerpt limits a server's text in a placeholder or message, in runes.
const maxExcerpt = 300

func excerpt(text string) string { return truncate.Line(text, maxExcerpt) }
