package cel

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"

	"github.com/psych-systems/psych-go/internal/core/gate"
)

func init() {
	gate.ExpressionAdditions = func(expression string) ([]string, error) { return usedIn(expression, additions) }
}

// additions lists the variables and functions that the previous release lacks. A function's name ends in "()".
var additions []string

// usedIn returns each use of one of the names in an expression.
func usedIn(expression string, names []string) ([]string, error) {
	env, err := environment()
	if err != nil {
		return nil, err
	}
	checked, issues := env.Compile(expression)
	if issues.Err() != nil {
		return nil, issues.Err()
	}
	var found []string
	for _, e := range ast.MatchDescendants(ast.NavigateAST(checked.NativeRep()), ast.AllMatcher()) {
		var name string
		switch {
		case e.Kind() == ast.CallKind:
			name = e.AsCall().FunctionName() + "()"
		case e.Kind() == ast.IdentKind && !isLoopVariable(e):
			name = strings.TrimPrefix(e.AsIdent(), ".")
		}
		if slices.Contains(names, name) {
			found = append(found, name)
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
