package cel

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	celgo "cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/psych-systems/psych-go/internal/base/celcost"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/messages"
)

// maxValueCost limits one evaluation of a bound argument. It is low because a Run's actor waits for the result.
const maxValueCost = 10_000

// tenantVariable holds the tenant's values.
const tenantVariable = "tenant"

// valueEnvironment has only the Scope and the tenant's values. The caller or the model chooses every other variable of a
// condition.
var valueEnvironment = sync.OnceValues(func() (*celgo.Env, error) {
	return celgo.NewEnv(append(meterFunctions(),
		celgo.Variable("scope.tenant", celgo.StringType),
		celgo.Variable("scope.principal", celgo.StringType),
		celgo.Variable(tenantVariable, celgo.MapType(celgo.StringType, celgo.DynType)),
		celgo.OptionalTypes(),
		celgo.ParserExpressionSizeLimit(maxExpressionLength))...)
})

var valueKinds = []types.Kind{types.StringKind, types.IntKind, types.UintKind, types.DoubleKind, types.BoolKind, types.ListKind, types.DynKind}

// boundValue implements [gate.Value].
type boundValue struct {
	program    celgo.Program
	complexity int
	needs      []string
}

func compileValue(expression string) (gate.Value, error) {
	env, err := valueEnvironment()
	if err != nil {
		return nil, err
	}
	parsed, issues := env.Parse(expression)
	if issues.Err() != nil {
		return nil, invalidValue(issues.Errors()[0])
	}
	complexity, err := celcost.Estimate(env, parsed)
	if err != nil {
		return nil, fmt.Errorf("the expression %w", err)
	}
	checked, issues := env.Check(parsed)
	if issues.Err() != nil {
		return nil, invalidValue(issues.Errors()[0])
	}
	if result := checked.OutputType(); !slices.Contains(valueKinds, result.Kind()) {
		return nil, unsupportedType(result.String())
	}
	needs, err := tenantValuesIn(checked.NativeRep())
	if err != nil {
		return nil, err
	}
	if err := addMeter(checked.NativeRep()); err != nil {
		return nil, err
	}
	program, err := env.Program(checked)
	return &boundValue{program, complexity + len(expression)/textBytesPerUnit, needs}, err
}

// tenantValuesIn returns the names of the tenant's values that an expression reads. It accepts only the form tenant.NAME, so
// that a missing value is known before any call, and no default can hide it.
func tenantValuesIn(checked *ast.AST) (names []string, _ error) {
	for _, e := range ast.MatchDescendants(ast.NavigateAST(checked), ast.KindMatcher(ast.IdentKind)) {
		if strings.TrimPrefix(e.AsIdent(), ".") != tenantVariable || isLoopVariable(e) {
			continue
		}
		parent, hasParent := e.Parent()
		if !hasParent || parent.Kind() != ast.SelectKind || parent.AsSelect().IsTestOnly() {
			return nil, errors.New("the expression must read a tenant's value as tenant.NAME; a tenant that lacks it is not offered the tool")
		}
		names = append(names, parent.AsSelect().FieldName())
	}
	return names, nil
}

func invalidValue(issue *celgo.Error) error {
	message, _, _ := strings.Cut(issue.Message, " (in container")
	return fmt.Errorf(`the expression is invalid: %s; the variables are scope.tenant, scope.principal and tenant.NAME, `+
		`and a constant text needs quotes of its own, as in "'acme'"`, message)
}

func unsupportedType(name string) error {
	return fmt.Errorf("the value must be a string, a number, a boolean or a list of those, but its type is %s", name)
}

func (v *boundValue) Complexity() int { return v.complexity }

func (v *boundValue) Needs() []string { return v.needs }

// valueVariables adds the tenant's values to those of the Scope.
type valueVariables struct {
	partialVariables
	tenant map[string]any
}

func (v *valueVariables) ResolveName(name string) (any, bool) {
	if name == tenantVariable {
		return v.tenant, true
	}
	return v.partialVariables.ResolveName(name)
}

func (v *boundValue) JSON(scope messages.Scope, tenant map[string]any) ([]byte, error) {
	// For a Run without a user, scope.principal stays unknown. Otherwise all such Runs would share a value such as "user-".
	known := map[string]string{"scope.tenant": scope.Tenant}
	if scope.Principal != "" {
		known["scope.principal"] = scope.Principal
	}
	ofScope := partialVariables{known: known, meter: meter{Val: types.NullValue, left: maxValueCost}}
	result, _, err := v.program.Eval(&valueVariables{ofScope, tenant})
	if err != nil {
		return nil, err
	}
	native, err := nativeValue(result)
	if err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(native)
	if len(encoded) > gate.MaxValueBytes {
		return nil, fmt.Errorf("the value has more than %d bytes", gate.MaxValueBytes)
	}
	return encoded, err
}

// errEmptyValue rejects the values that a server may take for the absence of a filter.
var errEmptyValue = errors.New("the value is empty")

func nativeValue(result ref.Val) (any, error) {
	list, isList := result.(traits.Lister)
	if !isList {
		return nativeScalar(result)
	}
	var items []any
	for elements := list.Iterator(); elements.HasNext() == types.True; {
		item, err := nativeScalar(elements.Next())
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	if len(items) == 0 {
		return nil, errEmptyValue
	}
	return items, nil
}

func nativeScalar(result ref.Val) (any, error) {
	switch result := result.(type) {
	case types.String:
		if result == "" {
			return nil, errEmptyValue
		}
		if !utf8.ValidString(string(result)) { // encoding would give two such users the same value
			return nil, errors.New("the value is not valid UTF-8")
		}
		return string(result), nil
	case types.Int, types.Uint, types.Double, types.Bool:
		return result.Value(), nil
	default:
		return nil, unsupportedType(result.Type().TypeName())
	}
}
