package cel

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"strings"

	celgo "cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"

	"github.com/psych-systems/psych-go/internal/base/celcost"
	"github.com/psych-systems/psych-go/internal/core/gate"
)

// CEL's own cost limit cannot protect a shared process: it charges after an operation has run, ignores nested
// values, and counts one for most operations on dynamic values. A condition is therefore rewritten to pay for
// each operand and each iteration in advance.
const (
	// maxRuleCost limits one condition, and maxCallCost all conditions of one call. The unit is about one
	// operation, one element, or bytesPerCost bytes of a string.
	maxRuleCost, maxCallCost = 500_000, 1_000_000
	bytesPerCost             = 10
	// maxPartialCost limits all evaluations of one call of Excludes.
	maxPartialCost = 20_000
	// timeZoneCost is the cost of loading a time zone.
	timeZoneCost = 1000
	// maxPatternSize limits the instructions of a regular expression, of which instructionsPerCost are charged
	// like one pass over the text.
	maxPatternSize, instructionsPerCost = 2500, 10
)

// The names that a rewritten condition uses. CEL's syntax cannot express them.
const (
	meterVariable = "@meter"
	payForValue   = "@value"
	payForText    = "@text"
	payForOperand = "@operand"
	payFixed      = "@fixed"
)

// meter holds what a condition may still spend. It embeds a value so that it can be a CEL variable.
type meter struct {
	ref.Val
	left int
	// facts is nil if the call is not known.
	facts *gate.Facts
	// hints has the arithmetic operations of the current condition that got an operand other than a number.
	hints hints
}

func (m *meter) spend(cost int) {
	m.left -= cost
	if m.left < 0 {
		// An error value would not stop the evaluation. Eval recovers this panic.
		panic(interpreter.EvalCancelledError{Cause: interpreter.CostLimitExceeded, Message: "the cost limit is exceeded"})
	}
}

// payForText charges factor times for the length of a string or of bytes.
func (m *meter) payForText(value ref.Val, factor int) {
	switch value := value.(type) {
	case types.String:
		m.spend(len(value) / bytesPerCost * factor)
	case types.Bytes:
		m.spend(len(value) / bytesPerCost * factor)
	}
}

// payForValue charges for a value and everything in it.
func (m *meter) payForValue(value ref.Val, factor int) {
	m.spend(factor)
	m.payForText(value, factor)
	switch value := value.(type) {
	case *types.Optional:
		if value.HasValue() {
			m.payForValue(value.GetValue(), factor)
		}
	case traits.Iterable:
		members, isMap := value.(traits.Mapper)
		for elements := value.Iterator(); elements.HasNext() == types.True; {
			element := elements.Next()
			m.payForValue(element, factor)
			if isMap {
				m.payForValue(members.Get(element), factor)
			}
		}
	}
}

// meterFunctions declares the functions that take a value, the meter and an amount, and return the value.
func meterFunctions() (options []celgo.EnvOption) {
	for name, pay := range map[string]func(*meter, ref.Val, int){
		payForValue:   (*meter).payForValue,
		payForText:    (*meter).payForText,
		payForOperand: (*meter).payForOperand,
		payFixed:      func(m *meter, _ ref.Val, cost int) { m.spend(cost) },
	} {
		options = append(options, celgo.Function(name,
			celgo.Overload(name, []*celgo.Type{celgo.DynType, celgo.DynType, celgo.IntType}, celgo.DynType),
			celgo.SingletonFunctionBinding(func(args ...ref.Val) ref.Val {
				pay(args[1].(*meter), args[0], int(args[2].(types.Int)))
				return args[0]
			})))
	}
	return options
}

// rewriter inserts the calls of [meterFunctions] into a checked expression. What it leaves unmetered takes time
// in proportion to the expression's length.
type rewriter struct {
	ast.ExprFactory
	lastID int64
	err    error
}

func addMeter(checked *ast.AST) error {
	r := &rewriter{ExprFactory: ast.NewExprFactory(), lastID: ast.MaxID(checked)}
	ast.PostOrderVisit(checked.Expr(), ast.NewExprVisitor(r.rewrite))
	return r.err
}

