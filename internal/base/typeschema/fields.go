package typeschema

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"github.com/google/jsonschema-go/jsonschema"
)

// Patterns for numbers that are written inside a string.
const (
	signedPattern   = `^-?[0-9]+$`
	unsignedPattern = `^[0-9]+$`
	numberPattern   = `^-?[0-9]+(\.[0-9]+)?([eE][-+]?[0-9]+)?$`
)

// field is a struct field that encoding/json reads. It may belong to an embedded struct.
type field struct {
	reflect.StructField
	jsonName string
	// depth counts the embedded structs that lead to the field.
	depth int
	// tagged means that the json tag gives the name, and quoted that the option "string" applies.
	tagged, quoted bool
	optional       bool
}

func (d *deriver) object(t reflect.Type) (*jsonschema.Schema, error) {
	s := &jsonschema.Schema{
		Type:                 "object",
		AdditionalProperties: &jsonschema.Schema{Not: &jsonschema.Schema{}},
	}
	if t.NumField() > 0 {
		s.Properties = map[string]*jsonschema.Schema{}
	}
	fields := fieldsOf(t)
	for _, f := range fields {
		property, err := d.property(f)
		if err != nil {
			return nil, fmt.Errorf("field %s: %w", f.Name, err)
		}
		s.Properties[f.jsonName] = property
		s.PropertyOrder = append(s.PropertyOrder, f.jsonName)
		if !f.optional {
			s.Required = append(s.Required, f.jsonName)
		}
	}
	return s, nil
}

func (d *deriver) property(f field) (*jsonschema.Schema, error) {
	description, enum, err := parseTag(f.Tag)
	if err != nil {
		return nil, err
	}
	s, err := d.schema(f.Type)
	if err != nil {
		return nil, err
	}
	if enum != nil {
		if err := restrict(s, f.Type, enum); err != nil {
			return nil, err
		}
	}
	if f.quoted {
		s = d.quoted(s, f.Type)
	}
	s.Description = description
	return s, nil
}

// quoted returns the schema of a field with the option "string", whose JSON value is written inside a string. plain is
// the schema without the option.
func (d *deriver) quoted(plain *jsonschema.Schema, t reflect.Type) *jsonschema.Schema {
	if t.Kind() == reflect.Pointer {
		return orNull(d.quoted(plain, t.Elem()))
	}
	if marshalsItself(t) { // encoding/json ignores the option when it writes such a type
		return plain
	}
	s := &jsonschema.Schema{Type: "string"}
	for _, value := range plain.Enum {
		if encoded, ok := value.(json.RawMessage); ok {
			s.Enum = append(s.Enum, quote(string(encoded)))
		}
	}
	zero := reflect.Zero(t)
	switch {
	case s.Enum != nil, implements[json.Unmarshaler](t):
	case zero.CanInt():
		s.Pattern = signedPattern
	case zero.CanUint():
		s.Pattern = unsignedPattern
	case zero.CanFloat(), t == reflect.TypeFor[json.Number]():
		s.Pattern = numberPattern
	case t.Kind() == reflect.Bool:
		s.Enum = []any{"true", "false"}
	default:
		s.Pattern = `^"[\s\S]*"$`
	}
	return s
}

// fieldsOf returns the fields of a struct in their order, by the rules in the documentation of [json.Marshal].
func fieldsOf(t reflect.Type) []field {
	candidates := collectFields([]reflect.Type{t}, false)
	var visible []field
	for i, f := range candidates {
		hidden := false
		for j, other := range candidates {
			if i != j && other.jsonName == f.jsonName && !f.dominates(other) {
				hidden = true
			}
		}
		if !hidden {
			visible = append(visible, f)
		}
	}
	return visible
}

// dominates reports whether f takes precedence over another field of the same name. If neither does, both are ignored.
func (f field) dominates(other field) bool {
	if f.depth != other.depth {
		return f.depth < other.depth
	}
	return f.tagged && !other.tagged
}

// collectFields returns the fields of the last struct in path, including hidden ones. Each struct in path embeds the next.
// behindPointer means that one of them is embedded as a pointer. Its fields are absent if it is nil.
func collectFields(path []reflect.Type, behindPointer bool) (fields []field) {
	for declared := range path[len(path)-1].Fields() {
		target := declared.Type
		if target.Kind() == reflect.Pointer && target.Name() == "" {
			target = target.Elem()
		}
		embedsStruct := declared.Anonymous && target.Kind() == reflect.Struct
		tag := declared.Tag.Get("json")
		if tag == "-" || (!declared.IsExported() && !embedsStruct) {
			continue
		}
		name, rest, _ := strings.Cut(tag, ",")
		if strings.ContainsFunc(name, isInvalidInName) {
			name = ""
		}
		if embedsStruct && name == "" {
			if !slices.Contains(path, target) {
				inner := append(slices.Clip(path), target)
				fields = append(fields, collectFields(inner, behindPointer || target != declared.Type)...)
			}
			continue
		}
		options := strings.Split(rest, ",")
		fields = append(fields, field{
			StructField: declared,
			jsonName:    cmp.Or(name, declared.Name),
			depth:       len(path) - 1,
			tagged:      name != "",
			quoted:      slices.Contains(options, "string") && isScalar(target),
			optional:    behindPointer || slices.Contains(options, "omitempty") || slices.Contains(options, "omitzero"),
		})
	}
	return fields
}

// isInvalidInName reports whether a character makes encoding/json ignore the name in a tag.
func isInvalidInName(c rune) bool {
	if c >= ' ' && c <= '~' {
		return strings.ContainsRune("\"'`\\", c)
	}
	return !unicode.IsLetter(c) && !unicode.IsDigit(c)
}

func isScalar(t reflect.Type) bool {
	zero := reflect.Zero(t)
	return t.Kind() == reflect.Bool || t.Kind() == reflect.String || zero.CanInt() || zero.CanUint() || zero.CanFloat()
}
