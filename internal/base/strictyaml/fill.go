package strictyaml

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/units"
)

// Explainer is implemented by a struct that gives advice about unknown fields.
type Explainer interface {
	// WhyNot returns text to append to the error for an unknown field, or "".
	WhyNot(field string) string
}

// Shorthand is implemented by a pointer to a struct that may be written either as a mapping
// or as a single string.
type Shorthand interface {
	// SetShorthand sets the struct from its string form.
	SetShorthand(value string)
}

// decode stores the document's body in the value that into points to.
func (s *Source) decode(into any) error {
	target := reflect.ValueOf(into)
	if target.Kind() != reflect.Pointer || target.IsNil() {
		return failure.New(failure.KindInternal,
			fmt.Sprintf("the decode target must be a pointer, not %T", into), nil)
	}
	return s.fill(s.body, target.Elem())
}

// fill decodes the node at the current path into a value.
func (s *Source) fill(n node, into reflect.Value) error {
	if into.Kind() == reflect.Pointer {
		into.Set(reflect.New(into.Type().Elem()))
		return s.fill(n, into.Elem())
	}
	n.yaml = rejoined(n.yaml, into.Type())
	n, err := s.expanded(n, into)
	if err != nil {
		return err
	}
	if into.Type() == durationType {
		return s.fillDuration(n, into)
	}
	if unmarshaler, ok := into.Addr().Interface().(encoding.TextUnmarshaler); ok {
		return s.fillText(n, unmarshaler, into)
	}
	if unmarshaler, ok := into.Addr().Interface().(json.Unmarshaler); ok && into.Kind() == reflect.String && n.kind() != text {
		return s.fillJSON(n, unmarshaler)
	}
	if short, ok := into.Addr().Interface().(Shorthand); ok && n.kind() != mapping {
		var value string
		err := s.fillScalar(n, reflect.ValueOf(&value).Elem())
		short.SetShorthand(value)
		return err
	}
	switch into.Kind() {
	case reflect.Struct:
		return s.fillStruct(n, into)
	case reflect.Map:
		return s.fillMap(n, into)
	case reflect.Slice:
		return s.fillSlice(n, into)
	case reflect.Interface:
		return s.fillAny(n, into)
	default:
		return s.fillScalar(n, into)
	}
}

func (s *Source) fillStruct(n node, into reflect.Value) error {
	fields := fieldsOf(into.Type())
	isRoot := string(s.path) == root
	return s.eachEntry(n, into.Type(), func(name string, key, value node) error {
		field, known := fields[name]
		switch is := value.kind(); {
		case !known && isRoot && (name == "$schema" || strings.HasPrefix(name, "x-")):
			return nil
		case !known:
			s.addUnknownKey(key, func() string { return s.unknownField(name, value, into, fields) })
			return nil
		case field.isSwitch && is != null && is != mapping:
			return s.fillSwitch(value, into.Field(field.index))
		case field.takesNumber && (is == integer || is == number):
			into.Field(field.index).SetString(value.written())
			return nil
		case is != null:
			return s.fill(value, into.Field(field.index))
		case value.isBlank() && !field.mayBeBlank:
			return s.blank(key, field.advice)
		case field.nonnull:
			return s.errorAt(value, "%s must not be null; %s", s.subject(), field.advice)
		default:
			return nil
		}
	})
}

// fillSwitch decodes a boolean into a pointer to a struct: true is the struct's zero value, and false is nil.
func (s *Source) fillSwitch(n node, into reflect.Value) error {
	var on bool
	err := s.fill(n, reflect.ValueOf(&on).Elem())
	if on {
		into.Set(reflect.New(into.Type().Elem()))
	}
	return err
}

func (s *Source) fillMap(n node, into reflect.Value) error {
	into.Set(reflect.MakeMap(into.Type()))
	return s.eachEntry(n, into.Type(), func(name string, key, value node) error {
		if value.isBlank() {
			return s.blank(key, adviceFor(into.Type().Elem()))
		}
		decoded := reflect.New(into.Type().Elem()).Elem()
		if err := s.fill(value, decoded); err != nil {
			return err
		}
		into.SetMapIndex(reflect.ValueOf(name), decoded)
		return nil
	})
}

func (s *Source) blank(key node, advice string) error {
	return s.errorAt(key, "%s has no value; %s", s.subject(), advice)
}

func (s *Source) fillSlice(n node, into reflect.Value) error {
	if n.kind() != list {
		return s.mismatch(n, into.Type())
	}
	length := 0
	for range n.elements {
		length++
	}
	into.Set(reflect.MakeSlice(into.Type(), length, length))
	return s.eachElement(n, func(i int, element node) error { return s.fill(element, into.Index(i)) })
}

// fillAny decodes into an interface as encoding/json does, except that integers become int64.
func (s *Source) fillAny(n node, into reflect.Value) error {
	kind := n.kind()
	if kind == null {
		into.SetZero()
		return nil
	}
	target := reflect.New(defaultTypes[kind]).Elem()
	if err := s.fill(n, target); err != nil {
		return err
	}
	into.Set(target)
	return nil
}

