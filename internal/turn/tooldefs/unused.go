package tooldefs

import (
	"encoding/json"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// sections lists the keywords that hold a schema's named subschemas.
var sections = []string{"$defs", "definitions"}

// WithoutUnusedDefs returns a schema without the members of its $defs and definitions to which no reference leads. Servers
// that are generated from OpenAPI repeat all of the API's types in each tool. The rest keeps its order.
//
// It returns the schema unchanged if a reference is not a JSON pointer into the schema itself, such as an anchor, because
// it then cannot know the target.
func WithoutUnusedDefs(schema json.RawMessage) json.RawMessage {
	top, isObject := rawjson.Decode(schema).(map[string]any)
	if !isObject {
		return schema
	}
	u := usage{unused: map[[2]string]any{}}
	for _, section := range sections {
		if defined, ok := top[section].(map[string]any); ok {
			delete(top, section)
			for name, definition := range defined {
				u.unused[[2]string{section, name}] = definition
			}
		}
	}
	u.pending = []any{top}
	for len(u.pending) > 0 && !u.uncertain {
		next := u.pending[0]
		u.pending = u.pending[1:]
		u.visit(next)
	}
	if u.uncertain || len(u.unused) == 0 {
		return schema
	}
	out := []byte{'{'}
	_ = rawjson.EachMember(schema, func(name, value []byte) { // it was decoded above
		if slices.Contains(sections, string(name)) && rawjson.IsObject(value) {
			value = u.used(string(name), value)
		}
		if value != nil {
			out = rawjson.AppendMember(out, string(name), value)
		}
	})
	return append(out, '}')
}

// usage follows the references of a schema.
type usage struct {
	// unused holds the definitions that no reference has named so far, by their section and name.
	unused map[[2]string]any
	// pending holds the values that are yet to be searched for references.
	pending []any
	// uncertain means that the target of a reference is unknown.
	uncertain bool
}

func (u *usage) visit(value any) {
	switch value := value.(type) {
	case []any:
		u.pending = append(u.pending, value...)
	case map[string]any:
		for name, member := range value {
			reference, isText := member.(string)
			if isText && (name == "$ref" || name == "$dynamicRef" || name == "$recursiveRef") {
				u.follow(reference)
			} else {
				u.pending = append(u.pending, member)
			}
		}
	}
}

func (u *usage) follow(reference string) {
	path, isLocal := rawjson.PointerPath(reference)
	if !isLocal || (len(path) == 1 && slices.Contains(sections, path[0])) {
		u.uncertain = true
		return
	}
	if len(path) < 2 {
		return
	}
	key := [2]string{path[0], path[1]}
	if definition, found := u.unused[key]; found {
		delete(u.unused, key)
		u.pending = append(u.pending, definition)
	}
}

// used returns the object with a section's definitions without the unused ones, or nil if none is left.
func (u *usage) used(section string, defined []byte) []byte {
	out := []byte{'{'}
	_ = rawjson.EachMember(defined, func(name, value []byte) { // the caller has checked that it is an object
		if _, unused := u.unused[[2]string{section, string(name)}]; !unused {
			out = rawjson.AppendMember(out, string(name), value)
		}
	})
	if len(out) == 1 {
		return nil
	}
	return append(out, '}')
}
