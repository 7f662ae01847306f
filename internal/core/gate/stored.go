package gate

import (
	"sync"

	"github.com/psych-systems/psych-go/approval"
)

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
