package excerpt

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxPatternBytes limits a pattern, and maxInstructions its compiled form, because a short pattern such as (.{99}){9} can
// be expensive.
const maxPatternBytes, maxInstructions = 512, 2000

var beyondASCII = regexp.MustCompile(`[^[:ascii:]]+`)

// Pattern is a compiled regular expression for [Search].
type Pattern struct {
	// first finds a match from the start of a line. later finds one within a line, together with the character before
	// it, so that ^ and \b see what precedes the match.
	first, later *regexp.Regexp
	// instructions is the worst-case cost per byte.
	instructions int
	// misusesBoundary reports that the pattern has \b and letters outside ASCII, which RE2 does not count as parts of a word.
	misusesBoundary bool
	// word is the first sequence of characters beyond ASCII in the pattern, if it has any.
	word string
}

// Compile compiles an RE2 pattern. Its error is meant for the model that wrote the pattern.
func Compile(grep string) (*Pattern, error) {
	if len(grep) > maxPatternBytes {
		return nil, fmt.Errorf("the pattern has %d bytes; the limit is %d", len(grep), maxPatternBytes)
	}
	invalid := func(err error) error {
		return fmt.Errorf("the pattern %q is not a valid RE2 regular expression (%w)", grep, err)
	}
	parsed, err := syntax.Parse(grep, syntax.Perl)
	if err != nil {
		return nil, invalid(err)
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return nil, invalid(err)
	}
	if len(program.Inst) > maxInstructions {
		return nil, fmt.Errorf("the pattern %q is too complex: use fewer or smaller repetitions", grep)
	}
	core := withoutPadding(parsed).String()
	pattern := &Pattern{instructions: len(program.Inst), word: beyondASCII.FindString(grep)}
	isBoundary := func(instruction syntax.Inst) bool {
		return instruction.Op == syntax.InstEmptyWidth && instruction.Arg&uint32(syntax.EmptyWordBoundary) != 0
	}
	hasOtherLetters := strings.Contains(grep, `\p`) || pattern.word != ""
	pattern.misusesBoundary = hasOtherLetters && slices.ContainsFunc(program.Inst, isBoundary)
	if pattern.first, err = regexp.Compile(core); err != nil {
		return nil, invalid(err)
	}
	if pattern.later, err = regexp.Compile("(?s:.)(?:" + core + ")"); err != nil {
		return nil, invalid(err)
	}
	return pattern, nil
}

// withoutPadding turns .*needle.* into needle. Both select the same lines, but only the second tells where the needle is
// in a long line.
func withoutPadding(parsed *syntax.Regexp) *syntax.Regexp {
	isPadding := func(part *syntax.Regexp) bool {
		return part.Op == syntax.OpStar && (part.Sub[0].Op == syntax.OpAnyCharNotNL || part.Sub[0].Op == syntax.OpAnyChar)
	}
	if parsed.Op != syntax.OpConcat {
		return parsed
	}
	trimmed := *parsed
	if isPadding(trimmed.Sub[0]) {
		trimmed.Sub = trimmed.Sub[1:]
	}
	if last := len(trimmed.Sub) - 1; last > 0 && isPadding(trimmed.Sub[last]) {
		trimmed.Sub = trimmed.Sub[:last]
	}
	return &trimmed
}

// find returns the first match in line that starts at or after the offset at, or nil. It also returns the number of
// bytes that it has scanned.
func (p *Pattern) find(line string, at int) (match []int, scanned int) {
	expression := p.first
	if at > 0 {
		expression = p.later
		at = RuneStart(line, at-1)
	}
	reader := strings.NewReader(line[at:])
	match = expression.FindReaderIndex(reader)
	scanned = len(line) - at - reader.Len()
	if match == nil {
		return nil, scanned
	}
	match[0] += at
	match[1] += at
	if expression == p.later {
		_, size := utf8.DecodeRuneInString(line[match[0]:])
		match[0] += size
	}
	return match, scanned
}
