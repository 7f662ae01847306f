package document

import "github.com/goccy/go-yaml/token"

// maxDepth limits the nesting of a document. The parser is recursive, and its time is quadratic in the depth.
const maxDepth = 32

// nesting tracks a document's depth from its tokens, without parsing it.
type nesting struct {
	// columns holds the start column of each open block, in increasing order.
	columns []int
	// brackets counts the open brackets and braces.
	brackets int
	line     int
}

// enter consumes the next token and returns its depth.
func (n *nesting) enter(t *token.Token) int {
	opensLine := t.Position.Line != n.line
	n.line = t.Position.Line
	switch t.Type {
	case token.MappingStartType, token.SequenceStartType:
		n.brackets++
	case token.MappingEndType, token.SequenceEndType:
		n.brackets = max(n.brackets-1, 0)
	case token.SequenceEntryType:
		n.block(t.Position.Column)
	default:
		if opensLine && n.brackets == 0 {
			n.block(t.Position.Column)
		}
	}
	return len(n.columns) + n.brackets
}

// block opens a block at column, after closing those at or to the right of it.
func (n *nesting) block(column int) {
	for len(n.columns) > 0 && n.columns[len(n.columns)-1] >= column {
		n.columns = n.columns[:len(n.columns)-1]
	}
	n.columns = append(n.columns, column)
}
