// Package cel evaluates the conditions of approval rules, which are written in the Common Expression Language.
// Import it for its side effect in every program that executes Runs under such rules:
//
//	import _ "github.com/psych-systems/psych-go/approval/cel"
//
// Without the import, a program does not link CEL. It then rejects rules with conditions, and makes no call for
// a tenant whose stored policy has them. docs/policy.md lists the variables.
package cel

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	celgo "cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"

	"github.com/psych-systems/psych-go/internal/core/gate"
)

func init() { gate.CompileCondition = compile }

const (
	maxExpressionLength = 4096
	// maxRuleCost limits one condition, and maxCallCost all conditions of one call. The unit is CEL's: about one
	// operation, or ten bytes of a string.
	maxRuleCost, maxCallCost = 500_000, 1_000_000
	// smallArguments is the size in bytes up to which a condition of only cheapFunctions is not metered.
	// Metering costs several times as much as such a condition.
	smallArguments = 16 << 10
)

// cheapFunctions take at most one pass over their operands, and return nothing larger.
var cheapFunctions = map[string]bool{
	operators.LogicalAnd: true, operators.LogicalOr: true, operators.LogicalNot: true, operators.Conditional: true,
	operators.Equals: true, operators.NotEquals: true, operators.Less: true, operators.LessEquals: true,
	operators.Greater: true, operators.GreaterEquals: true, operators.In: true, operators.Index: true,
	overloads.StartsWith: true, overloads.EndsWith: true, overloads.Size: true,
}

var environment = sync.OnceValues(func() (*celgo.Env, error) {
	options := []celgo.EnvOption{
		celgo.Variable("args", celgo.MapType(celgo.StringType, celgo.DynType)),
		celgo.Variable("metadata", celgo.MapType(celgo.StringType, celgo.StringType)),
		celgo.Variable("labels", celgo.ListType(celgo.StringType)),
		celgo.OptionalTypes(), celgo.CrossTypeNumericComparisons(true), celgo.ParserExpressionSizeLimit(maxExpressionLength),
		celgo.ASTValidators(celgo.ValidateRegexLiterals(), celgo.ValidateDurationLiterals(), celgo.ValidateTimestampLiterals()),
	}
	// Fields are declared as variables with qualified names, so that a misspelled one fails to compile.
	for _, name := range []string{"tool", "tool.name", "tool.server", "tool.class", "scope.tenant", "scope.principal"} {
		options = append(options, celgo.Variable(name, celgo.StringType))
	}
	return celgo.NewEnv(options...)
})

// condition implements [gate.Condition].
type condition struct {
	metered celgo.Program
	// unmetered is nil unless the expression uses only cheapFunctions.
	unmetered   celgo.Program
	labels      []string
	readsLabels bool
}

func compile(expression string) (gate.Condition, error) {
	env, err := environment()
	if err != nil {
		return nil, err
	}
	checked, issues := env.Compile(expression)
	if issues.Err() != nil {
		return nil, describe(issues.Errors()[0])
	}
	if result := checked.OutputType(); !result.IsExactType(celgo.BoolType) && !result.IsExactType(celgo.DynType) {
		return nil, fmt.Errorf("when must be true or false, but its type is %s", result)
	}
	c := &condition{}
	cheap := c.inspect(checked.NativeRep().Expr())
	if c.metered, err = env.Program(checked, celgo.EvalOptions(celgo.OptOptimize), celgo.CostLimit(maxRuleCost)); err == nil && cheap {
		c.unmetered, err = env.Program(checked, celgo.EvalOptions(celgo.OptOptimize))
	}
	return c, err
}

func describe(issue *celgo.Error) error {
	message, _, _ := strings.Cut(issue.Message, " (in container")
	if strings.HasPrefix(message, "undeclared reference") {
		message += "; the variables are args, tool, tool.server, tool.class, scope.tenant, scope.principal, metadata and labels"
	}
	if issue.Location.Column() < 0 {
		return fmt.Errorf("when is invalid: %s", message)
	}
	return fmt.Errorf("when is invalid at column %d: %s", issue.Location.Column()+1, message)
}

// inspect notes how an expression uses labels, and reports whether it uses only cheapFunctions.
func (c *condition) inspect(root ast.Expr) (cheap bool) {
	cheap = true
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		c.readsLabels = c.readsLabels || e.AsIdent() == "labels"
		if e.Kind() != ast.CallKind {
			cheap = cheap && e.Kind() != ast.ComprehensionKind
			return
		}
		call := e.AsCall()
		cheap = cheap && cheapFunctions[call.FunctionName()]
		if call.FunctionName() == operators.In && call.Args()[1].AsIdent() == "labels" {
			if name, ok := call.Args()[0].AsLiteral().(types.String); ok {
				c.labels = append(c.labels, string(name))
			}
		}
	}))
	return cheap
}

func (c *condition) Labels() ([]string, bool) { return c.labels, c.readsLabels }

var errTooCostly = errors.New("the conditions of this call exceed their cost limit")

func (c *condition) Holds(facts *gate.Facts) (bool, error) {
	input, ok := facts.Shared.(*variables)
	if !ok {
		input = &variables{call: &facts.Call}
		facts.Shared = input
	}
	program := c.unmetered
	if program == nil || len(facts.Arguments) > smallArguments {
		if program = c.metered; input.cost > maxCallCost {
			return false, errTooCostly
		}
	}
	result, details, err := program.Eval(input)
	if cost := details.ActualCost(); cost != nil {
		input.cost += *cost
	}
	if err != nil {
		return false, err
	}
	holds, ok := result.(types.Bool)
	if !ok {
		return false, fmt.Errorf("the result is a %s, not true or false", result.Type().TypeName())
	}
	return bool(holds), nil
}
