package main

import (
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// These are parts of descriptions.
const (
	aliasMark      = "alias of "
	comparableMark = ", comparable"
	pointerMark    = "pointer "
)

// export is a name in a package's scope.
type export struct {
	name    string
	object  types.Object
	isAlias bool
}

// publicAPI describes the exports of the packages that are not plumbing.
func (m *module) publicAPI() api {
	var exports []export
	for _, path := range slices.Sorted(maps.Keys(m.packages)) {
		scope := m.packages[path].Scope()
		for _, name := range scope.Names() {
			if object := scope.Lookup(name); object.Exported() && !m.plumbing[path] {
				typeName, isType := object.(*types.TypeName)
				exports = append(exports, export{path + "." + name, object, isType && typeName.IsAlias()})
			}
		}
	}
	described := m.describe(exports)
	maps.DeleteFunc(described, func(name, _ string) bool { return m.plumbing[name] })
	return described
}

// describeAgain describes what the names of a released API are now. A type that has moved, and left an alias behind,
// keeps its released name.
func (m *module) describeAgain(released api) api {
	var exports []export
	for _, name := range slices.Sorted(maps.Keys(released)) {
		path, identifier, _ := strings.Cut(name, ".")
		if pkg := m.packages[path]; pkg != nil && pkg.Scope().Lookup(identifier) != nil {
			exports = append(exports, export{name, pkg.Scope().Lookup(identifier), strings.HasPrefix(released[name], aliasMark)})
		}
	}
	return m.describe(exports)
}

// describe describes exports, their members, and the module's types that they mention.
func (m *module) describe(exports []export) api {
	d := describer{module: m, api: api{}, names: map[*types.TypeName]string{}}
	// An alias names a type only if no other export does.
	for _, aliases := range []bool{false, true} {
		for _, e := range exports {
			if defined := m.definedBy(e.object); defined != nil && e.isAlias == aliases && d.names[defined] == "" {
				d.names[defined] = e.name
			}
		}
	}
	for _, e := range exports {
		d.addObject(e.name, e.object)
	}
	for path := range m.packages {
		d.api[path] = "package" // some are imported only for their side effects
	}
	return d.api
}

// definedBy returns the definition of the type that an object names, or nil if it names no type of this module.
func (m *module) definedBy(object types.Object) *types.TypeName {
	_, isType := object.(*types.TypeName)
	named, isNamed := types.Unalias(object.Type()).(*types.Named)
	if !isType || !isNamed || named.TypeArgs().Len() > 0 || !m.contains(named.Obj().Pkg()) {
		return nil
	}
	return named.Obj()
}

func (m *module) contains(pkg *types.Package) bool {
	return pkg != nil && strings.HasPrefix(pkg.Path()+"/", m.path+"/")
}

// describer builds an [api].
type describer struct {
	module *module
	api    api
	// names holds the one name by which the descriptions refer to each of the module's types.
	names map[*types.TypeName]string
}

func (d *describer) addObject(name string, object types.Object) {
	switch object := object.(type) {
	case *types.Const:
		d.api[name] = fmt.Sprintf("const %s = %s", d.format(object.Type()), object.Val().ExactString())
	case *types.Var:
		d.api[name] = "var " + d.format(object.Type())
	case *types.Func:
		d.api[name] = d.format(object.Type())
	case *types.TypeName:
		if d.names[d.module.definedBy(object)] == name {
			d.addType(name, types.Unalias(object.Type()))
		} else {
			d.api[name] = aliasMark + d.format(object.Type())
		}
	}
}

func (d *describer) addType(name string, t types.Type) {
	switch underlying := t.Underlying().(type) {
	case *types.Struct:
		d.api[name] = "type struct"
		if types.Comparable(t) {
			d.api[name] += comparableMark
		}
		d.addFields(name, t, underlying)
	case *types.Interface:
		d.api[name] = "type " + describeInterface(underlying)
	default:
		d.api[name] = "type " + d.format(underlying)
	}
	d.addMethods(name, types.NewPointer(t), pointerMark)
	d.addMethods(name, t, "")
}

// addFields adds the fields of a struct that are selectors of owner, including those that embedded structs promote.
func (d *describer) addFields(name string, owner types.Type, structure *types.Struct) {
	for field := range structure.Fields() {
		if selected, _, _ := types.LookupFieldOrMethod(owner, true, field.Pkg(), field.Name()); selected != field {
			continue
		}
		if field.Exported() {
			d.api[name+"."+field.Name()] = "field " + d.format(field.Type())
		}
		inner := field.Type().Underlying()
		if pointer, ok := inner.(*types.Pointer); ok {
			inner = pointer.Elem().Underlying()
		}
		if embedded, ok := inner.(*types.Struct); ok && field.Embedded() && embedded != owner.Underlying() {
			d.addFields(name, owner, embedded)
		}
	}
}

func (d *describer) addMethods(name string, receiver types.Type, mark string) {
	for method := range types.NewMethodSet(receiver).Methods() {
		if method.Obj().Exported() {
			d.api[name+"."+method.Obj().Name()] = mark + "method " + d.format(method.Type())
		}
	}
}

// describeInterface lists the methods of an interface, so that a new one is a change: it would break a program's own
// implementations. No program can implement an interface that has an unexported method.
func describeInterface(t *types.Interface) string {
	var names []string
	for method := range t.Methods() {
		if !method.Exported() {
			return "sealed interface"
		}
		names = append(names, method.Name())
	}
	return "interface{" + strings.Join(names, ", ") + "}"
}

// format writes a type without the names of parameters, and without aliases.
func (d *describer) format(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		if t.TypeArgs().Len() == 0 {
			return d.nameOf(t.Obj())
		}
		var arguments []string
		for argument := range t.TypeArgs().Types() {
			arguments = append(arguments, d.format(argument))
		}
		return d.nameOf(t.Obj()) + "[" + strings.Join(arguments, ", ") + "]"
	case *types.TypeParam:
		return fmt.Sprint("T", t.Index())
	case *types.Pointer:
		return "*" + d.format(t.Elem())
	case *types.Slice:
		return "[]" + d.format(t.Elem())
	case *types.Map:
		return "map[" + d.format(t.Key()) + "]" + d.format(t.Elem())
	case *types.Signature:
		return d.formatSignature(t)
	default:
		return types.TypeString(t, d.module.nameOf)
	}
}

