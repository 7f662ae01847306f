package cel

import (
	"maps"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"

	"github.com/psych-systems/psych-go/internal/base/celcost"
)

// analysis finds the types with which a condition uses each argument. It follows a value through selections, loops,
// optionals and literals, so args.force, args['force'] and v in [args.force].exists(v, ...) are the same value.
type analysis struct {
	checked *ast.AST
	args    origins
	// checks holds the type checks that the condition needs, by the ID of the expression.
	checks map[int64]*typeCheck
	// compared holds the strings that each variable is compared with.
	compared map[string][]string
	// steps limits the work of compare. Beyond it, fewer types are noted, which can only make a comparison stricter.
	steps int
	// visited counts the origins that the analysis has visited.
	visited int
}

const maxAnalysisSteps = 20_000

// exhausted reports whether the condition is too complex. The results of the analysis are then incomplete.
func (a *analysis) exhausted() bool { return a.visited > celcost.Max*originsPerUnit }

// scope holds the origins of the variables of the enclosing loops.
type scope map[string]origins

func (s scope) with(name string, value origins) scope {
	inner := maps.Clone(s)
	inner[name] = value
	return inner
}

func analyze(checked *ast.AST) *analysis {
	a := &analysis{
		checked:  checked,
		args:     fromCaller(),
		checks:   map[int64]*typeCheck{},
		compared: map[string][]string{},
		steps:    maxAnalysisSteps,
	}
	a.visit(checked.Expr(), scope{})
	return a
}

// visit returns the origins of an expression's value. An optional has those of its content.
func (a *analysis) visit(e ast.Expr, vars scope) origins {
	switch e.Kind() {
	case ast.LiteralKind:
		return origins{{types: typeNamed(e.AsLiteral().Type().TypeName()), literal: e.AsLiteral()}}
	case ast.IdentKind:
		return a.visitIdent(e, vars)
	case ast.SelectKind:
		selection := e.AsSelect()
		operand := a.visit(selection.Operand(), vars)
		optional := selection.IsTestOnly() || isOptional(a.checked.GetType(selection.Operand().ID()))
		member := a.selectMember(e, operand, types.String(selection.FieldName()), optional)
		if !selection.IsTestOnly() {
			return member
		}
	case ast.ListKind:
		return a.visitList(e.AsList(), vars)
	case ast.MapKind:
		return a.visitMap(e.AsMap(), vars)
	case ast.ComprehensionKind:
		return a.visitLoop(e.AsComprehension(), vars)
	case ast.CallKind:
		return a.visitCall(e, vars)
	default:
	}
	return ofType(a.checked.GetType(e.ID()))
}

func isOptional(t *types.Type) bool { return t.TypeName() == types.OptionalType.TypeName() }

// ofType returns a new origin for a value of which only the static type is known.
func ofType(t *types.Type) origins {
	switch {
	case isOptional(t) && len(t.Parameters()) == 1:
		return ofType(t.Parameters()[0])
	case t.Kind() == types.DynKind, t.Kind() == types.TypeParamKind:
		return fromCaller()
	}
	typed := &origin{types: typeNamed(t.TypeName())}
	if parameters := t.Parameters(); typed.types&(listType|mapType) != 0 {
		typed.elements = ofType(parameters[0])
		typed.others = typed.elements
		if typed.types == mapType { // visiting a list's type twice would take exponential time
			typed.others = ofType(parameters[1])
		}
		typed.hasCallerParts = typed.elements.dependOnCaller() || typed.others.dependOnCaller()
	}
	return origins{typed}
}

func (a *analysis) visitIdent(e ast.Expr, vars scope) origins {
	if value, ok := vars[e.AsIdent()]; ok {
		return value
	}
	name := strings.TrimPrefix(e.AsIdent(), ".")
	if name == "args" {
		a.args.use(mapType)
		return a.args
	}
	value := ofType(a.checked.GetType(e.ID()))
	if name == "labels" || name == "skills" || name == "unknown" {
		value[0].elements[0].variable = name
		value[0].others[0].variable = name
	} else {
		value[0].variable = name
	}
	return value
}

// selectMember returns the origins of a member. optional means that CEL treats an operand of the wrong type as one
// without that member.
func (a *analysis) selectMember(e ast.Expr, operand origins, key any, optional bool) origins {
	switch key.(type) {
	case types.String:
		operand.use(mapType)
	case types.Int:
		operand.use(listType)
	default:
		operand.use(listType | mapType)
	}
	if optional && operand.dependOnCaller() && operand[0] != a.args[0] {
		a.checks[e.ID()] = &typeCheck{function: strictContainer, left: operand}
	}
	return a.member(operand, key)
}

func (a *analysis) visitList(list ast.ListExpr, vars scope) origins {
	listOrigin := &origin{types: listType}
	var sets []origins
	for i, element := range list.Elements() {
		sets = append(sets, a.visit(element, vars))
		listOrigin.setMember(types.Int(i), sets[i])
	}
	listOrigin.elements = a.union(sets...)
	if len(list.OptionalIndices()) > 0 { // the indexes are not known
		listOrigin.members = nil
		listOrigin.others = listOrigin.elements
	}
	return origins{listOrigin}
}

