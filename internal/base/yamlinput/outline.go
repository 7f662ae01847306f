package yamlinput

import "github.com/goccy/go-yaml/token"

// Outline returns the nested keys of a document, without its values: each key maps to the keys below it. It does not
// parse the document, so it also works for an invalid one, for which the result may be incomplete.
func Outline(data []byte) (keys map[string]any) {
	keys = map[string]any{}
	defer func() { _ = recover() }() // the lexer panics on some malformed input
	type level struct {
		brackets, column int
		keys             map[string]any
	}
	open, brackets := []level{{brackets: -1, keys: keys}}, 0
	tokens := Tokenize(string(Text(data)))
	for i, t := range tokens {
		switch {
		case t.Type == token.MappingStartType, t.Type == token.SequenceStartType:
			brackets++
		case t.Type == token.MappingEndType, t.Type == token.SequenceEndType:
			brackets = max(brackets-1, 0)
		case t.Type == token.MappingValueType && i > 0:
			key := level{brackets: brackets, keys: map[string]any{}}
			if brackets == 0 { // indentation has no meaning inside brackets
				key.column = tokens[i-1].Position.Column
			}
			parent := open[len(open)-1]
			for ; parent.brackets > key.brackets || parent.brackets == key.brackets && parent.column >= key.column; parent = open[len(open)-1] {
				open = open[:len(open)-1]
			}
			parent.keys[tokens[i-1].Value], open = key.keys, append(open, key)
		}
	}
	return keys
}
