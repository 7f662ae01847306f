package cel

import (
	"math"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/psych-systems/psych-go/internal/base/celcost"
)

// orders holds the results of Compare for which each operator is true.
var orders = map[string][]types.Int{
	operators.Equals:        {0},
	operators.NotEquals:     {-1, 1},
	operators.Less:          {-1},
	operators.LessEquals:    {-1, 0},
	operators.Greater:       {1},
	operators.GreaterEquals: {0, 1},
}

// constraint is the comparison of a value with a literal.
type constraint struct {
	operator string
	literal  ref.Val
	// sign is -1 if the literal is the left operand, and otherwise 1.
	sign types.Int
}

// contradicts reports whether each alternative of a condition requires comparisons that exclude each other, as in
// args.n > 100 && args.n < 50.
func contradicts(e ast.Expr) bool {
	if call := e.AsCall(); call.FunctionName() == operators.LogicalOr {
		return contradicts(call.Args()[0]) && contradicts(call.Args()[1])
	}
	byPath := map[string][]constraint{}
	collectConstraints(e, byPath)
	for _, constraints := range byPath {
		if !satisfiable(constraints) {
			return true
		}
	}
	return false
}

func collectConstraints(e ast.Expr, byPath map[string][]constraint) {
	operator := e.AsCall().FunctionName()
	operands := e.AsCall().Args()
	for i, operand := range operands {
		if operator == operators.LogicalAnd {
			collectConstraints(operand, byPath)
		} else if path := celcost.Path(operand); orders[operator] != nil && path != "" && operands[1-i].Kind() == ast.LiteralKind {
			byPath[path] = append(byPath[path], constraint{operator, operands[1-i].AsLiteral(), types.Int(1 - 2*i)})
		}
	}
}

// satisfiable reports whether a value may meet all constraints. If one does, so does a literal or a number next to one.
func satisfiable(constraints []constraint) bool {
	var candidates []ref.Val
	for _, check := range constraints {
		candidates = append(candidates, check.literal)
		if n, ok := check.literal.ConvertToType(types.DoubleType).(types.Double); ok && typeNamed(check.literal.Type().TypeName()) == numberType {
			if math.Abs(float64(n)) >= 1<<53 && check.operator != operators.Equals {
				return true // there are integers between such doubles
			}
			candidates = append(candidates, types.Double(math.Nextafter(float64(n), math.Inf(1))), types.Double(math.Nextafter(float64(n), math.Inf(-1))))
		} else if !slices.ContainsFunc(constraints, func(other constraint) bool { return other.operator == operators.Equals }) {
			return true
		}
	}
	return slices.ContainsFunc(candidates, func(value ref.Val) bool {
		for _, constraint := range constraints {
			if !constraint.holds(value) {
				return false
			}
		}
		return true
	})
}

func (c constraint) holds(value ref.Val) bool {
	if c.operator == operators.Equals || c.operator == operators.NotEquals {
		return (types.Equal(value, c.literal) == types.True) == (c.operator == operators.Equals)
	}
	ordered, ok := value.(traits.Comparer)
	if !ok {
		return false
	}
	order, ok := ordered.Compare(c.literal).(types.Int)
	return ok && slices.Contains(orders[c.operator], order*c.sign)
}
