package gate

import (
	"errors"
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/approval"
)

// Condition is the compiled "when" of a rule. It is safe for concurrent use.
type Condition interface {
	Holds(facts *Facts) (bool, error)
	// Complexity estimates the work that compiling the condition took. The unit is about one operator or operand.
	Complexity() int
	// Labels reports whether the condition reads labels, and which label names it spells out.
	Labels() (names []string, reads bool)
	// UsesTrust reports whether the condition calls trusted.
	UsesTrust() bool
	// Compared returns the sorted strings that the condition compares a variable with. For example, it returns "write"
	// for tool.class in tool.class != 'write', and "private" for labels in 'private' in labels.
	Compared(variable string) []string
	// Excludes reports whether the condition is true in none of the cases. A case maps some of the string variables,
	// such as tool.class, to values; the other variables may have any value. If in doubt, Excludes returns false.
	Excludes(cases []map[string]string) bool
}

// Facts is the input of the conditions that are evaluated for one call.
type Facts struct {
	Call
	// Shared belongs to the [Condition] implementation, which keeps the decoded arguments there.
	Shared any
	// Spent is the cost of the call's conditions so far.
	Spent int

	// onlyByName means that a rule applies only if it lists the tool's exact name.
	onlyByName bool
	// untrusted holds the explanations of the current condition.
	untrusted []string
}

// maxExplanations limits the untrusted values that a decision names.
const maxExplanations = 3

// Explain notes why a value that the current condition has checked is not trusted. It ignores "".
func (f *Facts) Explain(why string) {
	if why != "" && len(f.untrusted) < maxExplanations && !slices.Contains(f.untrusted, why) {
		f.untrusted = append(f.untrusted, why)
	}
}

// CompileCondition is set when the package approval/cel is initialized. It is nil in a program that does not
// link that package, so that such a program does not link CEL either.
var CompileCondition func(expression string) (Condition, error)

// ErrNoConditions means that the program cannot evaluate a rule's condition.
var ErrNoConditions = errors.New(`this program cannot evaluate CEL conditions; add the import _ "github.com/psych-systems/psych-go/approval/cel"`)

// CompileLater validates rules that are already stored, except for their conditions. The first call of list compiles
// those, so that only the rules' own tenant waits for it. A condition that does not compile is passed to report, and then
// fails in every evaluation: its rule applies if it denies or asks, and does not if it allows.
func CompileLater(rules []approval.Rule, report func(rule string, err error)) (list func() *List, err error) {
	skip := func(approval.Rule) (Condition, error) { return nil, nil }
	if _, problems := compileList("$", rules, skip); len(problems) > 0 {
		return nil, FirstError(problems)
	}
	return sync.OnceValue(func() *List {
		compiled, _ := compileList("$", rules, func(source approval.Rule) (Condition, error) { // the rest is valid
			condition, err := CompileCondition(source.When)
			if err != nil {
				report(source.Name, err)
				return brokenCondition{err}, nil
			}
			return condition, nil
		})
		return compiled
	}), nil
}

// brokenCondition takes the place of a condition that does not compile.
type brokenCondition struct{ err error }

func (c brokenCondition) Holds(*Facts) (bool, error)        { return false, c.err }
func (c brokenCondition) Complexity() int                   { return 0 }
func (c brokenCondition) Labels() ([]string, bool)          { return nil, false }
func (c brokenCondition) UsesTrust() bool                   { return false }
func (c brokenCondition) Compared(string) []string          { return nil }
func (c brokenCondition) Excludes([]map[string]string) bool { return false }
