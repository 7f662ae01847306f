package document

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/psych-systems/psych-go/internal/base/yamlinput"
)

const (
	// maxBytes limits the size of a document.
	maxBytes = 1 << 20
	// maxKeys limits the keys in a document, because the parser's time is quadratic in the keys of one
	// mapping.
	maxKeys = 20_000

	// LargeSize is the size limit of [DecodeLarge] and [NewLargeFile], in bytes.
	LargeSize    = 32 << 20
	maxLargeKeys = 500_000
)

// limits holds the maximum size of a document.
type limits struct{ bytes, keys int }

// read parses a document's text into the source's body.
func (s *Source) read(data []byte) error {
	if len(data) > s.limits.bytes {
		return s.lineError(1, nil, "the document has %d bytes; the limit is %d", len(data), s.limits.bytes)
	}
	data = yamlinput.Text(data)
	if line, what := checkText(data); what != "" {
		return s.lineError(line, nil, "%s", what)
	}
	tokens, err := tokenize(string(data))
	if err != nil {
		return s.syntaxError(data, err)
	}
	if err := s.checkTokens(tokens); err != nil {
		return err
	}
	parsed, err := parse(tokens)
	if err != nil {
		return s.syntaxError(data, err)
	}
	for _, document := range parsed.Docs {
		if document.Body != nil && document.Body.Type() != ast.CommentType {
			body, problems := yamlinput.ResolveWithin(document.Body, s.aliasBudget(data))
			if len(problems) > 0 {
				return s.errorAt(problems[0].Node, "%s", problems[0].Message)
			}
			s.body = body
			return nil
		}
	}
	return s.lineError(1, nil, "the document is empty")
}

// aliasBudget returns how many bytes aliases may expand to. It grows with a large document, in which
// thousands of entries may share one anchor.
func (s *Source) aliasBudget(data []byte) int {
	const perByte = 256
	return max(yamlinput.MaxExpansion, min(len(data), s.limits.bytes/32)*perByte)
}

// checkText finds the first invalid UTF-8 sequence or control character in data, and returns its line and an
// error message. The message is "" if there is none.
func checkText(data []byte) (line int, what string) {
	line = 1
	for i := 0; i < len(data); {
		r, size := utf8.DecodeRune(data[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			return line, "the document is not UTF-8 text; save it as UTF-8"
		case r == '\n':
			line++
		case r == 0: // UTF-16 without a byte order mark has many
			return line, "the document has the control character U+0000; remove it, or save the document as UTF-8"
		case r < ' ' && r != '\t':
			return line, fmt.Sprintf("the document has the control character U+%04X", r)
		}
		i += size
	}
	return 0, ""
}

// checkTokens rejects unsupported YAML features and documents that exceed the limits, before they reach the
// parser.
func (s *Source) checkTokens(tokens token.Tokens) error {
	var (
		depth          nesting
		keys, chained  int
		started, ended bool
	)
	for _, t := range tokens {
		refuse := func(format string, args ...any) error {
			return s.lineError(t.Position.Line, nil, format, args...)
		}
		switch t.Type {
		case token.InvalidType:
			// The parser reports this error.
			return nil
		case token.AnchorType, token.AliasType, token.TagType:
			// The parser recurses on each of these too.
			chained++
			if chained > maxDepth {
				return refuse("a value has too many anchors, aliases or tags")
			}
		case token.CollectEntryType, token.SequenceEntryType:
			chained = 0
		case token.MappingKeyType:
			return refuse("explicit keys are not supported; remove the question mark")
		case token.DirectiveType:
			return refuse("this YAML directive is not supported")
		case token.MappingValueType:
			chained = 0
			keys++
			if keys > s.limits.keys {
				return refuse("the document has more than %d keys", s.limits.keys)
			}
		case token.DocumentEndType:
			ended = true
			continue
		}
		if ended || (started && t.Type == token.DocumentHeaderType) {
			return refuse("a second document starts here; a file may contain only one")
		}
		started = true
		if depth.enter(t) > maxDepth {
			return refuse("the document is nested deeper than %d levels", maxDepth)
		}
	}
	return nil
}

// tokenize and parse recover from the panics that some malformed documents cause in go-yaml.
func tokenize(text string) (tokens token.Tokens, err error) {
	defer recovered(&err)
	return yamlinput.Tokenize(text), nil
}

func parse(tokens token.Tokens) (parsed *ast.File, err error) {
	defer recovered(&err)
	return parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
}

func recovered(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the YAML parser failed: %v", cause)
	}
}

// syntaxError converts a go-yaml error, omitting its source excerpt.
func (s *Source) syntaxError(data []byte, err error) error {
	line := 1
	why := "syntax error"
	if syntax, ok := errors.AsType[yaml.Error](err); ok {
		// One go-yaml message quotes the file's content after a colon.
		why, _, _ = strings.Cut(syntax.GetMessage(), ": \"")
		if t := syntax.GetToken(); t != nil && t.Position != nil {
			line = t.Position.Line
		}
	}
	return s.lineError(line, err, "invalid YAML: %s", cmp.Or(yamlinput.Hint(data, line), why))
}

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
