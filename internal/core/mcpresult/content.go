package mcpresult

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/messages"
)

// silentError is the text of an error result that has none of its own.
const silentError = "The tool reported an error without saying what went wrong."

// markMistyped turns a result into an error because one of its fields has an invalid value. It keeps the
// content and appends a warning.
func markMistyped(result *messages.ToolResult, field string, value []byte) {
	warning := fmt.Sprintf("[the server sent an invalid %s value: %s; the call may have taken effect]", field, excerpt(string(value)))
	result.IsError, result.Text = true, strings.TrimPrefix(result.Text+"\n"+warning, "\n")
	if result.Parts != nil {
		result.Parts = append(result.Parts, &messages.ContentPart{Text: warning})
	}
}

// render fills in a result from its content. Text contains the text blocks unchanged and a placeholder line
// for each other block. If no block has text, the structured value is used.
func render(content []byte, result *messages.ToolResult) {
	var parts []string
	var binaries map[int]*messages.ContentPart
	spoken, structured := false, result.GetStructured()
	block := func(raw []byte) {
		text, isText := renderBlock(raw)
		if text == "" {
			return
		}
		if isText {
			spoken = true
		} else if binary := binaryPart(raw, text); binary != nil {
			if binaries == nil {
				binaries = map[int]*messages.ContentPart{}
			}
			binaries[len(parts)] = binary
		}
		parts = append(parts, text)
	}
	switch rawjson.FirstByte(content) {
	case '[':
		_ = rawjson.EachElement(content, block)
	case '"', '{':
		block(content)
	default:
		if !rawjson.Absent(content) {
			block(content)
		}
	}
	if !spoken && len(structured) > 0 {
		parts = append(parts, rawjson.ValidText(structured))
	}
	result.Text = strings.Join(parts, "\n")
	result.StructuredDiffers = spoken && !rawjson.Absent(structured) && !containsJSON(parts, structured)
	for i := 0; binaries != nil && i < len(parts); i++ {
		result.Parts = append(result.Parts, cmp.Or(binaries[i], &messages.ContentPart{Text: parts[i]}))
	}
}

// contentBlock is a content block of any type.
type contentBlock struct {
	kind, text, data, blob, mimeType, uri, name string
	hasText                                     bool
	resource                                    []byte
}

func readBlock(raw []byte) (b contentBlock, ok bool) {
	return b, rawjson.EachMember(raw, func(name, value []byte) {
		switch string(name) {
		case "type":
			b.kind, _ = rawjson.String(value)
		case "text":
			if b.text, b.hasText = rawjson.String(value); !b.hasText && !rawjson.Absent(value) {
				b.text, b.hasText = rawjson.ValidText(value), true
			}
		case "data":
			b.data, _ = rawjson.String(value)
		case "blob":
			b.blob, _ = rawjson.String(value)
		case "mimeType":
			b.mimeType, _ = rawjson.String(value)
		case "uri":
			b.uri, _ = rawjson.String(value)
		case "name":
			b.name, _ = rawjson.String(value)
		case "resource":
			b.resource = value
		}
	}) == nil
}

// renderBlock returns a block as text. isText is false if the text is a placeholder.
func renderBlock(raw []byte) (text string, isText bool) {
	if text, ok := rawjson.String(raw); ok {
		return text, true
	}
	if rawjson.Absent(raw) {
		return "[an empty content block]", false
	}
	b, ok := readBlock(raw)
	if !ok {
		return "[invalid content block: " + excerpt(string(raw)) + "]", false
	}
	if b.kind == "" && b.data == "" && b.blob == "" && b.resource == nil { // plain data instead of a block
		return rawjson.ValidText(raw), true
	}
	switch b.kind {
	case "text":
		if b.hasText {
			return b.text, true
		}
		members := 0
		if _ = rawjson.EachMember(raw, func(_, value []byte) {
			if !rawjson.Absent(value) {
				members++
			}
		}); members > 1 { // the text is under another name
			return rawjson.ValidText(raw), true
		}
		return "[a text block without text]", false
	case "image", "audio":
		return placeholderLine(b.kind, b.mimeType, decodedSize(b.data), b.uri), false
	case "resource_link":
		return placeholderLine("link to a resource", b.mimeType, -1, cmp.Or(b.uri, b.name)), false
	case "resource":
		return renderResource(b.resource)
	default:
		return placeholderLine(fmt.Sprintf("content of type %q", excerpt(b.kind)), b.mimeType, len(raw), b.uri), false
	}
}

// renderResource returns the text of an embedded resource, or a placeholder.
func renderResource(raw []byte) (text string, isText bool) {
	if rawjson.Absent(raw) {
		return "[an embedded resource without content]", false
	}
	b, ok := readBlock(raw)
	if !ok {
		return "[invalid embedded resource: " + excerpt(string(raw)) + "]", false
	}
	if b.hasText {
		return b.text, true
	}
	if strings.HasPrefix(strings.ToLower(strings.TrimSpace(b.mimeType)), "text/") {
		if decoded, err := base64.StdEncoding.DecodeString(b.blob); err == nil && len(decoded) > 0 && utf8.Valid(decoded) {
			return string(decoded), true
		}
	}
	return placeholderLine("embedded resource", b.mimeType, decodedSize(b.blob), b.uri), false
}

// placeholderLine describes omitted content by its kind, MIME type, size and URI. It never includes the
// content.
func placeholderLine(what, mimeType string, size int, uri string) string {
	var line strings.Builder
	line.WriteString("[" + what)
	if media := excerpt(mimeType); media != "" {
		line.WriteString(", " + media)
	}
	if size >= 0 {
		fmt.Fprintf(&line, ", %d bytes", size)
	}
	if scheme, _, inline := strings.Cut(uri, ","); inline && strings.HasPrefix(strings.ToLower(uri), "data:") {
		uri = scheme // a data URI is its content
	}
	if uri = excerpt(uri); uri != "" {
		line.WriteString(", " + uri)
	}
	line.WriteString("]")
	return line.String()
}

// decodedSize returns the decoded length of base64 text, in bytes.
func decodedSize(text string) int {
	return len(strings.TrimRight(text, "=")) * 3 / 4
}
