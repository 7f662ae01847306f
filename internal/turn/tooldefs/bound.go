package tooldefs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// WithoutArguments returns an input schema without the named top-level arguments. It also removes the definitions that only
// they have used, such as an enum of all customers. The rest keeps its order.
func WithoutArguments(schema json.RawMessage, names []string) json.RawMessage {
	rest := withoutNames(schema, names)
	for i, name := range names {
		rest = moveIfReferenced(rest, name, rawjson.Member(schema, "properties", name), fmt.Sprint("_shared", i))
	}
	return WithoutUnusedDefs(rest)
}

// withoutNames removes the arguments from a schema, and from its subschemas that describe the same object.
func withoutNames(schema []byte, names []string) []byte {
	inSubschema := func(subschema []byte) []byte { return withoutNames(subschema, names) }
	inObject := func(object []byte) []byte { return withoutMembers(object, names) }
	return mapMembers(schema, func(keyword string, value []byte) []byte {
		switch keyword {
		case "properties", "dependentSchemas", "default", "example":
			return inObject(value)
		case "required":
			return withoutStrings(value, names)
		case "dependentRequired", "dependencies":
			return mapMembers(inObject(value), func(_ string, list []byte) []byte { return withoutStrings(list, names) })
		case "allOf", "anyOf", "oneOf":
			return mapElements(value, inSubschema)
		case "if", "then", "else":
			return inSubschema(value)
		case "examples":
			return mapElements(value, inObject)
		default:
			return value
		}
	})
}

// moveIfReferenced handles a schema in which another argument refers to the removed one, as Zod writes for a type that is used
// twice. It adds the removed definition to $defs under key, and redirects the references.
func moveIfReferenced(schema []byte, name string, definition []byte, key string) []byte {
	moved := schema
	for _, end := range [...]string{`"`, "/"} {
		moved = bytes.ReplaceAll(moved, []byte(`"#/properties/`+name+end), []byte(`"#/$defs/`+key+end))
	}
	if bytes.Equal(moved, schema) {
		return schema
	}
	definitions := rawjson.Member(moved, "$defs")
	if !rawjson.IsObject(definitions) {
		definitions = []byte("{}")
	}
	return withMember(moved, "$defs", withMember(definitions, key, definition))
}

func withMember(object []byte, name string, value []byte) []byte {
	rest := withoutMembers(object, []string{name})
	return append(rawjson.AppendMember(rest[:len(rest)-1], name, value), '}')
}

func withoutMembers(object []byte, names []string) []byte {
	return mapMembers(object, func(name string, value []byte) []byte {
		if slices.Contains(names, name) {
			return nil
		}
		return value
	})
}

// withoutStrings removes names from a list. It returns nil instead of an empty list, which some providers reject.
func withoutStrings(list []byte, names []string) []byte {
	rest := mapElements(list, func(element []byte) []byte {
		if name, _ := rawjson.String(element); slices.Contains(names, name) {
			return nil
		}
		return element
	})
	if string(rest) == "[]" {
		return nil
	}
	return rest
}

// mapMembers replaces each value of an object, and omits the members for which replace returns nil. It returns any other
// JSON value unchanged.
func mapMembers(object []byte, replace func(name string, value []byte) []byte) []byte {
	out := []byte{'{'}
	err := rawjson.EachMember(object, func(name, value []byte) {
		if value = replace(string(name), value); value != nil {
			out = rawjson.AppendMember(out, string(name), value)
		}
	})
	if err != nil {
		return object
	}
	return append(out, '}')
}

// mapElements is like [mapMembers], for an array.
func mapElements(array []byte, replace func(element []byte) []byte) []byte {
	var elements [][]byte
	err := rawjson.EachElement(array, func(element []byte) {
		if element = replace(element); element != nil {
			elements = append(elements, element)
		}
	})
	if err != nil {
		return array
	}
	return fmt.Appendf(nil, "[%s]", bytes.Join(elements, []byte{','}))
}
