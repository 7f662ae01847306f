// Package rawjson validates, walks and hashes JSON text without decoding or copying it.
package rawjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/stable"
)

// DepthLimit is the maximum nesting depth. Real responses nest a few dozen levels, and every decoder
// that reads them later can handle this depth.
const DepthLimit = 1000

var (
	errNotJSON = errors.New("not JSON")
	// ErrTooDeep reports nesting beyond [DepthLimit].
	ErrTooDeep = errors.New("JSON nested too deep")
)

// cursor finds where JSON values end without decoding them. Its methods check only
// structure, except those whose name starts with valid.
type cursor struct {
	data []byte
	at   int
}

// next skips white space and returns the next byte without consuming it, or 0 at the end.
func (c *cursor) next() byte {
	for c.at < len(c.data) {
		switch b := c.data[c.at]; b {
		case ' ', '\t', '\n', '\r':
			c.at++
		default:
			return b
		}
	}
	return 0
}

// pass consumes b if it is the next byte.
func (c *cursor) pass(b byte) bool {
	if c.next() != b {
		return false
	}
	c.at++
	return true
}

// text consumes a string and returns what is between its quotes, undecoded.
func (c *cursor) text() ([]byte, error) {
	if !c.pass('"') {
		return nil, errNotJSON
	}
	start := c.at
	for {
		quote := bytes.IndexByte(c.data[c.at:], '"')
		if quote < 0 {
			return nil, errNotJSON
		}
		end := c.at + quote
		c.at = end + 1
		slashes := 0
		for end-slashes-1 >= start && c.data[end-slashes-1] == '\\' {
			slashes++
		}
		if slashes%2 == 0 {
			return c.data[start:end], nil
		}
		c.at += SimpleLen(c.data[c.at:])
	}
}

// value consumes one value and returns it.
func (c *cursor) value() ([]byte, error) {
	first := c.next()
	start := c.at
	switch first {
	case '"':
		if _, err := c.text(); err != nil {
			return nil, err
		}
	case '{', '[':
		if err := c.container(); err != nil {
			return nil, err
		}
	default:
		for c.at < len(c.data) && isScalar(c.data[c.at]) {
			c.at++
		}
	}
	if c.at == start {
		return nil, errNotJSON
	}
	return c.data[start:c.at], nil
}

func (c *cursor) container() error {
	depth := 0
	for c.at < len(c.data) {
		switch c.data[c.at] {
		case '"':
			if _, err := c.text(); err != nil {
				return err
			}
			continue
		case '{', '[':
			depth++
			if depth > DepthLimit {
				return ErrTooDeep
			}
		case '}', ']':
			depth--
		}
		c.at++
		if depth == 0 {
			return nil
		}
	}
	return errNotJSON
}

// Depth returns how deeply the objects and arrays of a valid JSON value are nested. It is 0 for any other value.
func Depth(data []byte) (deepest int) {
	depth := 0
	for c := (cursor{data: data}); c.at < len(data); {
		switch data[c.at] {
		case '"':
			if _, err := c.text(); err != nil {
				return deepest
			}
			continue
		case '{', '[':
			depth++
			deepest = max(deepest, depth)
		case '}', ']':
			depth--
		}
		c.at++
	}
	return deepest
}

// IsTooDeep reports whether data, which need not be valid JSON, is nested beyond [DepthLimit].
func IsTooDeep(data []byte) bool { return len(data) > DepthLimit && Depth(data) > DepthLimit }

func isScalar(b byte) bool {
	isLetter := ('a' <= b && b <= 'z') || b == 'E'
	isDigit := '0' <= b && b <= '9'
	isSignOrPoint := b == '-' || b == '+' || b == '.'
	return isLetter || isDigit || isSignOrPoint
}

// EachMember visits the members of a JSON object in order; a duplicate name is
// visited each time. Values share memory with object.
func EachMember(object []byte, visit func(name, value []byte)) error {
	return eachMember(object, false, visit)
}

// EachValidMember is like [EachMember], but also fails if object is not valid JSON.
func EachValidMember(object []byte, visit func(name, value []byte)) error {
	return eachMember(object, true, visit)
}

