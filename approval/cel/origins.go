package cel

import (
	"maps"
	"slices"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// typeSet is a set of types. All numbers have one type.
type typeSet uint8

const (
	boolType typeSet = 1 << iota
	numberType
	stringType
	listType
	mapType
	// otherType stands for the types that JSON does not have, such as timestamps.
	otherType
)

// typeNamed returns the type with the given CEL name. It returns the empty set for null, which may be compared with any value.
func typeNamed(name string) typeSet {
	switch name {
	case "bool":
		return boolType
	case "int", "uint", "double":
		return numberType
	case "string":
		return stringType
	case "list":
		return listType
	case "map":
		return mapType
	case "null_type":
		return 0
	default:
		return otherType
	}
}

// origin is a place that a value can come from, such as the argument args.force or the literal [1, 2].
type origin struct {
	// fromCaller means that the tool's caller chooses the value's type. types then holds the types with which the
	// condition uses the value, and otherwise the value's own type.
	fromCaller bool
	types      typeSet
	// members holds the origins of the members of a map or a list, by key or index. For a key that is computed, as in
	// args.m[k], the Go key is the origin of k.
	members map[any]origins
	// elements holds the origins of what a loop visits: the elements of a list, or the keys of a map.
	elements origins
	// others holds the origins of the members whose keys are not known, unless fromCaller is set.
	others origins
	// hasCallerParts means that a member or an element, at any depth, is from the caller.
	hasCallerParts bool
	// variable names the string variable that the value is, or is an element of.
	variable string
	literal  ref.Val
}

// origins holds the places that an expression's value can come from. For example, a ? args.x : 1 has two.
type origins []*origin

func fromCaller() origins { return origins{{fromCaller: true}} }

// maxCallerOrigins limits the origins from the caller in one union, because each selection multiplies them.
const maxCallerOrigins = 32

// union returns the distinct origins. Beyond the limit, one new origin replaces those from the caller, which can only
// make a comparison stricter.
func (a *analysis) union(sets ...origins) (merged origins) {
	for _, set := range sets {
		a.visited += 1 + len(set)
	}
	if a.exhausted() {
		return fromCaller()
	}
	seen := map[*origin]bool{}
	callers := 0
	for _, origin := range slices.Concat(sets...) {
		if seen[origin] {
			continue
		}
		seen[origin] = true
		merged = append(merged, origin)
		if origin.fromCaller {
			callers++
		}
	}
	if callers > maxCallerOrigins {
		merged = append(slices.DeleteFunc(merged, func(origin *origin) bool { return origin.fromCaller }), fromCaller()...)
	}
	return merged
}

func (o origins) dependOnCaller() bool {
	return slices.ContainsFunc(o, func(origin *origin) bool { return origin.fromCaller || origin.hasCallerParts })
}

// use notes that the condition uses the value with the given types.
func (o origins) use(with typeSet) {
	for _, origin := range o {
		if origin.fromCaller {
			origin.types |= with
		}
	}
}

// fixedTypes returns the types of the origins that are not from the caller.
func (o origins) fixedTypes() (fixed typeSet) {
	for _, origin := range o {
		if !origin.fromCaller {
			fixed |= origin.types
		}
	}
	return fixed
}

// elements returns the origins of what a loop over a value visits.
func (a *analysis) elements(o origins) origins {
	var sets []origins
	for _, origin := range o {
		if origin.fromCaller && origin.elements == nil {
			origin.elements = fromCaller()
		}
		sets = append(sets, origin.elements)
	}
	return a.union(sets...)
}

// member returns the origins of the member with a key as in [origin.members].
func (a *analysis) member(o origins, key any) origins {
	_, computed := key.(*origin)
	var sets []origins
	for _, origin := range o {
		switch {
		case origin.fromCaller && origin.members[key] == nil:
			origin.setMember(key, fromCaller())
		case !origin.fromCaller && computed:
			sets = slices.AppendSeq(sets, maps.Values(origin.members))
		}
		sets = append(sets, origin.members[key], origin.others)
	}
	return a.union(sets...)
}

func (o *origin) setMember(key any, member origins) {
	if o.members == nil {
		o.members = map[any]origins{}
	}
	o.members[key] = member
	o.hasCallerParts = o.hasCallerParts || member.dependOnCaller()
}

// key returns the key in [origin.members] that the value selects.
func (o origins) key() any {
	if len(o) != 1 {
		return new(origin)
	}
	switch o[0].literal.(type) {
	case types.String, types.Int:
		return o[0].literal
	default:
		return o[0]
	}
}

// expect reports whether the condition is prepared for a value with the actual type at a path of keys below the origins.
// It does not modify them, so evaluations can call it concurrently.
func (o origins) expect(path []ref.Val, actual typeSet, m *meter) bool {
	for _, origin := range o {
		if !origin.expects(path, actual, m) {
			return false
		}
	}
	return true
}

func (o *origin) expects(path []ref.Val, actual typeSet, m *meter) bool {
	m.spend(1)
	if len(path) == 0 {
		return !o.fromCaller || o.types&actual != 0
	}
	member := o.members[path[0]]
	if !o.fromCaller {
		return member.expect(path[1:], actual, m) && o.others.expect(path[1:], actual, m)
	}
	if member != nil && member.expect(path[1:], actual, m) {
		return true
	}
	_, isIndex := path[0].(types.Int)
	return isIndex && o.elements != nil && o.elements.expect(path[1:], actual, m)
}
