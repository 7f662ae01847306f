package output

import (
	"fmt"
	"regexp"
	"regexp/syntax"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/narrow"
)

const (
	// defaultLimit and highestLimit are how many bytes of a result one answer has.
	// With its first line an answer is never too large to be shown whole itself.
	defaultLimit = 16 << 10
	highestLimit = excerpt.MaxWhole - 256
	// longestPattern is how many bytes a pattern has at most, and largestProgram
	// how many instructions it may become: (.{99}){9} is short and is much work.
	longestPattern = 512
	largestProgram = 2000
)

// Request is what a model asks read_tool_output for.
type Request struct {
	// Handle names the result, as [Show] told it.
	Handle string `json:"handle"`
	// Offset is where to begin, in bytes of the whole result.
	Offset int `json:"offset"`
	// Limit is how many bytes of the result, or of its lines, are answered at most;
	// 0 is 16 KiB. However high it is, an answer has at most 32 KiB.
	Limit int `json:"limit"`
	// Grep asks for the lines that match this pattern (RE2); "" for all there is.
	Grep string `json:"grep"`
}

// Check reports as [failure.InvalidArguments] what is wrong with a request,
// whatever result it is for.
func (r Request) Check() error {
	_, err := r.check()
	return err
}

// check returns what a line has to match; nil without a pattern.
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

// limit is how many bytes are to be answered.
func (r Request) limit() int {
	if r.Limit == 0 {
		return defaultLimit
	}
	return min(r.Limit, highestLimit)
}

// pattern is a compiled pattern and what each byte may cost with it.
type pattern struct {
	*regexp.Regexp
	instructions int
}

func compile(grep string) (*pattern, error) {
	if len(grep) > longestPattern {
		return nil, invalid(fmt.Sprintf("the pattern has %d bytes; the limit is %d", len(grep), longestPattern), nil)
	}
	parsed, err := syntax.Parse(grep, syntax.Perl)
	if err != nil {
		return nil, unusable(grep, err)
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return nil, unusable(grep, err)
	}
	if len(program.Inst) > largestProgram {
		return nil, invalid(fmt.Sprintf("the pattern %q is too complex: use fewer or smaller repetitions", grep), nil)
	}
	compiled, err := regexp.Compile(grep)
	if err != nil {
		return nil, unusable(grep, err)
	}
	return &pattern{Regexp: compiled, instructions: len(program.Inst)}, nil
}

func unusable(grep string, err error) error {
	return invalid(fmt.Sprintf("the pattern %q is not a valid RE2 regular expression (%v)", grep, err), err)
}

func invalid(why string, cause error) error {
	return failure.New(failure.KindInvalidArguments,
		fmt.Sprintf("invalid arguments for %s: %s", narrow.ReadToolOutput, why), cause)
}