// checkedValue is like value. If validate is true, it also rejects a value that is invalid inside.
func (c *cursor) checkedValue(validate bool) ([]byte, error) {
	if !validate {
		return c.value()
	}
	c.next()
	start := c.at
	if c.validValue(0) {
		return c.data[start:c.at], nil
	}
	c.at = start
	_, err := c.value() // it reports excessive depth
	return nil, cmp.Or(err, errNotJSON)
}

func eachMember(object []byte, validate bool, visit func(name, value []byte)) error {
	c := cursor{data: object}
	if !c.pass('{') {
		return errNotJSON
	}
	for first := true; !c.pass('}'); first = false {
		if !first && !c.pass(',') {
			return errNotJSON
		}
		name, err := c.text()
		if err != nil {
			return err
		}
		quoted := c.data[c.at-len(name)-2 : c.at]
		if validate && !Valid(quoted) {
			return errNotJSON
		}
		if bytes.IndexByte(name, '\\') >= 0 {
			var decoded string
			if json.Unmarshal(quoted, &decoded) != nil {
				return errNotJSON
			}
			name = []byte(decoded)
		}
		if !c.pass(':') {
			return errNotJSON
		}
		value, err := c.checkedValue(validate)
		if err != nil {
			return err
		}
		if end := c.next(); end != ',' && end != '}' {
			return errNotJSON // a truncated number would have another value
		}
		visit(name, value)
	}
	return c.end()
}

// EachLastMember visits, in reverse order, the members at the end of an object whose start is
// missing. It stops at the first value that is an object or an array.
func EachLastMember(end []byte, visit func(name, value []byte)) {
	rest := bytes.TrimRight(end, jsonSpace)
	rest, whole := bytes.CutSuffix(rest, []byte{'}'})
	for whole {
		var name, value []byte
		if rest, value, whole = cutLastScalar(rest); !whole {
			return
		}
		if rest, whole = bytes.CutSuffix(rest, []byte{':'}); !whole {
			return
		}
		rest = bytes.TrimRight(rest, jsonSpace)
		if rest, name, whole = cutLastScalar(rest); !whole || name[0] != '"' {
			return
		}
		visit(name[1:len(name)-1], value)
		rest, whole = bytes.CutSuffix(rest, []byte{','})
	}
}

const jsonSpace = " \t\r\n"

// cutLastScalar removes the last scalar of text and the white space around it.
func cutLastScalar(text []byte) (rest, scalar []byte, found bool) {
	text = bytes.TrimRight(text, jsonSpace)
	start := len(text)
	if start > 0 && text[start-1] == '"' {
		start = lastQuote(text[:start-1])
	} else {
		for start > 0 && isScalar(text[start-1]) {
			start--
		}
	}
	if start < 0 || start == len(text) {
		return nil, nil, false
	}
	return bytes.TrimRight(text[:start], jsonSpace), text[start:], true
}

// lastQuote returns the index of the last unescaped quote, or -1.
func lastQuote(text []byte) int {
	for at := bytes.LastIndexByte(text, '"'); at >= 0; at = bytes.LastIndexByte(text[:at], '"') {
		slashes := 0
		for at-slashes > 0 && text[at-slashes-1] == '\\' {
			slashes++
		}
		if slashes%2 == 0 {
			return at
		}
	}
	return -1
}

// EachElement visits the elements of a JSON array in order.
func EachElement(array []byte, visit func(value []byte)) error {
	c := cursor{data: array}
	if !c.pass('[') {
		return errNotJSON
	}
	for first := true; !c.pass(']'); first = false {
		if !first && !c.pass(',') {
			return errNotJSON
		}
		value, err := c.value()
		if err != nil {
			return err
		}
		visit(value)
	}
	return c.end()
}

func (c *cursor) end() error {
	if c.next() != 0 || c.at != len(c.data) {
		return errNotJSON
	}
	return nil
}

// FirstByte returns the first byte of a JSON text that is not white space, 0 for none.
func FirstByte(text []byte) byte {
	c := cursor{data: text}
	return c.next()
}

// Absent reports whether a member is missing or null.
func Absent(value []byte) bool { return len(value) == 0 || string(value) == "null" }

