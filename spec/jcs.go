package spec

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"unicode/utf16"

	"github.com/gowebpki/jcs"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// exactDigits is the length up to which a float64 holds every integer exactly.
const exactDigits = 15

// canonicalJSON returns a JSON text in the form of RFC 8785. It has the result of [jcs.Transform], but that builds a
// tree which takes a hundred times the size of a list of short values, and every read of a stored Spec comes here.
func canonicalJSON(text []byte) ([]byte, error) {
	if !rawjson.Valid(text) {
		return nil, errors.New("the text is not JSON")
	}
	if err := rawjson.CheckUnambiguous(text); err != nil {
		return nil, err
	}
	writer := canonicalWriter{out: make([]byte, 0, len(text))}
	writer.value(bytes.TrimSpace(text))
	return writer.out, writer.err
}

// canonicalWriter sorts the members of objects and removes white space. It leaves the spelling of strings and numbers
// to package jcs.
type canonicalWriter struct {
	out []byte
	err error
}

func (w *canonicalWriter) value(text []byte) {
	switch text[0] {
	case '{':
		w.object(text)
	case '[':
		w.array(text)
	default:
		w.scalar(text)
	}
}

func (w *canonicalWriter) object(text []byte) {
	type member struct {
		name, value []byte
		// sortKey is the name in UTF-16, by which RFC 8785 sorts.
		sortKey []uint16
	}
	var members []member
	w.fail(rawjson.EachMember(text, func(name, value []byte) {
		members = append(members, member{name, value, utf16.Encode([]rune(string(name)))})
	}))
	slices.SortFunc(members, func(a, b member) int { return slices.Compare(a.sortKey, b.sortKey) })
	w.out = append(w.out, '{')
	for i, m := range members {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		w.scalar(rawjson.AppendQuoted(nil, string(m.name)))
		w.out = append(w.out, ':')
		w.value(m.value)
	}
	w.out = append(w.out, '}')
}

func (w *canonicalWriter) array(text []byte) {
	w.out = append(w.out, '[')
	start := len(w.out)
	w.fail(rawjson.EachElement(text, func(element []byte) {
		if len(w.out) > start {
			w.out = append(w.out, ',')
		}
		w.value(element)
	}))
	w.out = append(w.out, ']')
}

func (w *canonicalWriter) scalar(text []byte) {
	if !hasOneSpelling(text) {
		var err error
		text, err = jcs.Transform(text)
		w.fail(err)
	}
	w.out = append(w.out, text...)
}

// hasOneSpelling reports whether a scalar is certainly canonical already: it is a literal, a string without escapes, or
// a natural number that a float64 holds exactly.
func hasOneSpelling(scalar []byte) bool {
	switch scalar[0] {
	case 't', 'f', 'n':
		return true
	case '"':
		return bytes.IndexByte(scalar, '\\') < 0
	default:
		return len(scalar) <= exactDigits && !bytes.ContainsAny(scalar, "-.eE")
	}
}

func (w *canonicalWriter) fail(err error) { w.err = cmp.Or(w.err, err) }
