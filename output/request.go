package output

import (
	"cmp"
	"fmt"
	"regexp"
	"regexp/syntax"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/narrow"
)

const (
	// defaultLimit and maxLimit limit the result bytes in one response. maxLimit leaves space for the header
	// line, so that a response is never truncated itself.
	defaultLimit = 16 << 10
	maxLimit     = excerpt.MaxWhole - 256
	// maxPatternBytes limits a pattern, and maxInstructions its compiled form, because a short pattern such as
	// (.{99}){9} can be expensive.
	maxPatternBytes = 512
	maxInstructions = 2000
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
}

// Check returns [failure.InvalidArguments] if the request is invalid for any result.
func (r Request) Check() error {
	_, err := r.check()
	return err
}

// check validates the request and returns its compiled pattern, if any.
func (r Request) check() (*pattern, error) {
	switch {
	case r.Handle == "":
		return nil, invalid("the handle is missing", nil)
	case r.Offset < 0:
		return nil, invalid(fmt.Sprintf("the offset %d is negative", r.Offset), nil)
	case r.Limit < 0:
		return nil, invalid(fmt.Sprintf("the limit %d is negative", r.Limit), nil)
	case r.Grep == "":
		return nil, nil
	}
	return compile(r.Grep)
}

func (r Request) limit() int {
	return min(cmp.Or(r.Limit, defaultLimit), maxLimit)
}

// pattern is a compiled pattern. Its instruction count is the worst-case cost per byte.
type pattern struct {
	*regexp.Regexp
	instructions int
}

func compile(grep string) (*pattern, error) {
	if len(grep) > maxPatternBytes {
		return nil, invalid(fmt.Sprintf("the pattern has %d bytes; the limit is %d", len(grep), maxPatternBytes), nil)
	}
	parsed, err := syntax.Parse(grep, syntax.Perl)
	if err != nil {
		return nil, invalidPattern(grep, err)
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return nil, invalidPattern(grep, err)
	}
	if len(program.Inst) > maxInstructions {
		return nil, invalid(fmt.Sprintf("the pattern %q is too complex: use fewer or smaller repetitions", grep), nil)
	}
	compiled, err := regexp.Compile(grep)
	if err != nil {
		return nil, invalidPattern(grep, err)
	}
	return &pattern{Regexp: compiled, instructions: len(program.Inst)}, nil
}

func invalidPattern(grep string, err error) error {
	return invalid(fmt.Sprintf("the pattern %q is not a valid RE2 regular expression (%v)", grep, err), err)
}

func invalid(why string, cause error) error {
	return failure.New(failure.KindInvalidArguments,
		fmt.Sprintf("invalid arguments for %s: %s", narrow.ReadToolOutput, why), cause)
}
