package schemacheck

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

const (
	// maxRepairDepth limits how deep Repair looks into a value, because each level scans it again.
	maxRepairDepth = 16
	// maxRepairSteps limits how many subschemas Repair visits.
	maxRepairSteps = 1 << 15
)

// Repair replaces each string that a schema rejects with the value that the string spells, if the schema declares that
// value's type and nothing is lost. For {"save": "true", "zip": "01234"} and a boolean and an integer, it returns
// {"save":true,"zip":"01234"}. It returns data itself, and false, if it changes nothing. The result is not validated.
func Repair(schema, data []byte) ([]byte, bool) {
	if !rawjson.Valid(data) || !hasSpelledValue(data) || tooLarge(schema) || rawjson.CheckUnambiguous(data) != nil {
		return data, false
	}
	r := repairer{steps: maxRepairSteps}
	if json.Unmarshal(schema, &r.root) != nil {
		return data, false
	}
	if repaired := r.value(r.forms(r.root, 0), data, 0); repaired != nil && r.steps > 0 && rawjson.Valid(repaired) {
		return repaired, true
	}
	return data, false
}

// hasSpelledValue reports whether a string in valid JSON spells another value. Most calls have none.
func hasSpelledValue(data []byte) bool {
	for at := 0; at < len(data); {
		end := rawjson.TokenEnd(data, at)
		if data[at] == '"' && strings.IndexByte(`{["-0123456789tfnTF \`, data[at+1]) >= 0 {
			text, _ := rawjson.String(data[at:end])
			if value, _ := spelled(text); value != nil {
				return true
			}
		}
		at = end
	}
	return false
}

// spelled returns the JSON value other than a string that text spells exactly, and the types that it has. It returns nil
// if there is none.
func spelled(text string) (value []byte, types []string) {
	text = strings.Trim(text, " \t\r\n")
	if text == "True" || text == "False" { // as a chat template prints Python's values
		text = strings.ToLower(text)
	}
	if value = []byte(text); text == "" || text[0] == '"' || !rawjson.Valid(value) {
		return nil, nil
	}
	if name, ok := typeByFirstByte[text[0]]; ok {
		return value, []string{name}
	}
	// Most servers read a number as a float64, which would round "12345678901234567890".
	n, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil || rawjson.DigestOf(value) != rawjson.DigestOf(strconv.AppendFloat(nil, n, 'g', -1, 64)):
		return nil, nil
	case n == float64(int64(n)):
		return value, []string{"number", "integer"}
	default:
		return value, []string{"number"}
	}
}

var typeByFirstByte = map[byte]string{'{': "object", '[': "array", 't': "boolean", 'f': "boolean", 'n': "null"}

// form is one alternative of a schema: subschemas that all apply to a value. An empty form accepts everything.
type form []map[string]any

// repairer reads only the keywords that declare a type. It ignores the others, so it may take a string to be valid that
// is not, but never the reverse.
type repairer struct {
	root  any
	steps int
}

// forms expands the references and combinators of a schema into alternatives.
func (r *repairer) forms(schema any, depth int) []form {
	object, _ := schema.(map[string]any)
	if r.steps--; schema == false {
		return nil
	} else if object == nil || depth > maxRepairDepth || r.steps <= 0 {
		return []form{nil}
	}
	forms := []form{{object}}
	if ref, ok := object["$ref"].(string); ok {
		forms = r.both(forms, r.forms(r.find(ref), depth+1))
	}
	for _, inner := range list(object["allOf"]) {
		forms = r.both(forms, r.forms(inner, depth+1))
	}
	for _, keyword := range []string{"anyOf", "oneOf"} {
		var either []form
		for _, inner := range list(object[keyword]) {
			either = append(either, r.forms(inner, depth+1)...)
		}
		if either != nil {
			forms = r.both(forms, either)
		}
	}
	return forms
}

// both returns the alternatives of a value that must match one of a and one of b.
func (r *repairer) both(a, b []form) (forms []form) {
	for _, x := range a {
		for _, y := range b {
			if r.steps -= 1 + len(x) + len(y); r.steps <= 0 {
				return nil
			}
			forms = append(forms, slices.Concat(x, y))
		}
	}
	return forms
}

// find resolves a reference within the document, or returns nil.
func (r *repairer) find(ref string) any {
	path, at := strings.Split(ref, "/"), r.root
	if path[0] != "#" {
		return nil
	}
	for _, name := range path[1:] {
		if i, err := strconv.Atoi(name); err == nil && i >= 0 && i < len(list(at)) {
			at = list(at)[i]
		} else {
			object, _ := at.(map[string]any)
			at = object[pointerEscapes.Replace(name)]
		}
	}
	return at
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

func list(value any) []any {
	elements, _ := value.([]any)
	return elements
}

// permits reports whether a value with one of the types may match f, and whether f names such a type.
func (f form) permits(types ...string) (permitted, declared bool) {
	for _, schema := range f {
		names := typesOf(schema)
		if names != nil && !slices.ContainsFunc(types, func(name string) bool { return slices.Contains(names, any(name)) }) {
			return false, false
		}
		declared = declared || names != nil
	}
	return true, declared
}

// typesOf returns the names of the types that a schema allows, or nil for any.
func typesOf(schema map[string]any) (names []any) {
	if name, ok := schema["type"].(string); ok && !unknownType(name) {
		return []any{name}
	}
	if names = list(schema["type"]); names != nil {
		return names
	}
	for _, value := range valuesOf(schema) {
		switch value.(type) {
		case string:
			names = append(names, "string")
		case float64:
			names = append(names, "number")
		case bool:
			names = append(names, "boolean")
		}
	}
	return names
}

// valuesOf returns the only values that a schema allows, or nil.
func valuesOf(schema map[string]any) []any {
	if value, ok := schema["const"]; ok {
		return []any{value}
	}
	return list(schema["enum"])
}

func (f form) permitsString(text string) bool {
	permitted, _ := f.permits("string")
	return permitted && !slices.ContainsFunc(f, func(schema map[string]any) bool {
		values := valuesOf(schema)
		return values != nil && !slices.Contains(values, any(text))
	})
}

// value returns a repaired value, or nil if it needs no repair.
func (r *repairer) value(forms []form, data []byte, depth int) (repaired []byte) {
	if r.steps -= len(forms); depth > maxRepairDepth || r.steps <= 0 {
		return nil
	}
	if text, ok := rawjson.String(data); ok {
		value, types := spelled(text)
		if value == nil || slices.ContainsFunc(forms, func(f form) bool { return f.permitsString(text) }) ||
			!slices.ContainsFunc(forms, func(f form) bool { _, declared := f.permits(types...); return declared }) {
			return nil
		}
		data, repaired = value, value
	}
	changed, out := false, []byte{rawjson.FirstByte(data)}
	inner := func(kind string, value []byte, schemaOf func(map[string]any) any) []byte {
		if value[0] != '"' && value[0] != '{' && value[0] != '[' || !hasSpelledValue(value) {
			return value
		}
		if fixed := r.value(r.inner(forms, kind, schemaOf), value, depth+1); fixed != nil {
			changed, value = true, fixed
		}
		return value
	}
	switch out[0] {
	case '{':
		_ = rawjson.EachMember(data, func(name, value []byte) { // data is valid
			out = rawjson.AppendMember(out, string(name), inner("object", value, func(schema map[string]any) any { return propertyOf(schema, string(name)) }))
		})
		out = append(out, '}')
	case '[':
		i := 0
		_ = rawjson.EachElement(data, func(value []byte) {
			if i > 0 {
				out = append(out, ',')
			}
			out = append(out, inner("array", value, func(schema map[string]any) any { return itemOf(schema, i) })...)
			i++
		})
		out = append(out, ']')
	}
	// A parsed string that is ambiguous stays as it was written, so that the caller's check rejects it.
	if changed && (repaired == nil || rawjson.CheckUnambiguous(repaired) == nil) {
		return out
	}
	return repaired
}

// inner returns the alternatives of a member or element of a value whose type is kind.
func (r *repairer) inner(forms []form, kind string, schemaOf func(map[string]any) any) (inner []form) {
	for _, f := range forms {
		if permitted, _ := f.permits(kind); permitted {
			all := []form{nil}
			for _, schema := range f {
				all = r.both(all, r.forms(schemaOf(schema), 0))
			}
			inner = append(inner, all...)
		}
	}
	return inner
}

func propertyOf(schema map[string]any, name string) any {
	properties, _ := schema["properties"].(map[string]any)
	if property, ok := properties[name]; ok || schema["patternProperties"] != nil {
		return property
	}
	return schema["additionalProperties"]
}

func itemOf(schema map[string]any, i int) any {
	tuple, rest := list(schema["prefixItems"]), schema["items"]
	if older := list(rest); older != nil { // before 2020-12
		tuple, rest = older, schema["additionalItems"]
	}
	if i < len(tuple) {
		return tuple[i]
	}
	return rest
}
