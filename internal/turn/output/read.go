package output

import (
	"fmt"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/core/excerpt"
)

// Read returns the requested part of a result, after a line that describes it and gives the next offset. It
// fails with [failure.InvalidArguments] if [Request.Check] does, or if the offset is past the end.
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
		return excerpt.Search(whole, excerpt.Query{Pattern: pattern, Start: start, Limit: request.limit(), Context: request.Context}), nil
	}
	return readRange(whole, start, request.limit()), nil
}

// readRange handles a request without a pattern. It returns at least one character, so that paging makes
// progress.
func readRange(whole string, start, limit int) string {
	end := excerpt.PieceEnd(whole, start, limit)
	if end == start && start < len(whole) {
		_, size := utf8.DecodeRuneInString(whole[start:])
		end = start + size
	}
	return fmt.Sprintf("[bytes %d to %d of %d; %s]\n%s", start, end, len(whole), excerpt.Continuation(whole, end), whole[start:end])
}
