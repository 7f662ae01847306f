package offer

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// shape is the JSON type that MCP specifies for an optional member of a tool definition, such as "title". It is used to
// remove null or mistyped members, because a single such member makes a strict client reject the whole tool list,
// including the other servers' tools.
type shape struct {
	// starts lists the bytes with which the JSON text of a valid value may start, such as "tf" for a boolean.
	starts  string
	members map[string]shape
	element *shape
}

var (
	stringShape  = shape{starts: `"`}
	booleanShape = shape{starts: "tf"}
	objectShape  = shape{starts: "{"}
	stringsShape = shape{starts: "[", element: &stringShape}
	iconShape    = objectWith(map[string]shape{"mimeType": stringShape, "sizes": stringsShape, "theme": stringShape})
	toolShape    = objectWith(map[string]shape{
		"title":        stringShape,
		"description":  stringShape,
		"_meta":        objectShape,
		"icons":        {starts: "[", element: &iconShape},
		"execution":    objectWith(map[string]shape{"taskSupport": stringShape}),
		"outputSchema": objectWith(map[string]shape{"properties": objectShape, "required": stringsShape}),
		"annotations": objectWith(map[string]shape{
			"title":           stringShape,
			"readOnlyHint":    booleanShape,
			"destructiveHint": booleanShape,
			"idempotentHint":  booleanShape,
			"openWorldHint":   booleanShape,
		}),
	})
)

func objectWith(members map[string]shape) shape { return shape{starts: "{", members: members} }

// accepts reports whether the JSON text value has the type that s describes, judging only by its first byte. The zero
// shape accepts any value.
func (s shape) accepts(value []byte) bool {
	return s.starts == "" || strings.IndexByte(s.starts, value[0]) >= 0
}

// appendValid appends the JSON text value to out, without any nested members or array elements that have the wrong
// type. value must be valid JSON that s accepts.
func (s shape) appendValid(out, value []byte) []byte {
	switch {
	case s.members != nil:
		out = append(out, '{')
		_ = rawjson.EachMember(value, func(name, value []byte) { out = s.appendMember(out, string(name), value) })
		return append(out, '}')
	case s.element != nil:
		out = append(out, '[')
		separator := ""
		_ = rawjson.EachElement(value, func(value []byte) {
			if s.element.accepts(value) {
				out = s.element.appendValid(append(out, separator...), value)
				separator = ","
			}
		})
		return append(out, ']')
	default:
		return append(out, value...)
	}
}

// appendMember appends the member name with the given value to object, the text of a JSON object that has no closing
// brace yet. It returns object unchanged if s specifies another type for that member.
func (s shape) appendMember(object []byte, name string, value []byte) []byte {
	if member := s.members[name]; member.accepts(value) {
		return member.appendValid(rawjson.AppendMember(object, name, nil), value)
	}
	return object
}
