// Package celcost estimates the work of compiling a CEL expression.
//
// CEL's type checker cannot be interrupted, and its work grows with the square of the size of each type. A short
// condition can have huge types: each .map(a, {a: a}) doubles one. The work is therefore estimated before the check.
// Its unit, called complexity, is about one node of an ordinary condition.
package celcost

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	celgo "cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/decls"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"

	"github.com/psych-systems/psych-go/internal/base/regexcost"
)

const (
	// Max limits one expression. It omits parsing, which the length limits. An ordinary condition of 4,096 characters has
	// less than half of it.
	Max = 10_000
	// These amounts of other work count as one unit: the squared size of a type, the squared number of comparisons,
	// which the search for contradictions pairs up, and the bytes of qualified names.
	typeAreaPerUnit, comparisonPairsPerUnit, pathBytesPerUnit = 16, 128, 8
)

// The errors of this package lack a subject, which the caller supplies, as in "when is too complex to compile".
var (
	ErrTooComplex      = errors.New("is too complex to compile; use fewer nested lists, maps and loops, or smaller patterns")
	ErrPatternTooLarge = errors.New("is invalid: the pattern of matches is too large; use smaller repetition counts")
)

// shape is an upper limit for a type.
type shape struct {
	// size counts the names in the type: map(string, list(int)) has four.
	size int
	// open means that the type may contain a type variable, as that of [] does. It then grows if the checker unifies it
	// with another type.
	open bool
}

// join returns the shape of the type that the checker derives from two alternatives, such as two elements of a list.
func (s shape) join(other shape) shape {
	if s.open || other.open {
		return shape{max(1, s.size+other.size-1), true}
	}
	return shape{size: max(s.size, other.size)}
}

// plus returns the shape of a type with more or fewer names.
func (s shape) plus(names int) shape { return shape{max(1, s.size+names), s.open} }

// estimator adds up the complexity of a parsed expression.
type estimator struct {
	ast.ExprFactory
	lastID int64
	scalar map[string]bool
	err    error
	// area is the sum of the squared sizes of the types.
	nodes, area, comparisons, paths, patterns int
}

func (s *estimator) complexity() int {
	return s.nodes + s.area/typeAreaPerUnit + s.comparisons*s.comparisons/comparisonPairsPerUnit + s.paths/pathBytesPerUnit + s.patterns
}

// Estimate returns the complexity of a parsed expression, or an error if that exceeds [Max]. It rewrites the expression,
// without changing its value, so that the estimate holds for a later env.Check.
func Estimate(env *celgo.Env, parsed *celgo.Ast) (complexity int, err error) {
	s := &estimator{ExprFactory: ast.NewExprFactory(), lastID: ast.MaxID(parsed.NativeRep()), scalar: scalarFunctions(env)}
	s.visit(parsed.NativeRep().Expr(), map[string]shape{})
	return s.complexity(), s.err
}

// visit returns the shape of an expression's type. vars holds those of the variables of the enclosing loops.
func (s *estimator) visit(e ast.Expr, vars map[string]shape) shape {
	result := shape{size: 1}
	if s.err != nil {
		return result
	}
	switch e.Kind() {
	case ast.LiteralKind:
		result.open = e.AsLiteral() == types.NullValue // null['a'] has the type optional(V)
	case ast.IdentKind:
		result = shapeOfIdent(e.AsIdent(), vars)
	case ast.SelectKind:
		result = s.visit(e.AsSelect().Operand(), vars).plus(-2)
		s.paths += len(Path(e)) // the checker looks up each prefix of a.b.c, and searches for similar names
	case ast.CallKind:
		result = s.visitCall(e.AsCall(), vars)
	case ast.ListKind:
		result = s.visitAll(e.AsList().Elements(), vars).plus(1)
	case ast.MapKind:
		result = s.visitMap(e.AsMap(), vars)
	case ast.StructKind:
		for _, field := range e.AsStruct().Fields() {
			s.visit(field.AsStructField().Value(), vars)
		}
		result.size = 3 // google.protobuf.Struct is a map
	case ast.ComprehensionKind:
		result = s.visitLoop(e, vars)
	default:
	}
	s.nodes++
	s.area += result.size * result.size
	if s.err == nil && s.complexity() > Max {
		s.err = ErrTooComplex
	}
	if s.err != nil {
		return shape{size: 1}
	}
	return result
}

func shapeOfIdent(name string, vars map[string]shape) shape {
	if variable, ok := vars[name]; ok {
		return variable
	}
	if strings.HasSuffix(name, "map") {
		return shape{size: 4} // type(map(dyn, dyn))
	}
	return shape{size: 3}
}

