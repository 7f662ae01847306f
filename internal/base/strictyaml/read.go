package strictyaml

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
	maxKeys  = yamlinput.MaxKeys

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
	if s.expand == nil { // only the operator's files are expanded, and [Source.expanded] needs nodes of YAML
		if body, ok := readJSON(data, s.limits.keys); ok {
			s.body = body
			return nil
		}
	}
	return s.readYAML(data)
}

func (s *Source) readYAML(data []byte) error {
	text := string(data)
	if found := yamlinput.CheckStart(text, s.limits.keys); found != nil {
		return s.lineError(found.Line, nil, "%s", found.Message)
	}
	tokens, err := tokenize(text)
	if err != nil {
		return s.syntaxError(data, err)
	}
	if found := yamlinput.Check(tokens, s.limits.keys); found != nil {
		return s.lineError(found.Line, nil, "%s", found.Message)
	}
	parsed, err := parse(tokens)
	if err != nil {
		return s.syntaxError(data, err)
	}
	for _, document := range parsed.Docs {
		if document.Body != nil && document.Body.Type() != ast.CommentType {
			body, problems := yamlinput.ResolveWithin(document.Body, s.aliasBudget(data))
			if len(problems) > 0 {
				return s.errorAt(node{yaml: problems[0].Node}, "%s", problems[0].Message)
			}
			s.body = node{yaml: body}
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
