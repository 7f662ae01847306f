package offer

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// maxQuotedArguments limits the part of invalid arguments that an error quotes, in characters.
const maxQuotedArguments = 200

// whyNotObject explains to the model why text, which is neither empty nor a JSON object, is rejected. A call's arguments
// may be a long document with one wrong character, so a syntax error quotes the text that leads up to it.
func whyNotObject(text string) string {
	syntax, isSyntax := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(text), new(json.RawMessage)))
	if !isSyntax {
		return "they must be a JSON object: " + shorten(text, maxQuotedArguments)
	}

	// The offset follows the wrong character's last byte.
	_, size := utf8.DecodeLastRuneInString(text[:syntax.Offset])
	at := int(syntax.Offset) - size

	// Unlike Unmarshal, a Decoder tells the end of the text from a wrong last character, and accepts data after the value.
	err := json.NewDecoder(strings.NewReader(text)).Decode(new(json.RawMessage))
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return "they are not JSON: unexpected end of input, after: " + tail(text)
	case err == nil:
		return "unexpected data after the JSON object, which ends with: " + tail(text[:at])
	case at == 0:
		return fmt.Sprintf("they are not JSON: %s, at the start of: %s", syntax, shorten(text, maxQuotedArguments))
	default:
		return fmt.Sprintf("they are not JSON: %s, after: %s", syntax, tail(text[:at]))
	}
}

// tail returns the last maxQuotedArguments characters of text, after "…" if there are more.
func tail(text string) string {
	start := len(text)
	for range maxQuotedArguments {
		_, size := utf8.DecodeLastRuneInString(text[:start])
		start -= size
	}
	quoted := strings.ToValidUTF8(text[start:], "\uFFFD")
	if start > 0 {
		return "…" + quoted
	}
	return quoted
}