// String decodes a JSON string; ok is false for anything else.
func String(value []byte) (text string, ok bool) {
	if len(value) < 2 || value[0] != '"' {
		return "", false
	}
	inner := value[1 : len(value)-1]
	switch {
	case value[len(value)-1] == '"' && IsPlain(inner):
		switch string(inner) { // avoids an allocation for the most common values
		case "text":
			return "text", true
		case "complete":
			return "complete", true
		}
		return string(inner), true
	case bytes.IndexByte(inner, '\\') < 0 && json.Valid(value):
		return ValidText(inner), true
	}
	if text, ok := unescape(value); ok {
		return text, true
	}
	var decoded string
	err := json.Unmarshal(value, &decoded)
	return decoded, err == nil
}

// IsPlain reports whether text needs no escaping in JSON: it is printable ASCII without quotes,
// backslashes or the characters that encoding/json escapes for HTML.
func IsPlain[T string | []byte](text T) bool {
	for i := range len(text) {
		switch c := text[i]; {
		case c < ' ', c > '~', c == '"', c == '\\', c == '<', c == '>', c == '&':
			return false
		}
	}
	return true
}

// ValidText returns text with each byte that is not UTF-8 replaced, as encoding/json
// does it.
func ValidText(text []byte) string {
	return strings.Map(func(r rune) rune { return r }, string(text))
}

// IsObject reports whether a JSON text is one valid object.
func IsObject(text []byte) bool { return FirstByte(text) == '{' && Valid(text) }

// IsSet reports whether a field is present and neither null nor false.
func IsSet(value []byte) bool { return !Absent(value) && string(value) != "false" }

// AppendQuoted appends text as a JSON string.
func AppendQuoted(b []byte, text string) []byte {
	if IsPlain(text) {
		return append(append(append(b, '"'), text...), '"')
	}
	written, err := json.Marshal(stable.JSONString(text))
	if err != nil {
		panic(err) // a string always marshals
	}
	return append(b, written...)
}

// Decode decodes a value and keeps the digits of its numbers.
func Decode(encoded []byte) (value any) {
	decoder := json.NewDecoder(bytes.NewReader(encoded))
	decoder.UseNumber()
	_ = decoder.Decode(&value) // an invalid value stays nil
	return value
}

// AppendMember appends a member to an object that has its opening brace but not its closing one.
func AppendMember(object []byte, name string, value []byte) []byte {
	if object[len(object)-1] != '{' {
		object = append(object, ',')
	}
	return append(append(AppendQuoted(object, name), ':'), value...)
}

// MapMember returns an object with replace applied to one member. It returns any other value unchanged.
func MapMember(object []byte, member string, replace func(value []byte) []byte) []byte {
	out := []byte{'{'}
	if EachMember(object, func(name, value []byte) {
		if string(name) == member {
			value = replace(value)
		}
		out = AppendMember(out, string(name), value)
	}) != nil {
		return object
	}
	return append(out, '}')
}

// MapMembers returns an object with replace applied to each member, and without the members for which it returns nothing. It
// returns any other value unchanged.
func MapMembers(object []byte, replace func(name string, value []byte) []byte) []byte {
	out := []byte{'{'}
	err := EachMember(object, func(name, value []byte) {
		if value = replace(string(name), value); len(value) > 0 {
			out = AppendMember(out, string(name), value)
		}
	})
	if err != nil {
		return object
	}
	return append(out, '}')
}

// Member returns the value at a path of member names, or nil. The last of several members with one name counts.
func Member(value []byte, path ...string) []byte {
	for _, name := range path {
		object := value
		value = nil
		_ = EachMember(object, func(member, found []byte) { // other values have no members
			if string(member) == name {
				value = found
			}
		})
	}
	return value
}

// Text returns the string at a path of member names, or "".
func Text(value []byte, path ...string) string {
	text, _ := String(Member(value, path...))
	return text
}

// TokenEnd returns the offset after the string or number that begins at start, or start+1 for any other byte.
// It returns len(data) for an unterminated string.
func TokenEnd(data []byte, start int) int {
	c := cursor{data: data, at: start}
	if first := data[start]; first != '"' && first != '-' && (first < '0' || first > '9') {
		return start + 1
	}
	if _, err := c.value(); err != nil {
		return len(data)
	}
	return c.at
}
