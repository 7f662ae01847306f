package mcpwire

import (
	"bytes"
	"errors"
	"slices"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

// readTool parses one tool definition from a tool list, which must be valid JSON. It fails if the tool has no name, a
// description that is not a string or an input schema that is not an object. The returned tool's schema is a slice of
// raw, not a copy.
func readTool(raw []byte) (*messages.Tool, error) {
	tool := &messages.Tool{}
	others := []byte{'{'}
	var name, description, schema, annotations []byte
	err := rawjson.EachMember(raw, func(member, value []byte) {
		switch string(member) {
		case "name":
			name = value
			return
		case "description":
			description = value
			if !rawjson.Absent(value) && string(value) != `""` {
				return
			}
		case "inputSchema":
			schema = value
			return
		case "annotations":
			annotations = value
		}
		others = rawjson.AppendMember(others, string(member), value)
	})
	if err != nil {
		return nil, errors.New("it is not a JSON object")
	}
	var ok bool
	if tool.Name, ok = rawjson.String(name); !ok {
		return nil, errors.New("it has no name")
	}
	if tool.Description, ok = rawjson.String(description); !ok && !rawjson.Absent(description) {
		return tool, errors.New("its description is not a string")
	}
	if rawjson.FirstByte(schema) != '{' {
		return tool, errors.New("its input schema is not a JSON object")
	}
	tool.InputSchema = schema
	tool.OtherMembers = bytes.Clone(append(others, '}'))
	tool.Chars = int64(utf8.RuneCountInString(tool.Name) + utf8.RuneCountInString(tool.Description) + rawjson.Chars(schema))
	hints := readAnnotations(annotations)
	tool.Class = string(narrow.ClassOf(hints))
	tool.Idempotent = hints.Repeatable()
	return tool, nil
}

// readAnnotations parses the hints in a tool's annotations, such as readOnlyHint. It returns nil only if the tool has
// no annotations. A hint that is not a boolean counts as unset, and annotations that are not an object count as an
// object with no hints. So malformed annotations can never make a tool look read-only or safe to repeat.
func readAnnotations(raw []byte) *narrow.Annotations {
	if rawjson.Absent(raw) {
		return nil
	}
	hints := &narrow.Annotations{}
	if rawjson.EachMember(raw, func(name, value []byte) {
		switch string(name) {
		case "readOnlyHint":
			hints.ReadOnly = hint(value)
		case "destructiveHint":
			hints.Destructive = hint(value)
		case "idempotentHint":
			hints.Idempotent = hint(value)
		}
	}) != nil {
		return &narrow.Annotations{}
	}
	return hints
}

func hint(raw []byte) *bool {
	switch string(raw) {
	case "true":
		return new(true)
	case "false":
		return new(false)
	}
	return nil
}

// audienceOf reports who may call a tool, which may be nil: a model, and the server's pages (MCP Apps). Both
// may, unless _meta.ui.visibility is present. It then lists "model", "app", both or neither.
func audienceOf(tool *messages.Tool) (model, app bool) {
	visibility := gjson.GetBytes(rawjson.Member(tool.GetOtherMembers(), "_meta"), "ui.visibility")
	includes := func(name string) bool {
		return visibility.Type == gjson.Null || slices.ContainsFunc(visibility.Array(), func(audience gjson.Result) bool { return audience.Str == name })
	}
	return includes("model"), includes("app")
}
