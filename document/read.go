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
	// sizeLimit bounds a document, in bytes.
	sizeLimit = 1 << 20
	// keyLimit bounds the keys of a document: the parser's time grows with the
	// square of the keys in one mapping.
	keyLimit = 20_000

	// LargeSize is the size limit of [DecodeLarge] and [NewLargeFile], in bytes.
	LargeSize     = 32 << 20
	largeKeyLimit = 500_000
)

// limits holds the maximum size of a document.
type limits struct{ bytes, keys int }

// read parses a document's text into the source's body.
func (s *Source) read(data []byte) error {
	if len(data) > s.limits.bytes {
		return s.because(1, nil, "the document has %d bytes; the limit is %d", len(data), s.limits.bytes)
	}
	data = yamlinput.Text(data)
	if line, what := illegible(data); what != "" {
		return s.because(line, nil, "%s", what)
	}
	tokens, err := tokenize(string(data))
	if err != nil {
		return s.unreadable(data, err)
	}
	if err := s.admit(tokens); err != nil {
		return err
	}
	parsed, err := parse(tokens)
	if err != nil {
		return s.unreadable(data, err)
	}
	for _, document := range parsed.Docs {
		if document.Body != nil && document.Body.Type() != ast.CommentType {
			body, problems := yamlinput.ResolveWithin(document.Body, s.aliasBudget(data))
			if len(problems) > 0 {
				return s.at(problems[0].Node, "%s", problems[0].Message)
			}
			s.body = body
			return nil
		}
	}
	return s.because(1, nil, "the document is empty")
}

// aliasBudget returns how many bytes aliases may expand to. It grows with a large document, in which
// thousands of entries may share one anchor.
func (s *Source) aliasBudget(data []byte) int {
	const perByte = 256
	return max(yamlinput.MaxExpansion, min(len(data), s.limits.bytes/32)*perByte)
}

// illegible returns what keeps data from being text, and in which line.
func illegible(data []byte) (line int, what string) {
	line = 1
	for i := 0; i < len(data); {
		r, size := utf8.DecodeRune(data[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			return line, "the document is not UTF-8 text; save it as UTF-8"
		case r == '\n':
			line++
		case r < ' ' && r != '\t':
			return line, fmt.Sprintf("the document has the control character U+%04X", r)
		}
		i += size
	}
	return 0, ""
}

// admit refuses tokens that the parser must not see: those of features that are
// not read, and more of them than it can take.
func (s *Source) admit(tokens token.Tokens) error {
	var (
		depth          nesting
		keys, chained  int
		started, ended bool
	)
	for _, t := range tokens {
		refuse := func(format string, args ...any) error {
			return s.because(t.Position.Line, nil, format, args...)
		}
		switch t.Type {
		case token.InvalidType:
			// The parser tells it.
			return nil
		case token.AnchorType, token.AliasType, token.TagType:
			// The parser recurses on each of these too.
			if chained++; chained > depthLimit {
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
			if keys++; keys > s.limits.keys {
				return refuse("the document has more than %d keys", s.limits.keys)
			}
		case token.DocumentEndType:
			ended = true
			continue
		}
		if ended || started && t.Type == token.DocumentHeaderType {
			return refuse("a second document starts here; a file may contain only one")
		}
		started = true
		if depth.enter(t) > depthLimit {
			return refuse("the document is nested deeper than %d levels", depthLimit)
		}
	}
	return nil
}

// tokenize and parse guard against panics, which some malformed documents cause
// in the library.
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

// unreadable tells an error of the library, without its picture of the file.
func (s *Source) unreadable(data []byte, err error) error {
	line, why := 1, "syntax error"
	if syntax, ok := errors.AsType[yaml.Error](err); ok {
		// One of the library's messages quotes the file behind a colon.
		why, _, _ = strings.Cut(syntax.GetMessage(), ": \"")
		if t := syntax.GetToken(); t != nil && t.Position != nil {
			line = t.Position.Line
		}
	}
	return s.because(line, err, "invalid YAML: %s", cmp.Or(yamlinput.Hint(data, line), why))
}
