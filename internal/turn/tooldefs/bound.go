package tooldefs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// WithoutArguments returns an input schema without the arguments at the given paths. It also removes the definitions that
// only they have used, such as an enum of all customers. The rest keeps its order.
//
// It changes the targets of references in place, so no other argument may share the definition of an object on a path.
func WithoutArguments(schema json.RawMessage, paths [][]string) json.RawMessage {
	var removed []definition
	for _, path := range paths {
		r := removal{pending: []use{{"#", len(path)}}}
		for i := 0; i < len(r.pending); i++ { //nolint:intrange // without adds the references that it finds
			next := r.pending[i]
			pointer, _ := rawjson.PointerPath(next.reference) // follow has checked it
			schema = mapAt(schema, pointer, func(subschema []byte) []byte {
				return r.without(subschema, next.reference, path[len(path)-next.depth:])
			})
		}
		removed = append(removed, r.removed...)
	}
	for i, argument := range removed {
		schema = moveIfReferenced(schema, argument, fmt.Sprint("_shared", i))
	}
	return WithoutUnusedDefs(schema)
}

// WithoutAlternatives returns a schema without the elements of anyOf or oneOf that the JSON pointers name. It leaves a list
// as it is if a reference points into it, because the indexes would change.
func WithoutAlternatives(schema json.RawMessage, pointers [][]string) json.RawMessage {
	// Remove the last element first, so that the remaining pointers stay valid.
	pointers = slices.SortedFunc(slices.Values(pointers), func(a, b []string) int {
		return slices.CompareFunc(b, a, func(x, y string) int { return cmp.Or(len(x)-len(y), strings.Compare(x, y)) })
	})
	for _, pointer := range slices.CompactFunc(pointers, slices.Equal) {
		list := `"#/` + strings.Join(pointer[:len(pointer)-1], "/") + "/"
		if !bytes.Contains(schema, []byte(list)) {
			schema = withoutPath(schema, pointer)
		}
	}
	return schema
}

// removal removes one argument from a schema.
type removal struct {
	// pending holds the subschemas that describe an object on the argument's path.
	pending []use
	removed []definition
}

// use is a reference to the schema of an object. depth is the number of names from that object to the argument.
type use struct {
	reference string
	depth     int
}

// definition is a subschema, and the reference that names it.
type definition struct {
	reference string
	schema    []byte
}

func (r *removal) follow(reference string, depth int) {
	_, isLocal := rawjson.PointerPath(reference)
	if next := (use{reference, depth}); isLocal && !slices.Contains(r.pending, next) {
		r.pending = append(r.pending, next)
	}
}

// without removes the argument at path from the subschema that the reference at names, and from its parts that describe
// the same object.
func (r *removal) without(schema []byte, at string, path []string) []byte {
	inValue := func(value []byte) []byte { return withoutPath(value, path) }
	return rawjson.MapMembers(schema, func(keyword string, value []byte) []byte {
		switch keyword {
		case "properties":
			return r.withoutProperty(value, at+"/properties/"+path[0], path)
		case "$ref":
			r.follow(rawjson.Text(value), len(path))
		case "allOf", "anyOf", "oneOf":
			i := -1
			return mapElements(value, func(part []byte) []byte {
				i++
				return r.without(part, strings.Join([]string{at, keyword, strconv.Itoa(i)}, "/"), path)
			})
		case "if", "then", "else":
			return r.without(value, at+"/"+keyword, path)
		case "default", "example":
			return inValue(value)
		case "examples":
			return mapElements(value, inValue)
		}
		if len(path) > 1 {
			return value
		}
		return withoutRequirement(keyword, value, path[0])
	})
}

// withoutProperty is like [removal.without], for the value of the keyword properties. at names the property path[0].
func (r *removal) withoutProperty(properties []byte, at string, path []string) []byte {
	return rawjson.MapMembers(properties, func(name string, property []byte) []byte {
		switch {
		case name != path[0]:
			return property
		case len(path) > 1:
			return r.without(property, at, path[1:])
		default:
			r.removed = append(r.removed, definition{at, property})
			return nil
		}
	})
}

// withoutRequirement removes a name from the value of a keyword that requires members.
func withoutRequirement(keyword string, value []byte, name string) []byte {
	names := []string{name}
	switch keyword {
	case "required":
		return withoutStrings(value, names)
	case "dependentSchemas":
		return withoutMembers(value, names)
	case "dependentRequired", "dependencies":
		return rawjson.MapMembers(withoutMembers(value, names), func(_ string, list []byte) []byte { return withoutStrings(list, names) })
	default:
		return value
	}
}

// withoutPath removes a nested member from a value, such as an example.
func withoutPath(value []byte, path []string) []byte {
	return mapAt(value, path, func([]byte) []byte { return nil })
}

// mapAt replaces the value that the names of a JSON pointer lead to, if there is one. It removes it if replace returns nil.
func mapAt(value []byte, pointer []string, replace func([]byte) []byte) []byte {
	if len(pointer) == 0 {
		return replace(value)
	}
	inMember := func(name string, member []byte) []byte {
		if name != pointer[0] {
			return member
		}
		return mapAt(member, pointer[1:], replace)
	}
	if rawjson.FirstByte(value) != '[' {
		return rawjson.MapMembers(value, inMember)
	}
	i := -1
	return mapElements(value, func(element []byte) []byte {
		i++
		return inMember(strconv.Itoa(i), element)
	})
}

// moveIfReferenced handles a schema in which another argument refers to a removed one, as Zod writes for a type that is used
// twice. It adds the removed definition to $defs under key, and redirects the references.
func moveIfReferenced(schema []byte, removed definition, key string) []byte {
	moved := schema
	for _, end := range [...]string{`"`, "/"} {
		moved = bytes.ReplaceAll(moved, []byte(`"`+removed.reference+end), []byte(`"#/$defs/`+key+end))
	}
	if bytes.Equal(moved, schema) {
		return schema
	}
	definitions := rawjson.Member(moved, "$defs")
	if !rawjson.IsObject(definitions) {
		definitions = []byte("{}")
	}
	return withMember(moved, "$defs", withMember(definitions, key, removed.schema))
}

func withMember(object []byte, name string, value []byte) []byte {
	rest := withoutMembers(object, []string{name})
	return append(rawjson.AppendMember(rest[:len(rest)-1], name, value), '}')
}

func withoutMembers(object []byte, names []string) []byte {
	return rawjson.MapMembers(object, func(name string, value []byte) []byte {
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

// mapElements is like [rawjson.MapMembers], for an array.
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
