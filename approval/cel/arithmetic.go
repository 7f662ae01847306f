package cel

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// CEL reports only "no such overload" if the operands of arithmetic have no common type. One of these hints follows that.
const (
	// Whether an argument is an integer or a double depends on its value, so args.seats * args.price works for 10.0 and
	// fails for 9.99.
	mixedHint = "; arithmetic cannot mix integers and decimals, so convert each number with double()"
	nullHint  = "; an operand is null, and orValue replaces only an absent value, so compare it with null first"
	typesHint = "; the operator does not accept the types of its operands, as when a string is added to a list"
)

var arithmeticOperators = []string{operators.Add, operators.Subtract, operators.Multiply, operators.Divide}

// hints holds the hint for each arithmetic operation, by its ID.
type hints map[int64]string

// note chooses another hint than [mixedHint] if an operand is not a number.
func (h hints) note(operation int64, operand ref.Val) {
	switch operand.(type) {
	case types.Int, types.Uint, types.Double:
	case types.Null:
		h[operation] = nullHint
	default:
		if h[operation] != nullHint {
			h[operation] = typesHint
		}
	}
}

// findArithmetic returns an expression's arithmetic operations, each with the hint that suits its literal operands.
func findArithmetic(root ast.Expr) hints {
	found := hints{}
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		if !slices.Contains(arithmeticOperators, e.AsCall().FunctionName()) {
			return
		}
		found[e.ID()] = mixedHint
		for _, operand := range e.AsCall().Args() {
			if operand.Kind() == ast.LiteralKind {
				found.note(e.ID(), operand.AsLiteral())
			}
		}
	}))
	return found
}

// payForOperand charges for an operand of the arithmetic operation with the given ID, and notes its type.
func (m *meter) payForOperand(value ref.Val, operation int) {
	m.payForValue(value, 1)
	if m.hints == nil {
		m.hints = hints{}
	}
	m.hints.note(int64(operation), value)
}

// explainArithmetic adds a hint to the error of an arithmetic operation whose operands have no common type. noted holds
// the hints of this evaluation.
func (c *condition) explainArithmetic(err error, noted hints) error {
	failed, ok := errors.AsType[*types.Err](err)
	if !ok || !strings.HasPrefix(err.Error(), "no such overload") {
		return err
	}
	if hint := cmp.Or(noted[failed.NodeID()], c.arithmetic[failed.NodeID()]); hint != "" {
		return errors.New("no such overload" + hint)
	}
	return err
}