func (a *analysis) visitMap(literal ast.MapExpr, vars scope) origins {
	mapOrigin := &origin{types: mapType}
	var keys, others []origins
	for _, entry := range literal.Entries() {
		key := a.visit(entry.AsMapEntry().Key(), vars)
		value := a.visit(entry.AsMapEntry().Value(), vars)
		keys = append(keys, key)
		if _, computed := key.key().(*origin); computed {
			others = append(others, value)
		} else {
			mapOrigin.setMember(key.key(), a.union(mapOrigin.members[key.key()], value))
		}
	}
	mapOrigin.elements = a.union(keys...)
	mapOrigin.others = a.union(others...)
	mapOrigin.hasCallerParts = mapOrigin.hasCallerParts || mapOrigin.elements.dependOnCaller() || mapOrigin.others.dependOnCaller()
	return origins{mapOrigin}
}

func (a *analysis) visitLoop(loop ast.ComprehensionExpr, vars scope) origins {
	visited := a.visit(loop.IterRange(), vars)
	initial := a.visit(loop.AccuInit(), vars)
	visited.use(listType | mapType)
	inner := vars.with(loop.AccuVar(), initial).with(loop.IterVar(), a.elements(visited))
	return a.visit(loop.Result(), vars.with(loop.AccuVar(), a.union(initial, a.visit(loop.LoopStep(), inner))))
}

func (a *analysis) visitCall(e ast.Expr, vars scope) origins {
	var operands []origins
	for _, operand := range celcost.Operands(e.AsCall()) {
		operands = append(operands, a.visit(operand, vars))
	}
	a.notePaths(celcost.Operands(e.AsCall()))
	result := ofType(a.checked.GetType(e.ID()))
	switch name := e.AsCall().FunctionName(); name {
	case operators.Index, operators.OptIndex, operators.OptSelect:
		return a.selectMember(e, operands[0], operands[1].key(), name != operators.Index || isOptional(a.checked.GetType(e.ID())))
	case operators.Conditional:
		operands[0].use(boolType)
		return a.union(operands[1:]...)
	case "or", "orValue", "value", "optional.of", "optional.ofNonZeroValue", "optional.none", overloads.TypeConvertDyn:
		return a.union(operands...)
	case "first", "last":
		return a.elements(operands[0])
	case overloads.TypeConvertType:
		result[0].others = operands[0] // for compare
	case operators.Add:
		a.noteUses(name, operands)
		if sum := result[0]; sum.fromCaller || sum.types == listType {
			sum.elements = a.elements(a.union(operands...))
			if !sum.fromCaller {
				sum.others = sum.elements
				sum.hasCallerParts = sum.elements.dependOnCaller()
			}
		}
	case operators.Equals, operators.NotEquals:
		a.visitComparison(e, &typeCheck{
			function: strictEquals,
			left:     operands[0],
			right:    operands[1],
			negate:   name == operators.NotEquals,
		})
	case operators.In:
		operands[1].use(listType | mapType)
		a.visitComparison(e, &typeCheck{function: strictIn, left: operands[0], right: a.elements(operands[1])})
	default:
		a.noteUses(name, operands)
	}
	return result
}

// notePaths notes the strings among a call's operands if another is args.path, as in args.path.startsWith('/files/a') or
// args.path in ['/files/a'].
func (a *analysis) notePaths(operands []ast.Expr) {
	isPath := func(e ast.Expr) bool {
		return e.Kind() == ast.SelectKind && e.AsSelect().FieldName() == "path" && e.AsSelect().Operand().AsIdent() == "args"
	}
	if !slices.ContainsFunc(operands, isPath) {
		return
	}
	for _, operand := range operands {
		values := []ast.Expr{operand}
		if operand.Kind() == ast.ListKind {
			values = operand.AsList().Elements()
		}
		for _, value := range values {
			if text, ok := value.AsLiteral().(types.String); ok {
				a.compared["args.path"] = append(a.compared["args.path"], string(text))
			}
		}
	}
}

// noteUses notes the types that a function requires of its operands, so that args.limit == 'all' || args.limit > 5
// accepts a number.
func (a *analysis) noteUses(function string, operands []origins) {
	switch function {
	case operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot:
		a.union(operands...).use(boolType)
	case overloads.StartsWith, overloads.EndsWith, overloads.Contains, overloads.Matches:
		a.union(operands...).use(stringType)
	case operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals,
		operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Modulo:
		operands[0].use(operands[1].fixedTypes())
		operands[1].use(operands[0].fixedTypes())
	}
}

func (a *analysis) visitComparison(e ast.Expr, check *typeCheck) {
	a.compare(check.left, check.right)
	a.compare(check.right, check.left)
	if check.left.dependOnCaller() || check.right.dependOnCaller() {
		a.checks[e.ID()] = check
	}
}

// compare notes that a value, and each part of it, is compared with the corresponding part of another.
func (a *analysis) compare(value, with origins) {
	for _, other := range with {
		a.steps -= 1 + len(value)
		if a.steps < 0 || a.exhausted() {
			return
		}
		if other.fromCaller {
			continue
		}
		value.use(other.types)
		for _, origin := range value {
			if text, ok := other.literal.(types.String); ok && origin.variable != "" {
				a.compared[origin.variable] = append(a.compared[origin.variable], string(text))
			}
			if origin.types == otherType && other.types == otherType && other.variable != "" { // type(args.x) == string
				origin.others.use(typeNamed(other.variable))
			}
		}
		for key, member := range other.members {
			if a.steps < 0 {
				return
			}
			a.compare(a.member(value, key), member)
		}
		if other.types == listType && other.others != nil {
			a.compare(a.elements(value), other.others)
		}
	}
}
