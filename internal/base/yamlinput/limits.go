package yamlinput

import (
	"fmt"
	"iter"
	"strings"

	"github.com/goccy/go-yaml/token"
)

const (
	// MaxKeys is the usual limit of the keys in a document. The parser's time is quadratic in the keys of one mapping.
	MaxKeys = 20_000
	// MaxDepth limits the nesting of a document, and of what an alias refers to. The parser is recursive, and its time is
	// quadratic in the depth. In a JSON Schema, an optional list of objects takes five levels.
	MaxDepth = 100
)

// Violation is the first place at which a document exceeds a limit, or uses an unsupported feature.
type Violation struct {
	Line    int
	Message string
}

// Check rejects unsupported YAML features and documents that exceed the limits, before they reach the
// parser. It returns nil if it finds nothing.
func Check(tokens token.Tokens, maxKeys int) *Violation {
	var (
		depth          nesting
		keys, chained  int
		started, ended bool
	)
	for _, t := range tokens {
		reject := func(format string, args ...any) *Violation {
			return &Violation{t.Position.Line, fmt.Sprintf(format, args...)}
		}
		switch t.Type {
		case token.InvalidType:
			// The parser reports this error.
			return nil
		case token.AnchorType, token.AliasType, token.TagType:
			// The parser recurses on each of these too.
			chained++
			if chained > MaxDepth {
				return reject("a value has too many anchors, aliases or tags")
			}
		case token.CollectEntryType, token.SequenceEntryType:
			chained = 0
		case token.MappingKeyType:
			return reject("explicit keys are not supported; remove the question mark")
		case token.DirectiveType:
			return reject("this YAML directive is not supported")
		case token.MappingValueType:
			chained = 0
			keys++
			if keys > maxKeys {
				return reject("the document has more than %d keys", maxKeys)
			}
		case token.DocumentEndType:
			ended = true
			continue
		}
		if ended || (started && t.Type == token.DocumentHeaderType) {
			return reject("a second document starts here; a file may contain only one")
		}
		started = true
		if depth.enter(t) > MaxDepth {
			return reject("the document is nested deeper than %d levels", MaxDepth)
		}
	}
	return nil
}

// CheckStart applies [Check] to ever longer parts at the start of text.
//
// The lexer returns all tokens at once, and each takes hundreds of bytes. So a megabyte of "[" would need hundreds of
// megabytes before Check could reject its first line.
func CheckStart(text string, maxKeys int) *Violation {
	for prefix := range prefixes(text) {
		if found := Check(tokensOfPrefix(prefix), maxKeys); found != nil {
			return found
		}
	}
	return nil
}

// marks holds the characters at which a token can end. A text has at most about two tokens for each.
const marks = "[]{},:-?&*!|>#'\"\n"

func isMark(c byte) bool { return strings.IndexByte(marks, c) >= 0 }

func countMarks(text string) (count int) {
	for i := range len(text) {
		if isMark(text[i]) {
			count++
		}
	}
	return count
}

// prefixes yields parts at the start of text, each with four times the marks of the one before. It yields only those with
// less than half of the text's marks, and none for a text of ordinary size, so they add little to a valid document's cost.
func prefixes(text string) iter.Seq[string] {
	const (
		firstMarks    = 1600 // so that the fourth prefix of a long list just exceeds maxTokens
		ordinaryMarks = 1 << 14
	)
	return func(yield func(string) bool) {
		if len(text) <= ordinaryMarks {
			return
		}
		total := countMarks(text)
		if total <= ordinaryMarks {
			return
		}
		seen := 0
		for i, next := 0, firstMarks; next < total/2; i++ {
			if isMark(text[i]) {
				seen++
			}
			if seen < next {
				continue
			}
			if !yield(text[:i+1]) {
				return
			}
			next *= 4
		}
	}
}

// tokensOfPrefix returns the tokens that a prefix shares with its document. It omits the last few, because the end of the
// text can change their meaning: "?" is an explicit key, but "?a" is a string.
func tokensOfPrefix(prefix string) token.Tokens {
	const uncertain = 4
	tokens := tryTokenize(prefix)
	return tokens[:max(len(tokens)-uncertain, 0)]
}

// tryTokenize is like [Tokenize], but returns nil if the lexer panics. The caller's parser then reports the error.
func tryTokenize(text string) token.Tokens {
	defer func() { _ = recover() }()
	return Tokenize(text)
}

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
