package yamlinput

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"

	"github.com/psych-systems/psych-go/internal/base/charset"
)

// Text converts UTF-16 with a byte order mark to UTF-8, removes the mark and changes line endings to LF.
// Malformed input is not repaired, so the caller must still validate the result as UTF-8.
func Text(data []byte) []byte {
	if text, ok := charset.Decode(data); ok {
		data = text
	}
	data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
}

var versionDirective = regexp.MustCompile(`\A((?:[ \t]*(?:#.*)?\n)*)%YAML +1\.[12][ \t]*\n`)

// Tokenize returns the tokens of text, without comments and a %YAML directive. Like the
// lexer, it panics on some malformed input.
//
// It inserts a null after each tag or anchor that has no value, such as the unquoted password
// !abc. The parser would otherwise take the following entries for that value.
func Tokenize(text string) token.Tokens {
	tokens := lexer.Tokenize(versionDirective.ReplaceAllString(text, "$1\n"))
	tokens = slices.DeleteFunc(tokens, func(t *token.Token) bool { return t.Type == token.CommentType })
	var fixed token.Tokens
	// A value on a later line must start at valueColumn, or at listColumn if it is a list.
	var valueColumn, listColumn int
	for i, t := range tokens {
		fixed.Add(t)
		switch {
		case t.Type == token.SequenceEntryType:
			valueColumn = t.Position.Column + 1
			listColumn = t.Position.Column + 1
		case i == 0:
		case t.Type == token.MappingValueType:
			valueColumn = tokens[i-1].Position.Column + 1
			listColumn = tokens[i-1].Position.Column
		case t.Type == token.TagType || tokens[i-1].Type == token.AnchorType:
			if !startsValue(tokens[i+1:], valueColumn, listColumn) {
				null := token.New("null", " null", t.Position)
				null.Origin = insertedNull
				fixed.Add(null)
			}
		}
	}
	return fixed
}

const insertedNull = ""

// IsEmpty reports whether t represents a value that was left blank.
func IsEmpty(t *token.Token) bool {
	return t.Type == token.ImplicitNullType || (t.Type == token.NullType && t.Origin == insertedNull)
}

func startsValue(rest token.Tokens, valueColumn, listColumn int) bool {
	if len(rest) == 0 {
		return false
	}
	column := rest[0].Position.Column
	return column >= valueColumn || (rest[0].Type == token.SequenceEntryType && column >= listColumn)
}

var flowReference = regexp.MustCompile(`[{\[,].*[^"'$]\$\{|\[\$\{`)

// Hint returns advice for a common mistake on a line that has a syntax error, or "".
func Hint(text []byte, line int) string {
	lines := bytes.Split(text, []byte("\n"))
	if line < 1 || line > len(lines) {
		return ""
	}
	switch content := lines[line-1]; {
	case bytes.HasPrefix(bytes.TrimLeft(content, " "), []byte("\t")):
		return "a tab indents this line; indent with spaces"
	case bytes.ContainsRune(content, '\u00a0'):
		return "this line has a non-breaking space (U+00A0); replace it with a space"
	case bytes.HasPrefix(content, []byte("```")):
		return "remove the Markdown code fence"
	case hasSlashComment(lines[:line]):
		return `comments start with "#", also in a JSON file`
	case flowReference.Match(content):
		return `inside { } or [ ], put quotes around a value that contains "${"`
	default:
		return ""
	}
}

// hasSlashComment reports whether one of the last two lines is a comment of JSONC. The parser takes such a comment for
// text, and often fails only on the next line.
func hasSlashComment(lines [][]byte) bool {
	return slices.ContainsFunc(lines[max(len(lines)-2, 0):], func(line []byte) bool {
		line = bytes.TrimSpace(line)
		return bytes.HasPrefix(line, []byte("//")) || bytes.HasPrefix(line, []byte("/*"))
	})
}

// Outline returns the nested keys of a document, without its values: each key maps to the keys below it. It does not
// parse the document, so it also works for an invalid one, for which the result may be incomplete.
func Outline(data []byte) (keys map[string]any) {
	keys = map[string]any{}
	defer func() { _ = recover() }() // the lexer panics on some malformed input
	type level struct {
		brackets, column int
		keys             map[string]any
	}
	open := []level{{brackets: -1, keys: keys}}
	brackets := 0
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
			for ; parent.brackets > key.brackets || (parent.brackets == key.brackets && parent.column >= key.column); parent = open[len(open)-1] {
				open = open[:len(open)-1]
			}
			parent.keys[tokens[i-1].Value] = key.keys
			open = append(open, key)
		}
	}
	return keys
}
