package strictyaml

import (
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"github.com/psych-systems/psych-go/internal/base/yamlinput"
)

// expanded passes a string node through the caller's expand function. The result is always a single scalar. It
// is treated as unquoted if the target is a number or a boolean.
func (s *Source) expanded(n node, into reflect.Value) (node, error) {
	if s.expand == nil || n.kind() != text || into.Kind() == reflect.Interface { // fillAny calls fill again
		return n, nil
	}
	written, _ := n.text()
	value, err := s.expand(string(s.path), written)
	if !strings.Contains(written, value) { // a default is already in the file
		s.hidden = append(s.hidden, strings.TrimSpace(value))
	}
	switch {
	case err != nil:
		return n, s.lineError(n.position().line, err, "%s: %v", s.subject(), err)
	case value == written:
		return n, nil
	case into.Kind() == reflect.Bool || into.CanInt() || into.CanFloat():
		return node{yaml: ast.String(token.String(strings.TrimSpace(value), value, n.yaml.GetToken().Position))}, nil
	default:
		return node{yaml: yamlinput.String(value, n.yaml)}, nil
	}
}

var quotedText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// redact removes expanded values from a message, which may quote them truncated or in part.
func (s *Source) redact(message string) string {
	const (
		redacted = "[redacted]"
		// Shorter text would match the message's own words by chance.
		minFragment = 8
	)
	message = quotedText.ReplaceAllStringFunc(message, func(quoted string) string {
		part, _ := strconv.Unquote(quoted)
		part = strings.ToLower(strings.TrimSpace(part))
		for _, value := range s.hidden {
			value = strings.ToLower(value)
			if part == value || (len(part) >= minFragment && strings.Contains(value, part)) {
				return redacted
			}
		}
		return quoted
	})
	for _, value := range s.hidden {
		if len(value) >= minFragment {
			message = strings.ReplaceAll(message, value, redacted)
		}
	}
	return message
}
