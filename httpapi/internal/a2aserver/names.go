package a2aserver

import (
	"bytes"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// nestedFields lists, for the parameters and each object in them, the members that hold more of the protocol's fields.
// Any other member, such as data or metadata, belongs to the client.
var nestedFields = map[string]map[string]bool{"params": {"message": true, "configuration": true}, "message": {"parts": true}}

// withJSONNames returns parameters whose fields have their JSON names, such as taskId for task_id. The protocol's JSON
// is that of Protocol Buffers, whose readers accept both. Ignoring task_id would make a reply start a new task.
func withJSONNames(params []byte) []byte {
	if !hasProtoName("params", params) {
		return params
	}
	return appendRenamed(make([]byte, 0, len(params)), "params", params)
}

func hasProtoName(field string, value []byte) (found bool) {
	visit := func(object []byte) {
		_ = rawjson.EachMember(object, func(name, member []byte) { // decode reports a wrong type
			found = found || bytes.IndexByte(name, '_') > 0 || (nestedFields[field][string(name)] && hasProtoName(string(name), member))
		})
	}
	if field != "parts" || rawjson.EachElement(value, visit) != nil {
		visit(value)
	}
	return found
}

func appendRenamed(out []byte, field string, value []byte) []byte {
	switch first := rawjson.FirstByte(value); {
	case first == '[' && field == "parts":
		out := append(out, '[')
		separator := ""
		_ = rawjson.EachElement(value, func(part []byte) {
			out = appendRenamed(append(out, separator...), "part", part)
			separator = ","
		})
		return append(out, ']')
	case first == '{':
		out = append(out, '{')
		_ = rawjson.EachMember(value, func(name, member []byte) {
			out = rawjson.AppendMember(out, jsonName(string(name)), nil)
			if nestedFields[field][string(name)] {
				out = appendRenamed(out, string(name), member)
			} else {
				out = append(out, member...)
			}
		})
		return append(out, '}')
	default:
		return append(out, value...)
	}
}

// jsonName turns "history_length" into "historyLength".
func jsonName(name string) string {
	var b strings.Builder
	upper := false
	for _, letter := range name {
		if upper && 'a' <= letter && letter <= 'z' {
			letter += 'A' - 'a'
		}
		upper = letter == '_'
		if !upper {
			b.WriteRune(letter)
		}
	}
	return b.String()
}
