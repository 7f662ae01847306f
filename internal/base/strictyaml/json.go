package strictyaml

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/yamlinput"
)

// DecodeJSON is like [DecodeLarge] for a document that the runtime has stored. It accepts only JSON, and never uses the
// YAML parser.
func DecodeJSON(file string, data []byte, into any) (*Source, error) {
	source := newSource(limits{bytes: LargeSize, keys: maxLargeKeys}, file, nil)
	if len(data) > LargeSize || !utf8.Valid(data) || !rawjson.Valid(data) {
		return nil, source.lineError(1, nil, "the document is not valid JSON of at most %d bytes", LargeSize)
	}
	if bytes.ContainsAny(data, "\r\n") { // a custom store may have indented it
		var compact bytes.Buffer
		_ = json.Compact(&compact, data) // it is valid
		data = compact.Bytes()
	}
	body, ok := readJSON(data, maxLargeKeys)
	if !ok {
		return nil, source.lineError(1, nil, "the document has a duplicate key, an invalid escape, or too many keys or levels")
	}
	source.body = body
	if err := source.withUnknownKeys(source.decode(into)); err != nil {
		return nil, err
	}
	return source, nil
}

// readJSON returns the body of a document that is one line of JSON, as every stored Spec and policy is. Its nodes are
// parts of data, whereas the YAML parser needs about 640 bytes for each key, value and punctuation mark.
//
// It declines any other document, and one that is ambiguous or exceeds a limit. The YAML parser then reports the error.
func readJSON(data []byte, maxKeys int) (body node, ok bool) {
	data = bytes.TrimRight(data, " \n")
	if bytes.IndexByte(data, '\n') >= 0 || !rawjson.Valid(data) {
		return node{}, false
	}
	if rawjson.Depth(data) > yamlinput.MaxDepth || countKeys(data) > maxKeys || rawjson.CheckUnambiguous(data) != nil {
		return node{}, false
	}
	return node{json: data}.part(0, len(data)), true
}

func countKeys(data []byte) (count int) {
	for at := 0; at < len(data); at = rawjson.TokenEnd(data, at) {
		if data[at] == ':' {
			count++
		}
	}
	return count
}

func kindOfJSON(value []byte) kind {
	switch value[0] {
	case '{':
		return mapping
	case '[':
		return list
	case '"':
		return text
	case 't', 'f':
		return boolean
	case 'n':
		return null
	}
	if bytes.ContainsAny(value, ".eE") {
		return number
	}
	return integer
}

// part returns the node between two offsets of n's text, without the white space around it.
func (n node) part(start, end int) node {
	value := bytes.TrimLeft(n.json[start:end], " \t")
	return node{json: bytes.TrimRight(value, " \t"), offset: n.offset + end - len(value)}
}

// jsonItems yields the elements of an array, or alternately the names and the values of an object.
func (n node) jsonItems(yield func(node) bool) {
	start := 1
	last := len(n.json) - 1
	depth := 0
	for at := start; at < last; at = rawjson.TokenEnd(n.json, at) {
		switch n.json[at] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case ',', ':':
			if depth > 0 {
				continue
			}
			if !yield(n.part(start, at)) {
				return
			}
			start = at + 1
		}
	}
	if item := n.part(start, last); len(item.json) > 0 {
		yield(item)
	}
}

// jsonMembers yields the names and values of an object.
func (n node) jsonMembers(yield func(name, value node) bool) {
	var name node
	for item := range n.jsonItems {
		if name.json == nil {
			name = item
			continue
		}
		if !yield(name, item) {
			return
		}
		name = node{}
	}
}
