package gate

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// maxBoundArguments limits the arguments of all bindings in one list, and maxBindPatterns their patterns.
	maxBoundArguments = 100
	maxBindPatterns   = 1000
	maxArgumentName   = 128
)

// Value is the compiled expression of a bound argument. It is safe for concurrent use.
type Value interface {
	// JSON evaluates the expression for a Scope and its tenant's values. It fails if the result is null or empty.
	JSON(scope messages.Scope, tenant map[string]any) ([]byte, error)
	// Needs returns the names of the tenant's values that the expression reads.
	Needs() []string
	// Complexity is as in [Condition].
	Complexity() int
}

// CompileValue is like [CompileCondition], for the expression of a bound argument.
var CompileValue func(expression string) (Value, error)

// BindList is a compiled list of bindings. It is immutable, and nil is an empty list.
type BindList struct{ bindings []binding }

type binding struct {
	approval.Binding
	// names holds the sorted keys of Arguments, and values their compiled expressions.
	names  []string
	values map[string]Value
}

// CloneBindings returns a deep copy of bindings.
func CloneBindings(bindings []approval.Binding) []approval.Binding {
	bindings = slices.Clone(bindings)
	for i := range bindings {
		bindings[i].Tools = slices.Clone(bindings[i].Tools)
		bindings[i].Arguments = maps.Clone(bindings[i].Arguments)
		bindings[i].Except = slices.Clone(bindings[i].Except)
	}
	return bindings
}

// CompileBindings is like [CompileList], for the field "bind" of the object at path. It compiles no more expressions after
// one has failed.
func CompileBindings(path string, bindings []approval.Binding) (*BindList, strictyaml.Problems) {
	total := 0
	failed := false
	return compileBindings(path, bindings, func(expression string) (value Value, err error) {
		if failed {
			return nil, nil
		}
		if value, err = CompileValue(expression); err == nil {
			total += value.Complexity()
			if total > maxListComplexity {
				err = errors.New("the expressions up to this one are too complex in total; shorten them, or use fewer")
			}
		}
		failed = err != nil
		return value, err
	})
}

// CompileBindingsLater is like [CompileLater], for a tenant's stored bindings. An expression that does not compile fails in
// every evaluation, which refuses the calls that need it.
func CompileBindingsLater(bindings []approval.Binding, report func(rule string, err error)) (list func() *BindList, err error) {
	skip := func(string) (Value, error) { return nil, nil }
	if _, problems := compileBindings("$", bindings, skip); len(problems) > 0 {
		return nil, FirstError(problems)
	}
	return sync.OnceValue(func() *BindList {
		compiled, _ := compileBindings("$", bindings, func(expression string) (Value, error) { // the rest is valid
			value, err := CompileValue(expression)
			if err != nil {
				report(ByBind, err)
				return brokenValue{err}, nil
			}
			return value, nil
		})
		return compiled
	}), nil
}

// brokenValue takes the place of an expression that does not compile.
type brokenValue struct{ err error }

func (v brokenValue) JSON(messages.Scope, map[string]any) ([]byte, error) { return nil, v.err }
func (v brokenValue) Needs() []string                                     { return nil }
func (v brokenValue) Complexity() int                                     { return 0 }

func compileBindings(path string, bindings []approval.Binding, compile func(string) (Value, error)) (list *BindList, found strictyaml.Problems) {
	if len(bindings) == 0 {
		return nil, nil
	}
	path += ".bind"
	arguments, patterns := 0, 0
	for _, source := range bindings {
		arguments += max(len(source.Arguments), 1)
		patterns += len(source.Tools) + len(source.Except)
	}
	if arguments > maxBoundArguments || patterns > maxBindPatterns {
		found.Add(path, "bind has %d arguments and %d patterns; the limits are %d and %d", arguments, patterns, maxBoundArguments, maxBindPatterns)
		return nil, found
	}
	list = &BindList{}
	for i, source := range CloneBindings(bindings) {
		list.bindings = append(list.bindings, compileBinding(strictyaml.Index(path, i), source, compile, &found))
	}
	return list, found
}

func compileBinding(path string, source approval.Binding, compile func(string) (Value, error), found *strictyaml.Problems) binding {
	checkBoundTools(path, source, found)
	if len(source.Arguments) == 0 {
		found.Add(path, "each entry of bind needs arguments, such as {customer_id: scope.tenant}")
	}
	result := binding{Binding: source, names: slices.Sorted(maps.Keys(source.Arguments)), values: map[string]Value{}}
	for _, name := range result.names {
		at := strictyaml.Join(path+".arguments", name)
		if name == "" || len(name) > maxArgumentName {
			found.Add(at, "bind: the name of an argument must have 1 to %d bytes", maxArgumentName)
		}
		err := ErrNoConditions
		if CompileValue != nil {
			result.values[name], err = compile(source.Arguments[name])
		}
		if err != nil {
			found.Add(at, "bind: the argument %.80q: %v", name, err)
		}
	}
	return result
}

func checkBoundTools(path string, source approval.Binding, found *strictyaml.Problems) {
	if len(source.Tools) == 0 {
		found.Add(path, `each entry of bind needs tools, such as ["crm__*"]`)
	}
	checkPatterns(path+".tools", "bind", source.Tools, found)
	checkPatterns(path+".except", "bind", source.Except, found)
	for i, pattern := range source.Tools {
		if toolkind.Reserved(pattern) {
			found.Add(strictyaml.Index(path+".tools", i), "bind: the arguments of %.80s cannot be bound; list the tools of servers, host tools or functions", pattern)
		}
	}
}