func (d *describer) formatSignature(signature *types.Signature) string {
	text := "func"
	for parameter := range signature.TypeParams().TypeParams() {
		text += fmt.Sprintf("[%s %s]", d.format(parameter), d.format(parameter.Constraint()))
	}
	text += d.formatTuple(signature.Params(), signature.Variadic())
	if signature.Results().Len() > 0 {
		text += " " + d.formatTuple(signature.Results(), false)
	}
	return text
}

func (d *describer) formatTuple(tuple *types.Tuple, isVariadic bool) string {
	var formatted []string
	for variable := range tuple.Variables() {
		formatted = append(formatted, d.format(variable.Type()))
	}
	if last := len(formatted) - 1; isVariadic {
		formatted[last] = "..." + strings.TrimPrefix(formatted[last], "[]")
	}
	return "(" + strings.Join(formatted, ", ") + ")"
}

// nameOf returns the name of a defined type. It adds a type of this module to the API when it is first mentioned,
// together with its constants.
func (d *describer) nameOf(defined *types.TypeName) string {
	if name := d.names[defined]; name != "" {
		return name
	}
	if defined.Pkg() == nil {
		return defined.Name()
	}
	path := d.module.nameOf(defined.Pkg())
	name := path + "." + defined.Name()
	if !d.module.contains(defined.Pkg()) {
		return name
	}
	if !defined.Exported() || d.module.packages[path] == nil {
		return "hidden" // no program can name it, so it may be renamed or moved
	}
	d.names[defined] = name
	d.addType(name, defined.Type())
	scope := defined.Pkg().Scope()
	for _, identifier := range scope.Names() {
		if constant, ok := scope.Lookup(identifier).(*types.Const); ok && constant.Exported() && constant.Type() == defined.Type() {
			d.addObject(path+"."+identifier, constant)
		}
	}
	return name
}
