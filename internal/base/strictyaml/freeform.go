package strictyaml

import (
	"encoding/json"
	"reflect"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// fillJSON decodes a mapping into a string type that holds encoded JSON. The keys keep the order of the file.
func (s *Source) fillJSON(n node, unmarshaler json.Unmarshaler) error {
	encoder := jsonEncoder{source: s, out: make([]byte, 0, len(n.json))}
	if err := encoder.mapping(n); err != nil {
		return err
	}
	if err := unmarshaler.UnmarshalJSON(encoder.out); err != nil {
		return s.lineError(n.position().line, err, "%s is invalid: %v", s.subject(), err)
	}
	return nil
}

// jsonEncoder converts nodes to JSON, without building a tree of Go values.
type jsonEncoder struct {
	source *Source
	out    []byte
}

func (e *jsonEncoder) value(n node) error {
	switch n.kind() {
	case mapping:
		return e.mapping(n)
	case list:
		return e.list(n)
	default:
		return e.scalar(n)
	}
}

func (e *jsonEncoder) mapping(n node) error {
	e.out = append(e.out, '{')
	err := e.source.eachEntry(n, defaultTypes[mapping], func(name string, key, value node) error {
		if value.isBlank() {
			return e.source.blank(key, giveOrRemove)
		}
		e.out = rawjson.AppendMember(e.out, name, nil)
		return e.value(value)
	})
	e.out = append(e.out, '}')
	return err
}

func (e *jsonEncoder) list(n node) error {
	e.out = append(e.out, '[')
	err := e.source.eachElement(n, func(i int, element node) error {
		if i > 0 {
			e.out = append(e.out, ',')
		}
		return e.value(element)
	})
	e.out = append(e.out, ']')
	return err
}

func (e *jsonEncoder) scalar(n node) error {
	if isEncoded(n.json) {
		e.out = append(e.out, n.json...)
		return nil
	}
	var value any
	if err := e.source.fill(n, reflect.ValueOf(&value).Elem()); err != nil {
		return err
	}
	encoded, err := json.Marshal(value)
	e.out = append(e.out, encoded...)
	return err
}

// isEncoded reports whether a scalar of JSON is certainly written as [json.Marshal] would write its value.
func isEncoded(scalar []byte) bool {
	const int64Digits = 18
	if len(scalar) == 0 {
		return false
	}
	switch kindOfJSON(scalar) {
	case text:
		return rawjson.IsPlain(scalar[1 : len(scalar)-1])
	case integer:
		return len(scalar) <= int64Digits && string(scalar) != "-0"
	case boolean, null:
		return true
	default:
		return false
	}
}
