package cel

import (
	"strings"

	"cel.dev/cel-go/common/ast"

	"github.com/psych-systems/psych-go/internal/core/gate"
)

func init() { gate.ExpressionAdditions = additionsIn }

// additions maps each variable and function that was added after release 0.5.0 to the first release that has it. For an
// unreleased one, that is the development version in which it was added.
var additions = map[string]string{
	"unknown":      "0.7.0",
	"sum()":        "0.8.0",
	"unknown_args": "0.16.0+dev",
}

func additionsIn(expression string) (map[string]string, error) {
	env, err := environment()
	if err != nil {
		return nil, err
	}
	checked, issues := env.Compile(expression)
	if issues.Err() != nil {
		return nil, issues.Err()
	}
	found := map[string]string{}
	for _, e := range ast.MatchDescendants(ast.NavigateAST(checked.NativeRep()), ast.AllMatcher()) {
		var name string
		switch {
		case e.Kind() == ast.CallKind:
			name = e.AsCall().FunctionName() + "()"
		case e.Kind() == ast.IdentKind && !isLoopVariable(e):
			name = strings.TrimPrefix(e.AsIdent(), ".")
		}
		if release, isAddition := additions[name]; isAddition {
			found[name] = release
		}
	}
	return found, nil
}

// isLoopVariable reports whether an identifier names the variable of an enclosing loop, as the last x in x.all(x, x > 0) does.
func isLoopVariable(identifier ast.NavigableExpr) bool {
	child := identifier
	for {
		parent, hasParent := child.Parent()
		if !hasParent {
			return false
		}
		if parent.Kind() == ast.ComprehensionKind {
			loop := parent.AsComprehension()
			if loop.IterVar() == identifier.AsIdent() && loop.IterRange().ID() != child.ID() {
				return true
			}
		}
		child = parent
	}
}
