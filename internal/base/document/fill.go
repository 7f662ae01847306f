package document

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/base/yamlinput"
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
	return s.fill(s.body, target.Elem(), root)
}

// fill decodes the node at a path into a value.
func (s *Source) fill(node ast.Node, into reflect.Value, path string) error {
	if into.Kind() == reflect.Pointer {
		into.Set(reflect.New(into.Type().Elem()))
		return s.fill(node, into.Elem(), path)
	}
	node, err := s.expanded(rejoined(node, into.Type()), into, path)
	if err != nil {
		return err
	}
	if into.Type() == durationType {
		return s.fillDuration(node, into, path)
	}
	if unmarshaler, ok := into.Addr().Interface().(encoding.TextUnmarshaler); ok {
		return s.fillText(node, unmarshaler, into, path)
	}
	if unmarshaler, ok := into.Addr().Interface().(json.Unmarshaler); ok && into.Kind() == reflect.String && kindOf(node) != text {
		return s.fillJSON(node, unmarshaler, path)
	}
	if short, ok := into.Addr().Interface().(Shorthand); ok && kindOf(node) != mapping {
		var value string
		err := s.fillScalar(node, reflect.ValueOf(&value).Elem(), path)
		short.SetShorthand(value)
		return err
	}
	switch into.Kind() {
	case reflect.Struct:
		return s.fillStruct(node, into, path)
	case reflect.Map:
		return s.fillMap(node, into, path)
	case reflect.Slice:
		return s.fillSlice(node, into, path)
	case reflect.Interface:
		return s.fillAny(node, into, path)
	default:
		return s.fillScalar(node, into, path)
	}
}

func (s *Source) fillStruct(node ast.Node, into reflect.Value, path string) error {
	fields := fieldsOf(into.Type())
	return s.each(node, into, path, func(key string, entry *ast.MappingValueNode) error {
		field, known := fields[key]
		switch {
		case !known && path == root && (key == "$schema" || strings.HasPrefix(key, "x-")):
			return nil
		case !known:
			s.addUnknownKey(entry.Key, func() string { return s.unknownField(entry, path, into, fields) })
			return nil
		case field.isSwitch && kindOf(entry.Value) != null && kindOf(entry.Value) != mapping:
			return s.fillSwitch(entry.Value, into.Field(field.index), Join(path, key))
		case field.takesNumber && (kindOf(entry.Value) == integer || kindOf(entry.Value) == number):
			into.Field(field.index).SetString(entry.Value.GetToken().Value)
			return nil
		case kindOf(entry.Value) != null:
			return s.fill(entry.Value, into.Field(field.index), Join(path, key))
		case yamlinput.IsEmpty(entry.Value.GetToken()) && !field.mayBeBlank:
			return s.blank(entry, Join(path, key))
		case field.nonnull:
			return s.errorAt(entry.Value, "%s must not be null; give it a value or remove the key", displayPath(Join(path, key)))
		default:
			return nil
		}
	})
}

// fillSwitch decodes a boolean into a pointer to a struct: true is the struct's zero value, and false is nil.
func (s *Source) fillSwitch(node ast.Node, into reflect.Value, path string) error {
	var on bool
	err := s.fill(node, reflect.ValueOf(&on).Elem(), path)
	if on {
		into.Set(reflect.New(into.Type().Elem()))
	}
	return err
}

func (s *Source) fillMap(node ast.Node, into reflect.Value, path string) error {
	into.Set(reflect.MakeMap(into.Type()))
	return s.each(node, into, path, func(key string, entry *ast.MappingValueNode) error {
		if yamlinput.IsEmpty(entry.Value.GetToken()) {
			return s.blank(entry, Join(path, key))
		}
		value := reflect.New(into.Type().Elem()).Elem()
		if err := s.fill(entry.Value, value, Join(path, key)); err != nil {
			return err
		}
		into.SetMapIndex(reflect.ValueOf(key), value)
		return nil
	})
}

func (s *Source) blank(entry *ast.MappingValueNode, path string) error {
	return s.errorAt(entry.Key, "%s has no value; give it one or remove the key", displayPath(path))
}

func (s *Source) fillSlice(node ast.Node, into reflect.Value, path string) error {
	sequence, ok := node.(*ast.SequenceNode)
	if !ok {
		return s.mismatch(node, into, path)
	}
	into.Set(reflect.MakeSlice(into.Type(), len(sequence.Values), len(sequence.Values)))
	for i, value := range sequence.Values {
		if err := s.fill(value, into.Index(i), Index(path, i)); err != nil {
			return err
		}
	}
	return nil
}

