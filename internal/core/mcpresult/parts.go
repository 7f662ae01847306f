package mcpresult

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/messages"
)

// binaryPart returns the data of an image, audio or embedded resource block, or nil.
func binaryPart(raw []byte, placeholder string) *messages.ContentPart {
	block, _ := readBlock(raw)
	part := &messages.ContentPart{Text: placeholder}
	switch {
	case block.kind == "resource" && !rawjson.Absent(block.resource):
		block, _ = readBlock(block.resource)
		block.data = block.blob
		if location, _, _ := strings.Cut(block.uri, "?"); location != "" && !strings.HasPrefix(location, "data:") {
			part.Name = excerpt(path.Base(location))
		}
	case block.kind != "image" && block.kind != "audio":
		return nil
	}
	if _, encoded, isURI := strings.Cut(block.data, ";base64,"); isURI {
		block.data = encoded
	}
	data, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(block.data, "=\r\n"))
	if err != nil || len(data) == 0 {
		return nil
	}
	part.Data, part.MediaType = data, excerpt(block.mimeType)
	return part
}

// containsJSON reports whether one of the texts is the given JSON value, in any formatting.
func containsJSON(texts []string, encoded []byte) bool {
	if slices.Contains(texts, string(encoded)) {
		return true
	}
	value := rawjson.Decode(encoded)
	return slices.ContainsFunc(texts, func(text string) bool {
		return value == text || json.Valid([]byte(text)) && equalJSON(rawjson.Decode([]byte(text)), value)
	})
}

// equalJSON compares integers by their digits, because long IDs do not fit a float64.
func equalJSON(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, equalJSON)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, equalJSON)
	case json.Number:
		b, _ := b.(json.Number)
		x, _ := a.Float64()
		y, err := b.Float64()
		return a == b || err == nil && x == y && strings.ContainsAny(string(a+b), ".eE")
	default:
		return a == b
	}
}
