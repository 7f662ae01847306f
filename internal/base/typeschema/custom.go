package typeschema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// readsOwnStructure reports whether a type with its own UnmarshalJSON appears to read the JSON form that it would have
// without that method. Only the type's code knows, so this encodes a sample value and decodes it again. The result is
// false only on clear evidence, because the type's schema then accepts any value.
func readsOwnStructure(t reflect.Type) (reads bool) {
	sample := reflect.New(t)
	switch t.Kind() {
	case reflect.Slice:
		if t.Elem() == reflect.TypeFor[byte]() { // such as json.RawMessage
			return false
		}
		sample.Elem().Set(reflect.MakeSlice(t, 1, 1))
	case reflect.Map:
		sample.Elem().Set(reflect.MakeMap(t))
	case reflect.Struct:
		if len(fieldsOf(t)) == 0 {
			return false
		}
	default:
	}
	defer func() {
		if recover() != nil { // the type's methods do not expect a zero value
			reads = true
		}
	}()
	encoded, err := json.Marshal(sample.Interface())
	if err != nil {
		return true
	}
	if !hasStructureOf(t, encoded) {
		return readsPlainForm(t)
	}
	// Any other error may come from validation, which rejects the sample but not its form.
	mismatch, ok := errors.AsType[*json.UnmarshalTypeError](json.Unmarshal(encoded, reflect.New(t).Interface()))
	return !ok || mismatch.Field != ""
}

// readsPlainForm handles a type that writes another form than its structure. Many such types read both, as does an enum
// that writes a name but also reads its number, or a list that writes a single element without brackets. So this
// encodes a value as if the type had no methods, and reports whether the type reads that back as the same value.
func readsPlainForm(t reflect.Type) bool {
	want := reflect.New(t).Elem()
	var plain string
	switch {
	case want.CanInt(), want.CanUint(), want.CanFloat():
		plain = "1"
		want.Set(reflect.ValueOf(1).Convert(t))
	case t.Kind() == reflect.Bool:
		plain = "true"
		want.SetBool(true)
	case t.Kind() == reflect.String:
		plain = `"1"`
		want.SetString("1")
	case t.Kind() == reflect.Slice:
		want.Set(reflect.MakeSlice(t, 1, 1))
		element, err := json.Marshal(want.Index(0).Addr().Interface())
		if err != nil {
			return false
		}
		plain = "[" + string(element) + "]"
	case t.Kind() == reflect.Struct:
		return readsOwnField(t)
	default:
		return false
	}
	got := reflect.New(t)
	err := json.Unmarshal([]byte(plain), got.Interface())
	return err == nil && reflect.DeepEqual(got.Elem().Interface(), want.Interface())
}

// readsOwnField is [readsPlainForm] for a struct, such as one that writes only its ID but also reads an object. An
// empty object would show nothing, because most methods ignore missing members. So this tries the first string field.
func readsOwnField(t reflect.Type) bool {
	for _, f := range fieldsOf(t) {
		if f.depth > 0 || f.Type != reflect.TypeFor[string]() {
			continue
		}
		got := reflect.New(t)
		err := json.Unmarshal(fmt.Appendf(nil, `{%s:"1"}`, quote(f.jsonName)), got.Interface())
		return err == nil && got.Elem().FieldByIndex(f.Index).String() == "1"
	}
	return false
}

// hasStructureOf reports whether a JSON value has the JSON type that belongs to t's kind. A struct's value may
// add members or omit fields, but not both.
func hasStructureOf(t reflect.Type, encoded []byte) bool {
	if t.Kind() == reflect.Struct {
		var members map[string]json.RawMessage
		if json.Unmarshal(encoded, &members) != nil || members == nil {
			return false
		}
		lacksField := false
		for _, f := range fieldsOf(t) {
			if members[f.jsonName] == nil && !f.optional {
				lacksField = true
			}
			delete(members, f.jsonName)
		}
		renamesFields := lacksField && len(members) > 0
		return !renamesFields
	}
	if bytes.Equal(encoded, []byte("null")) { // the type writes its zero value as null, which shows nothing about others
		return true
	}
	firstBytes := "-0123456789"
	switch t.Kind() {
	case reflect.Bool:
		firstBytes = "tf"
	case reflect.String:
		firstBytes = `"`
	case reflect.Slice, reflect.Array:
		firstBytes = "["
	case reflect.Map:
		firstBytes = "{"
	default:
	}
	return slices.Contains([]byte(firstBytes), encoded[0])
}
