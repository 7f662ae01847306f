package strictyaml

import (
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/yamlinput"
)

// node is a key or a value of a document. It hides whether the YAML parser has read the document, or it is one line of
// JSON, so the rules of decoding are the same for both.
type node struct {
	// yaml is nil for a node of JSON.
	yaml ast.Node
	// json is the node's text, and offset its distance from the start of the document.
	json   []byte
	offset int
}

// kind returns the kind of the node. A plain scalar that looks like a number is a number, even if go-yaml parses it as
// a string.
func (n node) kind() kind {
	switch parsed := n.yaml.(type) {
	case nil:
		return kindOfJSON(n.json)
	case *ast.MappingNode:
		return mapping
	case *ast.SequenceNode:
		return list
	case *ast.BoolNode:
		return boolean
	case *ast.NullNode:
		return null
	case *ast.LiteralNode:
		return text
	case *ast.StringNode:
		if parsed.Token.Type == token.StringType && numberPattern.MatchString(parsed.Value) {
			return numeric(parsed.Value)
		}
		return text
	case *ast.IntegerNode:
		return numeric(parsed.Token.Value)
	case *ast.FloatNode, *ast.InfinityNode, *ast.NanNode:
		return number
	default:
		return other
	}
}

// text returns the value of a string scalar.
func (n node) text() (string, bool) {
	if n.kind() != text {
		return "", false
	}
	if block, ok := n.yaml.(*ast.LiteralNode); ok {
		return block.Value.Value, true
	}
	return n.written(), true
}

// written returns a scalar as it is written, but without quotes and escapes.
func (n node) written() string {
	if n.yaml != nil {
		return n.yaml.GetToken().Value
	}
	if value, ok := rawjson.String(n.json); ok {
		return value
	}
	return string(n.json)
}

// isBlank reports whether the node is the value of a key that was written without one.
func (n node) isBlank() bool { return n.yaml != nil && yamlinput.IsEmpty(n.yaml.GetToken()) }

// isPlainText reports whether the node is a string that was written without quotes.
func (n node) isPlainText() bool { return n.yaml != nil && n.yaml.GetToken().Type == token.StringType }

// elements yields the elements of a list.
func (n node) elements(yield func(node) bool) {
	sequence, ok := n.yaml.(*ast.SequenceNode)
	if !ok {
		n.jsonItems(yield)
		return
	}
	for _, value := range sequence.Values {
		if !yield(node{yaml: value}) {
			return
		}
	}
}

// entries yields the keys and values of a mapping.
func (n node) entries(yield func(key, value node) bool) {
	parsed, ok := n.yaml.(*ast.MappingNode)
	if !ok {
		n.jsonMembers(yield)
		return
	}
	for _, entry := range parsed.Values {
		if !yield(node{yaml: entry.Key}, node{yaml: entry.Value}) {
			return
		}
	}
}

// isLarge reports whether a list or a mapping is too large to be searched without an index.
func (n node) isLarge() bool {
	const maxScannedItems, maxScannedBytes = 32, 1 << 10
	switch parsed := n.yaml.(type) {
	case *ast.MappingNode:
		return len(parsed.Values) > maxScannedItems
	case *ast.SequenceNode:
		return len(parsed.Values) > maxScannedItems
	default:
		return len(n.json) > maxScannedBytes
	}
}

// position is a line and column, both counted from 1, or zero if unknown.
type position struct{ line, column int }

func (p position) before(other position) bool {
	return p.line < other.line || (p.line == other.line && p.column < other.column)
}

func (n node) position() position {
	if n.yaml == nil {
		return position{line: 1, column: n.offset + 1}
	}
	if parsed, ok := n.yaml.(*ast.MappingNode); ok && !parsed.IsFlowStyle && len(parsed.Values) > 0 {
		// A mapping's own token is the colon of its first entry.
		return node{yaml: parsed.Values[0].Key}.position()
	}
	start := n.yaml.GetToken()
	if start == nil || start.Position == nil {
		return position{}
	}
	return position{line: start.Position.Line, column: start.Position.Column}
}