func (r *rewriter) rewrite(e ast.Expr) {
	switch e.Kind() {
	case ast.CallKind:
		r.rewriteCall(e)
	case ast.MapKind:
		var entries []ast.EntryExpr
		for _, entry := range e.AsMap().Entries() {
			member := entry.AsMapEntry()
			entries = append(entries, r.NewMapEntry(entry.ID(), r.operand(payForValue, member.Key(), 1), member.Value(), member.IsOptional()))
		}
		e.SetKindCase(r.NewMap(e.ID(), entries))
	case ast.ComprehensionKind:
		loop := e.AsComprehension()
		condition := r.pay(payFixed, loop.LoopCondition(), expressionCost(loop.LoopStep()))
		e.SetKindCase(r.NewComprehension(e.ID(), loop.IterRange(), loop.IterVar(), loop.AccuVar(), loop.AccuInit(), condition, loop.LoopStep(), loop.Result()))
	default:
	}
}

func (r *rewriter) rewriteCall(e ast.Expr) {
	call := e.AsCall()
	name := call.FunctionName()
	operands := celcost.Operands(call)
	if isAppend(name, operands) {
		// cel-go appends in place only if it finds a list literal here. Otherwise map and filter take quadratic time. So
		// meter the element, and not the list.
		list := operands[1]
		element := r.pay(payForValue, list.AsList().Elements()[0], 1)
		list.SetKindCase(r.NewList(list.ID(), []ast.Expr{element}, nil))
		return
	}
	function := payForValue
	amount := 1
	paid := operands
	switch name {
	case operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot, operators.Conditional, operators.NotStrictlyFalse,
		operators.OptSelect, "or", "orValue", "hasValue", "value", overloads.TypeConvertDyn:
		return
	case operators.Equals, operators.NotEquals, operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals,
		overloads.StartsWith, overloads.EndsWith:
		if operands[0].Kind() == ast.LiteralKind || operands[1].Kind() == ast.LiteralKind {
			return // the literal limits the work
		}
	case operators.Index, operators.OptIndex:
		paid = operands[1:]
	case operators.Add, operators.Subtract, operators.Multiply, operators.Divide:
		function = payForOperand
		amount = int(e.ID()) // this function takes the operation instead of an amount
	case overloads.Size:
		function = payForText
	case overloads.Matches:
		amount = 1 + r.patternSize(operands[1])/instructionsPerCost
	default:
		if strings.HasPrefix(name, "get") && len(operands) == 2 { // such as getHours(zone)
			operands[0] = r.pay(payFixed, operands[0], timeZoneCost)
			paid = operands[1:]
		}
	}
	for i, operand := range paid {
		paid[i] = r.operand(function, operand, amount)
	}
	if call.IsMemberFunction() {
		e.SetKindCase(r.NewMemberCall(e.ID(), name, operands[0], operands[1:]...))
	} else {
		e.SetKindCase(r.NewCall(e.ID(), name, operands...))
	}
}

// isAppend reports whether a call is "accumulator + [element]", which is the step of map and filter.
func isAppend(function string, operands []ast.Expr) bool {
	return function == operators.Add && isAccumulator(operands[0]) && operands[1].AsList().Size() == 1
}

// isAccumulator reports whether e is the variable in which a macro builds its result. A condition cannot name it.
func isAccumulator(e ast.Expr) bool { return strings.HasPrefix(e.AsIdent(), "@") }

// operand meters an operand, unless it is a literal or a loop's accumulator, which grows only by metered operands.
func (r *rewriter) operand(function string, e ast.Expr, amount int) ast.Expr {
	if e.Kind() == ast.LiteralKind || isAccumulator(e) {
		return e
	}
	return r.pay(function, e, amount)
}

func (r *rewriter) pay(function string, e ast.Expr, amount int) ast.Expr {
	r.lastID += 3
	return r.NewCall(r.lastID, function, e, r.NewIdent(r.lastID-1, meterVariable), r.NewLiteral(r.lastID-2, types.Int(amount)))
}

// expressionCost returns the cost of evaluating each node of an expression once.
func expressionCost(root ast.Expr) (cost int) {
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		text, _ := e.AsLiteral().(types.String)
		cost += 1 + len(text)/bytesPerCost
	}))
	return cost
}

var errPatternTooLarge = fmt.Errorf("when %w", celcost.ErrPatternTooLarge)

// patternSize returns the number of instructions of a regular expression.
func (r *rewriter) patternSize(e ast.Expr) int {
	pattern, ok := e.AsLiteral().(types.String)
	if !ok {
		r.err = errors.New("when is invalid: the pattern of matches must be a string literal")
		return 0
	}
	parsed, err := syntax.Parse(string(pattern), syntax.Perl)
	if err != nil {
		r.err = err
		return 0
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil || len(program.Inst) > maxPatternSize {
		r.err = errPatternTooLarge
		return 0
	}
	return len(program.Inst)
}
