package schemacheck

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"slices"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"
)

// maxFieldListBytes limits the list of wrong fields in one error.
const maxFieldListBytes = 8 << 10

// ExplainFields is like [Schema.Validate], but its error also lists the wrong fields at every depth, if there are several.
// The schema must come from [CompileStrict].
//
// The list ignores the keywords that relate fields to each other, such as "if". The validator's own reason may be about one
// of those, so the error keeps it.
func (s *Schema) ExplainFields(data []byte) error {
	err := s.Validate(data)
	var value any
	if err == nil || errors.Is(err, ErrTooCostly) || json.Unmarshal(data, &value) != nil {
		return err
	}
	// The search applies no more schemas than Validate has charged for, so it needs no budget of its own.
	search := fieldSearch{root: s.resolved.Schema(), assertions: map[*jsonschema.Schema]*jsonschema.Resolved{}}
	search.visit(search.root, value, "$")
	if len(search.found) < 2 {
		return err
	}
	return fmt.Errorf("%w. The wrong fields are %s", err, listFields(search.found))
}

// wrongField is a part of a value that does not match its schema.
type wrongField struct {
	// path is like $.lines[2].price.
	path   string
	reason string
	// schema is nil if the field is missing.
	schema *jsonschema.Schema
}

// listFields describes wrong fields. A model often repeats a mistake in every element of an array. So the first field of each
// schema comes first, with its reason, and the others are only named.
func listFields(fields []wrongField) string {
	var explained, named []string
	seen := map[*jsonschema.Schema]bool{}
	for _, field := range fields {
		if field.schema != nil && seen[field.schema] {
			named = append(named, field.path)
			continue
		}
		seen[field.schema] = true
		explained = append(explained, field.path+" ("+field.reason+")")
	}
	var list []string
	size := 0
	for _, text := range slices.Concat(explained, named) {
		text = oneLine(text)
		size += len(text)
		if size > maxFieldListBytes {
			break
		}
		list = append(list, text)
	}
	if len(list) < len(fields) || len(fields) >= maxChecked {
		list = append(list, "…")
	}
	return strings.Join(list, "; ")
}

// fieldSearch collects up to maxChecked wrong fields of one value. It never reports a field that is valid.
type fieldSearch struct {
	root *jsonschema.Schema
	// assertions caches the compiled result of [assertionsOf].
	assertions map[*jsonschema.Schema]*jsonschema.Resolved
	found      []wrongField
}

func (f *fieldSearch) add(field wrongField) {
	if len(f.found) < maxChecked {
		f.found = append(f.found, field)
	}
}

func (f *fieldSearch) visit(s *jsonschema.Schema, value any, path string) {
	if s == nil || len(f.found) >= maxChecked {
		return
	}
	if s.Ref != "" {
		f.visit((&budget{root: f.root}).find(s.Ref), value, path)
		if f.isDraft7() { // that draft ignores the keywords beside a reference
			return
		}
	}
	if reason := f.whyInvalid(s, value); reason != "" {
		f.add(wrongField{path: path, reason: reason, schema: s})
	}
	for _, part := range s.AllOf {
		f.visit(part, value, path)
	}
	f.visitAlternatives(s.AnyOf, value, path)
	f.visitAlternatives(s.OneOf, value, path)
	switch value := value.(type) {
	case map[string]any:
		f.visitMembers(s, value, path)
	case []any:
		f.visitElements(s, value, path)
	}
}

// isDraft7 relies on [translate], which removes the name of every later dialect.
func (f *fieldSearch) isDraft7() bool { return f.root.Schema != "" }

func (f *fieldSearch) visitMembers(s *jsonschema.Schema, object map[string]any, path string) {
	pathOf := func(name string) string { return fmt.Sprintf("%.200s.%.80s", path, name) }
	for _, name := range s.Required {
		if _, present := object[name]; !present {
			f.add(wrongField{path: pathOf(name), reason: "missing"})
		}
	}
	additional := s.AdditionalProperties
	if len(s.PatternProperties) > 0 { // a name that matches a pattern is not additional
		additional = nil
	}
	for _, name := range slices.Sorted(maps.Keys(object)) {
		f.visit(cmp.Or(s.Properties[name], additional), object[name], pathOf(name))
	}
}

func (f *fieldSearch) visitElements(s *jsonschema.Schema, array []any, path string) {
	tuple := s.PrefixItems
	if f.isDraft7() {
		tuple = s.ItemsArray
	}
	for i, element := range array {
		schema := s.Items
		if i < len(tuple) {
			schema = tuple[i]
		}
		f.visit(schema, element, fmt.Sprintf("%.200s[%d]", path, i))
	}
}

// visitAlternatives reports a value that matches no alternative. An optional field has the alternatives null and one other,
// whose wrong fields it reports. Among more alternatives, it cannot know which the model meant.
func (f *fieldSearch) visitAlternatives(alternatives []*jsonschema.Schema, value any, path string) {
	if value != nil {
		alternatives = slices.DeleteFunc(slices.Clone(alternatives), func(s *jsonschema.Schema) bool { return s != nil && s.Type == "null" && s.Ref == "" })
	}
	mayMatch := func(s *jsonschema.Schema) bool {
		trial := fieldSearch{root: f.root, assertions: f.assertions}
		trial.visit(s, value, path)
		return len(trial.found) == 0
	}
	switch {
	case len(alternatives) == 1:
		f.visit(alternatives[0], value, path)
	case len(alternatives) > 1 && !slices.ContainsFunc(alternatives, mayMatch):
		f.add(wrongField{path: path, reason: "matches none of its alternatives", schema: alternatives[0]})
	}
}

// whyInvalid applies the keywords of s that concern a value itself, rather than its parts. It returns "" if they accept it.
func (f *fieldSearch) whyInvalid(s *jsonschema.Schema, value any) string {
	if s.Not != nil && reflect.ValueOf(*s.Not).IsZero() { // the schema false
		return "not allowed"
	}
	number, isNumber := value.(float64)
	if isNumber && s.MultipleOf != nil && !new(big.Rat).Quo(decimal(number), decimal(*s.MultipleOf)).IsInt() {
		return fmt.Sprintf("not a multiple of %v", *s.MultipleOf)
	}
	if f.assertions[s] == nil {
		resolved, err := assertionsOf(s).Resolve(nil)
		if err != nil {
			return ""
		}
		f.assertions[s] = resolved
	}
	if err := f.assertions[s].Validate(value); err != nil {
		return oneLine(strings.TrimPrefix(err.Error(), "validating root: "))
	}
	return ""
}

// assertionsOf returns the keywords of s that have no subschemas, except for required and multipleOf.
func assertionsOf(s *jsonschema.Schema) *jsonschema.Schema {
	return &jsonschema.Schema{
		Type:  s.Type,
		Types: s.Types,
		Enum:  s.Enum,
		Const: s.Const,

		Minimum:          s.Minimum,
		Maximum:          s.Maximum,
		ExclusiveMinimum: s.ExclusiveMinimum,
		ExclusiveMaximum: s.ExclusiveMaximum,

		MinLength: s.MinLength,
		MaxLength: s.MaxLength,
		Pattern:   s.Pattern,

		MinItems:      s.MinItems,
		MaxItems:      s.MaxItems,
		UniqueItems:   s.UniqueItems,
		MinProperties: s.MinProperties,
		MaxProperties: s.MaxProperties,
	}
}