// fillAny decodes into an interface as encoding/json does, except that integers become int64.
func (s *Source) fillAny(node ast.Node, into reflect.Value, path string) error {
	kind := kindOf(node)
	if kind == null {
		into.SetZero()
		return nil
	}
	target := reflect.New(defaultTypes[kind]).Elem()
	if err := s.fill(node, target, path); err != nil {
		return err
	}
	into.Set(target)
	return nil
}

// fillJSON decodes a mapping into a string type that holds encoded JSON. The keys keep the order of the file.
func (s *Source) fillJSON(node ast.Node, unmarshaler json.Unmarshaler, path string) error {
	var value map[string]any
	if err := s.fill(node, reflect.ValueOf(&value).Elem(), path); err != nil {
		return err
	}
	encoded, err := json.Marshal(inFileOrder(node, value))
	if err == nil {
		err = unmarshaler.UnmarshalJSON(encoded)
	}
	if err != nil {
		return s.lineError(positionOf(node).line, err, "%s is invalid: %v", displayPath(path), err)
	}
	return nil
}

func (s *Source) fillText(node ast.Node, unmarshaler encoding.TextUnmarshaler, into reflect.Value, path string) error {
	written, ok := textOf(node)
	if !ok {
		return s.mismatch(node, into, path)
	}
	if err := unmarshaler.UnmarshalText([]byte(written)); err != nil {
		return s.lineError(positionOf(node).line, err, "%s is invalid: %v", displayPath(path), err)
	}
	return nil
}

func (s *Source) fillDuration(node ast.Node, into reflect.Value, path string) error {
	written, ok := textOf(node)
	if !ok {
		return s.mismatch(node, into, path)
	}
	duration, ok := units.ParseDuration(written)
	if !ok {
		return s.errorAt(node, "%s must be %s, not %.40q", displayPath(path), expected(into.Type()), written)
	}
	into.SetInt(int64(duration))
	return nil
}

// maxKeyBytes limits a key's length, so that error messages can quote it.
const maxKeyBytes = 256

// maxScannedKeys is the size up to which a mapping is searched without an index.
const maxScannedKeys = 32

// each visits a mapping's entries in order. It rejects non-string and duplicate keys.
func (s *Source) each(node ast.Node, into reflect.Value, path string, visit func(string, *ast.MappingValueNode) error) error {
	mapping, ok := node.(*ast.MappingNode)
	if !ok {
		return s.mismatch(node, into, path)
	}
	seen := make(map[string]int, len(mapping.Values))
	if len(mapping.Values) > maxScannedKeys {
		s.keys[mapping] = seen
	}
	for i, entry := range mapping.Values {
		key, ok := textOf(entry.Key)
		if !ok {
			return s.errorAt(entry.Key, "a key of %s must be a string, not %s; put it in quotes", displayPath(path), kindOf(entry.Key))
		}
		if len(key) > maxKeyBytes {
			return s.errorAt(entry.Key, "a key of %s has %d bytes; the limit is %d", displayPath(path), len(key), maxKeyBytes)
		}
		if first, twice := seen[key]; twice {
			return s.errorAt(entry.Key, "duplicate key %q in %s, first on line %d", key, displayPath(path), positionOf(mapping.Values[first].Key).line)
		}
		seen[key] = i
		if err := visit(key, entry); err != nil {
			return err
		}
	}
	return nil
}

// field describes how a struct field is decoded.
type field struct {
	index      int
	nonnull    bool
	mayBeBlank bool
	// takesNumber means that a string field also accepts a number, as an expression does.
	takesNumber bool
	// isSwitch means that the field has the tag short:"true", so a boolean may replace its mapping.
	isSwitch bool
}

// mayBeBlank reports whether a key without a value can safely be treated as omitted.
func mayBeBlank(f reflect.StructField, option string) bool {
	t := f.Type
	ambiguous := t.Kind() == reflect.Slice || (t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct)
	return f.Tag.Get("blank") == "ok" || (option != "nonnull" && !ambiguous)
}

// fieldsOf maps a struct's yaml names to its fields.
func fieldsOf(structure reflect.Type) map[string]field {
	fields := map[string]field{}
	for i := range structure.NumField() {
		name, option, _ := strings.Cut(structure.Field(i).Tag.Get("yaml"), ",")
		if name != "" {
			fields[name] = field{
				index:       i,
				nonnull:     option == "nonnull",
				mayBeBlank:  mayBeBlank(structure.Field(i), option),
				takesNumber: structure.Field(i).Tag.Get("number") == "ok",
				isSwitch:    structure.Field(i).Tag.Get("short") == "true",
			}
		}
	}
	return fields
}