func (s *Source) fillText(n node, unmarshaler encoding.TextUnmarshaler, into reflect.Value) error {
	written, ok := n.text()
	if !ok {
		return s.mismatch(n, into.Type())
	}
	if err := unmarshaler.UnmarshalText([]byte(written)); err != nil {
		return s.lineError(n.position().line, err, "%s is invalid: %v", s.subject(), err)
	}
	return nil
}

func (s *Source) fillDuration(n node, into reflect.Value) error {
	written, ok := n.text()
	if !ok {
		return s.mismatch(n, into.Type())
	}
	duration, ok := units.ParseDuration(written)
	if !ok {
		return s.errorAt(n, "%s must be %s, not %.40q", s.subject(), expected(into.Type()), written)
	}
	into.SetInt(int64(duration))
	return nil
}

// maxKeyBytes limits a key's length, so that error messages can quote it.
const maxKeyBytes = 256

// eachEntry visits a mapping's entries in order, with the current path at each. It rejects non-string and duplicate keys.
func (s *Source) eachEntry(n node, into reflect.Type, visit func(name string, key, value node) error) error {
	if n.kind() != mapping {
		return s.mismatch(n, into)
	}
	parent := len(s.path)
	lines := map[string]int{}
	for key, value := range n.entries {
		name, ok := key.text()
		if !ok {
			return s.errorAt(key, "a key of %s must be a string, not %s; put it in quotes", s.subject(), key.kind())
		}
		if len(name) > maxKeyBytes {
			return s.errorAt(key, "a key of %s has %d bytes; the limit is %d", s.subject(), len(name), maxKeyBytes)
		}
		if first, twice := lines[name]; twice {
			return s.errorAt(key, "duplicate key %q in %s, first on line %d", name, s.subject(), first)
		}
		lines[name] = key.position().line
		s.path = appendKey(s.path, name)
		if err := visit(name, key, value); err != nil {
			return err
		}
		s.path = s.path[:parent]
	}
	return nil
}

// eachElement visits a list's elements in order, with the current path at each.
func (s *Source) eachElement(n node, visit func(i int, element node) error) error {
	parent := len(s.path)
	i := 0
	for element := range n.elements {
		s.path = appendIndex(s.path, i)
		if err := visit(i, element); err != nil {
			return err
		}
		s.path = s.path[:parent]
		i++
	}
	return nil
}

// subject returns the current path as the subject of an error message.
func (s *Source) subject() string { return displayPath(string(s.path)) }

// field describes how a struct field is decoded.
type field struct {
	index      int
	nonnull    bool
	mayBeBlank bool
	// advice completes the error for a key that lacks a value.
	advice string
	// takesNumber means that a string field also accepts a number, as an expression does.
	takesNumber bool
	// isSwitch means that the field has the tag short:"true", so a boolean may replace its mapping.
	isSwitch bool
}

// mayBeBlank reports whether a key without a value can safely be treated as omitted.
func mayBeBlank(f reflect.StructField, option string) bool {
	if tag := f.Tag.Get("blank"); tag != "" {
		return tag == "ok"
	}
	t := f.Type
	ambiguous := t.Kind() == reflect.Slice || (t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct)
	return option != "nonnull" && !ambiguous
}

// giveOrRemove is the advice for a key that lacks a value, unless that is a list or a map.
const giveOrRemove = "give it a value or remove the key"

// adviceFor says what to do about a key of the given type that lacks a value. A list usually lacks one because its last entry was
// deleted. Its author then wants no entries, whereas an omitted list may permit everything.
func adviceFor(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Slice:
		return "list its entries, or write [] if it has none"
	case reflect.Map:
		return "give its entries, or write {} if it has none"
	default:
		return giveOrRemove
	}
}

func fieldAdvice(f reflect.StructField) string {
	if f.Tag.Get("blank") == "all" {
		return "list at least one entry, because an empty list permits all"
	}
	return adviceFor(f.Type)
}

// fieldsByType holds the results of fieldsOf, because a list may have thousands of structs of one type.
var fieldsByType sync.Map

// fieldsOf maps a struct's yaml names to its fields. The result must not be modified.
func fieldsOf(structure reflect.Type) map[string]field {
	cached, _ := fieldsByType.Load(structure)
	if fields, ok := cached.(map[string]field); ok {
		return fields
	}
	fields := map[string]field{}
	for i := range structure.NumField() {
		name, option, _ := strings.Cut(structure.Field(i).Tag.Get("yaml"), ",")
		if name != "" {
			fields[name] = field{
				index:       i,
				nonnull:     option == "nonnull",
				mayBeBlank:  mayBeBlank(structure.Field(i), option),
				advice:      fieldAdvice(structure.Field(i)),
				takesNumber: structure.Field(i).Tag.Get("number") == "ok",
				isSwitch:    structure.Field(i).Tag.Get("short") == "true",
			}
		}
	}
	fieldsByType.Store(structure, fields)
	return fields
}
