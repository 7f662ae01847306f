package output

import (
	"cmp"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/narrow"
)

const (
	// defaultLimit and maxLimit limit the result bytes in one response. maxLimit leaves space for the header
	// line, so that a response is never truncated itself.
	defaultLimit = 16 << 10
	maxLimit     = excerpt.MaxWhole - 256
)

// Request holds the arguments of read_tool_output.
type Request struct {
	// Handle identifies the result; see [Show].
	Handle string `json:"handle"`
	// Offset is the start, in bytes of the full result.
	Offset int `json:"offset"`
	// Limit is the maximum number of bytes to return; 0 means 16 KiB. A response never exceeds 32 KiB.
	Limit int `json:"limit"`
	// Grep, if set, selects the lines that match this RE2 pattern.
	Grep string `json:"grep"`
	// Context is the number of lines to return before and after each line that Grep selects. At most 20 are returned.
	Context int `json:"context,omitempty"`
}

// Check returns [failure.InvalidArguments] if the request is invalid for any result.
func (r Request) Check() error {
	_, err := r.check()
	return err
}

// check validates the request and returns its compiled pattern, if any.
func (r Request) check() (*excerpt.Pattern, error) {
	switch {
	case r.Handle == "":
		return nil, invalid("the handle is missing", nil)
	case r.Offset < 0:
		return nil, invalid(fmt.Sprintf("the offset %d is negative", r.Offset), nil)
	case r.Limit < 0:
		return nil, invalid(fmt.Sprintf("the limit %d is negative", r.Limit), nil)
	case r.Context < 0:
		return nil, invalid(fmt.Sprintf("the context %d is negative", r.Context), nil)
	case r.Grep == "":
		return nil, nil
	}
	pattern, err := excerpt.Compile(r.Grep)
	if err != nil {
		return nil, invalid(err.Error(), err)
	}
	return pattern, nil
}

func (r Request) limit() int {
	return min(cmp.Or(r.Limit, defaultLimit), maxLimit)
}

func invalid(why string, cause error) error {
	return failure.New(failure.KindInvalidArguments,
		fmt.Sprintf("invalid arguments for %s: %s", narrow.ReadToolOutput, why), cause)
}
