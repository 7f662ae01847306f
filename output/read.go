package output

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/core/excerpt"
)

// Read answers a request with a line that says what follows and how to go on,
// and with what was asked for. It fails with [failure.InvalidArguments], as
// [Request.Check] does, and where the offset is past the end.
func Read(whole string, request Request) (string, error) {
	pattern, err := request.check()
	if err != nil {
		return "", err
	}
	whole = excerpt.Valid(whole)
	if request.Offset > len(whole) {
		return "", invalid(fmt.Sprintf("the offset %d is past the end of the result, which has %d bytes", request.Offset, len(whole)), nil)
	}
	start := excerpt.RuneStart(whole, request.Offset)
	if pattern != nil {
		return search(whole, start, request.limit(), pattern), nil
	}
	return piece(whole, start, request.limit()), nil
}

// piece answers a request without a pattern. It has one character at least, so
// that whoever goes on comes to the end.
func piece(whole string, start, limit int) string {
	end := excerpt.PieceEnd(whole, start, limit)
	if end == start && start < len(whole) {
		_, size := utf8.DecodeRuneInString(whole[start:])
		end = start + size
	}
	var out strings.Builder
	fmt.Fprintf(&out, "[bytes %d to %d of %d; %s]\n", start, end, len(whole), onward(whole, end))
	out.WriteString(whole[start:end])
	return out.String()
}

// onward says how to go on.
func onward(whole string, next int) string {
	if next == len(whole) {
		return "this is the end"
	}
	return fmt.Sprintf("continue with offset %d", next)
}
