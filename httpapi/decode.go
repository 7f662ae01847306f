package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/failure"
)

// decodeFailure converts an error from decoding JSON to an error for the client, such as "history[2].text must be a
// string", which names no Go types. into is the value that was being decoded. path locates that value in the body, and
// is "" for the body itself.
func decodeFailure(err error, path string, into any) error {
	if _, described := errors.AsType[failure.Failure](err); described {
		return err
	}
	subject := path
	mismatch, isMismatch := errors.AsType[*json.UnmarshalTypeError](err)
	if isMismatch {
		subject = fieldPath(path, mismatch.Field, reflect.TypeOf(into))
	}
	if subject == "" && isMismatch {
		return invalid("the body cannot be read: it must be %s", jsonType(mismatch.Type))
	}
	subject = cmp.Or(subject, "the body")
	if name, unknown := strings.CutPrefix(err.Error(), "json: unknown field "); unknown {
		return invalid("%s has an unknown field %.80s", subject, name)
	}
	switch {
	case isMismatch:
		return invalid("%s must be %s", subject, jsonType(mismatch.Type))
	case errors.Is(err, io.EOF):
		return invalid("%s is empty; send a JSON object", subject)
	default:
		return invalid("%s cannot be read: %v", subject, err)
	}
}

// fieldPath appends the dotted path of a field to path. It omits the names of embedded structs, which package json
// includes.
func fieldPath(path, field string, root reflect.Type) string {
	embedded := map[string]bool{}
	collectEmbedded(root, embedded, map[reflect.Type]bool{})
	for name := range strings.SplitSeq(field, ".") {
		if name != "" && !embedded[name] {
			path += "." + name
		}
	}
	return strings.TrimPrefix(path, ".")
}

func collectEmbedded(t reflect.Type, names map[string]bool, seen map[reflect.Type]bool) {
	if seen[t] {
		return
	}
	seen[t] = true
	if kind := t.Kind(); kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map {
		collectEmbedded(t.Elem(), names, seen)
	} else if kind == reflect.Struct {
		for field := range t.Fields() {
			names[field.Name] = names[field.Name] || field.Anonymous
			collectEmbedded(field.Type, names, seen)
		}
	}
}

// jsonType describes the JSON values that decode into a Go type, such as "an integer", for use in an error message.
func jsonType(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Pointer:
		return jsonType(t.Elem())
	case t == reflect.TypeFor[time.Time]():
		return `a time such as "2030-01-31T08:00:00Z"`
	case t.Kind() == reflect.Bool:
		return "true or false"
	case t.Kind() == reflect.String:
		return "a string"
	case zero.CanInt(), zero.CanUint():
		return "an integer"
	case zero.CanFloat():
		return "a number"
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.String:
		return "an array of strings"
	case t.Kind() == reflect.Slice:
		return "an array"
	default:
		return "an object"
	}
}

// decodeList decodes data, the JSON array in the named field of the body. It fails as soon as the array has more than
// limit items, because a large array of empty objects would otherwise decode to many times its size.
func decodeList[T any](data []byte, field string, limit int) (list []T, _ error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if first, err := decoder.Token(); err != nil || (first != nil && first != json.Delim('[')) {
		return nil, invalid("%s must be an array", field)
	}
	for decoder.More() {
		if len(list) == limit {
			return nil, invalid("%s has more than %d items", field, limit)
		}
		var item T
		if err := decoder.Decode(&item); err != nil {
			return nil, decodeFailure(err, fmt.Sprintf("%s[%d]", field, len(list)), &item)
		}
		list = append(list, item)
	}
	return list, nil
}