// visitAll returns the shape of the common type of some expressions.
func (s *estimator) visitAll(expressions []ast.Expr, vars map[string]shape) shape {
	common := shape{size: 1, open: len(expressions) == 0}
	for _, e := range expressions {
		common = common.join(s.visit(e, vars))
	}
	return common
}

func (s *estimator) visitMap(literal ast.MapExpr, vars map[string]shape) shape {
	var keys, values []ast.Expr
	for _, entry := range literal.Entries() {
		keys = append(keys, entry.AsMapEntry().Key())
		values = append(values, entry.AsMapEntry().Value())
	}
	key := s.visitAll(keys, vars)
	value := s.visitAll(values, vars)
	return shape{1 + key.size + value.size, key.open || value.open}
}

func (s *estimator) visitCall(call ast.CallExpr, vars map[string]shape) shape {
	name := call.FunctionName()
	operands := Operands(call)
	common := s.visitAll(operands, vars)
	switch name {
	case operators.Equals, operators.NotEquals, operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
		s.comparisons++
	}
	if name == overloads.Matches && len(operands) == 2 && s.err == nil {
		pattern, _ := operands[1].AsLiteral().(types.String)
		s.addPattern(string(pattern))
	}
	switch name {
	case operators.Conditional, operators.Add, "orValue":
		return common
	case operators.Index:
		return common.plus(-1)
	case operators.OptIndex, operators.OptSelect:
		return shape{max(2, common.size-1), common.open}
	case "of", "ofNonZeroValue", overloads.TypeConvertType:
		return common.plus(1)
	}
	if s.scalar[name] {
		return shape{size: 1}
	}
	return shape{common.size + 1, true} // for example, args.list.first() has the type optional(V)
}

// addPattern adds the complexity of a regular expression.
func (s *estimator) addPattern(pattern string) {
	switch cost, err := regexcost.Of(pattern, Max-s.patterns); {
	case err != nil:
		s.err = fmt.Errorf("is invalid: the pattern of matches: %w", err)
	case cost > Max:
		s.err = ErrPatternTooLarge
	default:
		s.patterns += cost
	}
}

// scalarsByEnv caches the results of scalarFunctions. A program has one environment for rules, and one for cases.
var scalarsByEnv sync.Map

// scalarFunctions returns the names of the functions whose result type has one name, such as size.
func scalarFunctions(env *celgo.Env) map[string]bool {
	if names, ok := scalarsByEnv.Load(env); ok {
		return names.(map[string]bool)
	}
	names := map[string]bool{}
	for name, declared := range env.Functions() {
		names[name] = !slices.ContainsFunc(declared.OverloadDecls(), hasGenericResult)
	}
	scalarsByEnv.Store(env, names)
	return names
}

func hasGenericResult(overload *decls.OverloadDecl) bool {
	return len(overload.ResultType().Parameters()) > 0 || overload.ResultType().Kind() == types.TypeParamKind
}

func (s *estimator) visitLoop(e ast.Expr, vars map[string]shape) shape {
	loop := e.AsComprehension()
	inner := maps.Clone(vars)
	inner[loop.IterVar()] = s.visitBound(loop.IterRange(), vars).plus(-1)
	if initial := loop.AccuInit(); loop.AccuVar() == "@result" {
		// This is the accumulator of a macro such as map. It has the type of the step, and the condition cannot name it.
		s.visit(initial, vars)
		inner[loop.AccuVar()] = shape{size: 1}
	} else {
		inner[loop.AccuVar()] = s.visitBound(initial, vars)
	}
	s.visit(loop.LoopCondition(), inner)
	inner[loop.AccuVar()] = s.visit(loop.LoopStep(), inner)
	return s.visit(loop.Result(), inner)
}

// visitBound visits the expression that gives a variable its type. Each use of the variable could enlarge an open type
// for all other uses, so such an expression is checked as dyn(e).
func (s *estimator) visitBound(e ast.Expr, vars map[string]shape) shape {
	result := s.visit(e, vars)
	if !result.open {
		return result
	}
	s.lastID++
	moved := s.NewUnspecifiedExpr(s.lastID)
	moved.SetKindCase(e)
	e.SetKindCase(s.NewCall(e.ID(), overloads.TypeConvertDyn, moved))
	return shape{size: 1}
}

// Operands returns a new slice with a call's target, if it has one, and its arguments.
func Operands(call ast.CallExpr) (operands []ast.Expr) {
	if call.IsMemberFunction() {
		operands = append(operands, call.Target())
	}
	return append(operands, call.Args()...)
}

// Path returns the text of an expression such as args.order.id, or "" for any other kind.
func Path(e ast.Expr) string {
	if e.Kind() != ast.SelectKind {
		return e.AsIdent()
	}
	if parent := Path(e.AsSelect().Operand()); parent != "" && !e.AsSelect().IsTestOnly() {
		return parent + "." + e.AsSelect().FieldName()
	}
	return ""
}
