package gate

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
)

const (
	// maxSchemaSteps limits the subschemas that are visited for one tool's definition.
	maxSchemaSteps = 50_000
	// anyMember stands in a path for the elements of a list, or for the members of a map.
	anyMember = "*"
)

// schemaSearch finds the bound arguments in one input schema, and any other property that may stand for one of them.
type schemaSearch struct {
	root   any
	result *placement
	steps  int
	// visited holds the references that have been followed, so that a recursive schema ends.
	visited map[reference]bool
	// definitions holds the $defs that the search has passed. They count only if a reference cannot be resolved, because
	// many servers repeat all of their definitions in every tool.
	definitions []any
	isLost      bool
	// following holds the references that enclose the current subschema, and inRecursion means that one of them occurs twice.
	following   []string
	inRecursion bool
	// found is the first property that may stand for a bound argument, or nil.
	found *lookalike
}

// lookalike is a property that is not bound, and through which the model could choose the value of a bound argument.
type lookalike struct {
	at *location
	// bound is the name of that argument.
	bound string
	// isEndless means that the schema repeats the property at every depth.
	isEndless bool
}

// reference identifies one use of a $ref. All uses with the same fields have the same findings.
type reference struct {
	target, boundPath, parent string
	inWrapper                 bool
}

// location is the place in a call's arguments that a subschema describes.
type location struct {
	// up is the enclosing location, and nil for the arguments as a whole.
	up   *location
	name string
	// parent is the folded name of the nearest enclosing property.
	parent string
	// ahead holds the rest of each bound path that leads through the location. It is empty for a path that ends here.
	ahead [][]string
}

// String returns a path such as "filter.owner".
func (l *location) String() string { return strings.Join(l.path(), ".") }

func (l *location) path() (names []string) {
	for ; l.up != nil; l = l.up {
		names = append(names, l.name)
	}
	slices.Reverse(names)
	return names
}

// argument returns the outermost location around l that is not on a bound path.
func (l *location) argument() *location {
	for l.up.up != nil && len(l.up.ahead) == 0 {
		l = l.up
	}
	return l
}

func (l *location) member(name string) *location {
	inner := &location{up: l, name: name, parent: foldName(name)}
	for _, path := range l.ahead {
		if len(path) > 0 && path[0] == name {
			inner.ahead = append(inner.ahead, path[1:])
		}
	}
	return inner
}

func (l *location) isBound() bool {
	return slices.ContainsFunc(l.ahead, func(path []string) bool { return len(path) == 0 })
}

// place decides where a schema has the bound arguments with the given names.
func place(schema []byte, names []string) *placement {
	result := &placement{paths: map[string][][]string{}, spellings: map[string]string{}, demands: map[string]demands{}}
	s := schemaSearch{root: rawjson.Decode(schema), result: result}
	top := &location{}
	for _, name := range names {
		for _, path := range pathsOf(name) {
			if !s.canBind(path) {
				continue
			}
			result.paths[name] = append(result.paths[name], path)
			top.ahead = append(top.ahead, path)
			if !s.declares(s.root, path, everyAlternative, map[string]bool{}) {
				s.choose(path)
			}
		}
		result.addSpellings(name)
	}
	keywords, _ := s.root.(map[string]any)
	for _, path := range top.ahead {
		if len(path) > 1 && slices.Contains(listAt(keywords, "required"), any(path[0])) {
			result.required = append(result.required, path[0])
		}
	}
	result.conflict = s.findConflict(top, names)
	if s.steps > maxSchemaSteps {
		result.conflict = "its schema is too large to search for the bound arguments"
	}
	return result
}

// findConflict returns why the model could choose the value of a bound argument, or "". It hides each optional argument
// that would allow this and cannot be bound.
func (s *schemaSearch) findConflict(top *location, names []string) string {
	const maxPathBytes = 200
	for _, path := range top.ahead {
		for depth := range path {
			if s.result.hides(path[:depth+1]) {
				return fmt.Sprintf("no alternative of its schema has both %s and the other bound arguments", strings.Join(path, "."))
			}
		}
	}
	for {
		found := s.findLookalike(top)
		if found == nil {
			return ""
		}
		name := truncate.Bytes(found.at.String(), maxPathBytes)
		problem := fmt.Sprintf("the model could set %s in place of the bound argument %s", name, found.bound)
		argument := found.at.argument().path()
		switch {
		case s.canAdvise(found):
			return problem + "; bind that name too, with the same value only if it means the same thing"
		case slices.Contains(names, name) && !found.isEndless:
			return "only some alternatives of its schema have the bound argument " + name
		case slices.Contains(argument, anyMember) || s.isRequired(argument):
			return problem + ", where it can be neither bound nor left out"
		}
		s.result.hidden = append(s.result.hidden, argument)
	}
}

// findLookalike searches all of the schema that is not hidden.
func (s *schemaSearch) findLookalike(top *location) *lookalike {
	s.found = nil
	s.visited = map[reference]bool{}
	s.following = []string{"#"}
	s.definitions = nil
	s.isLost = false
	s.visit(s.root, top)
	for i := 0; s.isLost && i < len(s.definitions); i++ { // visit may add more
		s.visit(s.definitions[i], top.member(anyMember))
	}
	return s.found
}

// canAdvise reports whether an operator could bind a property.
func (s *schemaSearch) canAdvise(found *lookalike) bool {
	name, path := found.at.String(), found.at.path()
	hasName := len(name) <= maxArgumentName && slices.ContainsFunc(pathsOf(name), func(named []string) bool { return slices.Equal(named, path) })
	return hasName && !found.isEndless && !slices.Contains(path, anyMember) && s.canBind(path)
}

// canBind reports whether the runtime can set the property at a path.
func (s *schemaSearch) canBind(path []string) bool {
	return s.declares(s.root, path, someNestedAlternative, map[string]bool{})
}

// pathsOf returns what the name of a bound argument may mean: a top-level argument, or a nested one if it has dots.
func pathsOf(name string) [][]string {
	if !strings.Contains(name, ".") {
		return [][]string{{name}}
	}
	return [][]string{{name}, strings.Split(name, ".")}
}

// quantifier says which alternatives of anyOf or oneOf must have a property.
type quantifier int

const (
	everyAlternative quantifier = iota
	someAlternative
	// someNestedAlternative is everyAlternative for the arguments as a whole, and someAlternative for the objects in them.
	someNestedAlternative
)

// declares reports whether the objects that a schema permits have a property at a path. known holds the results for the
// references so far.
func (s *schemaSearch) declares(schema any, path []string, which quantifier, known map[string]bool) bool {
	s.steps++
	keywords, _ := schema.(map[string]any)
	if keywords == nil || s.steps > maxSchemaSteps {
		return false
	}
	if property, found := objectAt(keywords, "properties")[path[0]]; found {
		nested := which
		if which == someNestedAlternative {
			nested = someAlternative
		}
		if len(path) == 1 || s.declares(property, path[1:], nested, known) {
			return true
		}
	}
	hasIt := func(part any) bool { return s.declares(part, path, which, known) }
	if target, found := keywords["$ref"].(string); found {
		key := strconv.Itoa(len(path)) + target
		if _, isKnown := known[key]; !isKnown {
			known[key] = false // for a reference to itself
			known[key] = hasIt(s.resolve(target))
		}
		if known[key] {
			return true
		}
	}
	for _, keyword := range [...]string{"anyOf", "oneOf"} {
		objects := slices.DeleteFunc(slices.Clone(listAt(keywords, keyword)), excludesObjects)
		total := len(objects)
		lacking := len(slices.DeleteFunc(objects, hasIt))
		if lacking < total && (lacking == 0 || which == someAlternative) {
			return true
		}
	}
	return slices.ContainsFunc(listAt(keywords, "allOf"), hasIt)
}

// excludesObjects reports whether a schema only permits values such as null, as for an optional argument.
func excludesObjects(schema any) bool {
	keywords, _ := schema.(map[string]any)
	if negated := objectAt(keywords, "not"); negated != nil && len(negated) == 0 { // how Zod writes an omitted value
		return true
	}
	types := typesOf(keywords)
	return len(types) > 0 && !slices.Contains(types, "object")
}

// visit searches a subschema, or a list of subschemas. It skips keywords such as default, whose values are no schemas.
func (s *schemaSearch) visit(schema any, at *location) {
	s.steps++
	if s.steps > maxSchemaSteps || s.found != nil {
		return
	}
	list, _ := schema.([]any)
	for _, part := range list {
		s.visit(part, at)
	}
	keywords, _ := schema.(map[string]any)
	if at.isBound() {
		s.result.demands[at.String()] = s.result.demands[at.String()].with(keywords)
	}
	element := &location{up: at, name: anyMember, parent: at.parent}
	for _, keyword := range slices.Sorted(maps.Keys(keywords)) {
		switch value := keywords[keyword]; keyword {
		case "properties":
			s.visitProperties(objectAt(keywords, keyword), at)
		case "$ref", "$dynamicRef", "$recursiveRef":
			target, _ := value.(string)
			s.follow(target, at)
		case "allOf", "anyOf", "oneOf", "if", "then", "else":
			s.visit(value, at)
		case "dependentSchemas", "dependencies":
			s.visit(valuesAt(keywords, keyword), at)
		case "items", "prefixItems", "additionalItems", "unevaluatedItems", "contains", "additionalProperties", "unevaluatedProperties", "contentSchema":
			s.visit(value, element)
		case "patternProperties":
			s.visit(valuesAt(keywords, keyword), element)
		case "$defs", "definitions":
			s.definitions = append(s.definitions, valuesAt(keywords, keyword)...)
		}
	}
}

func (s *schemaSearch) visitProperties(properties map[string]any, at *location) {
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		inner := at.member(name)
		isBesideBound := len(inner.ahead) == 0 && (at.up == nil || len(at.ahead) > 0)
		if isBesideBound && s.result.hides(inner.path()) {
			continue
		}
		if s.found == nil && len(inner.ahead) == 0 && !at.isBound() {
			if bound := s.standsFor(inner); bound != "" {
				s.found = &lookalike{at: inner, bound: bound, isEndless: s.inRecursion}
			}
		}
		s.visit(properties[name], inner)
	}
}

// standsFor returns the bound argument that a property which is not bound may stand for, or "".
func (s *schemaSearch) standsFor(property *location) string {
	for _, path := range property.up.ahead {
		if len(path) > 1 && foldName(path[0]) == foldName(property.name) { // Params beside params
			return strings.Join(path, ".")
		}
	}
	return s.result.spelledBy(property.up.parent, property.name)
}

// follow visits the target of a reference.
func (s *schemaSearch) follow(target string, at *location) {
	use := reference{target: target, inWrapper: isWrapper(at.parent)}
	if len(at.ahead) > 0 {
		use.boundPath = "." + at.String()
	}
	for spelling := range s.result.spellings {
		if strings.HasPrefix(spelling, at.parent) {
			use.parent = at.parent
		}
	}
	if s.visited[use] {
		return
	}
	s.visited[use] = true
	resolved := s.resolve(target)
	if resolved == nil {
		s.isLost = true
		if strings.HasPrefix(target, "#") && !strings.HasPrefix(target, "#/") { // an anchor may be anywhere
			resolved = s.root
		}
	}
	wasInRecursion := s.inRecursion
	s.inRecursion = wasInRecursion || slices.Contains(s.following, target)
	s.following = append(s.following, target)
	s.visit(resolved, at)
	s.following = s.following[:len(s.following)-1]
	s.inRecursion = wasInRecursion
}

// resolve returns the subschema that a JSON pointer names, or nil.
func (s *schemaSearch) resolve(target string) any {
	path, isPointer := rawjson.PointerPath(target)
	if !isPointer {
		return nil
	}
	schema := s.root
	for _, name := range path {
		object, _ := schema.(map[string]any)
		list, _ := schema.([]any)
		schema = object[name]
		if i, err := strconv.Atoi(name); err == nil && 0 <= i && i < len(list) {
			schema = list[i]
		}
	}
	return schema
}

func objectAt(keywords map[string]any, keyword string) map[string]any {
	object, _ := keywords[keyword].(map[string]any)
	return object
}

func listAt(keywords map[string]any, keyword string) []any {
	list, _ := keywords[keyword].([]any)
	return list
}

// valuesAt returns the members of a keyword's object, in the order of their names.
func valuesAt(keywords map[string]any, keyword string) (values []any) {
	object := objectAt(keywords, keyword)
	for _, name := range slices.Sorted(maps.Keys(object)) {
		values = append(values, object[name])
	}
	return values
}

// typesOf returns the standard types that a schema's keyword "type" lists.
func typesOf(keywords map[string]any) (types []string) {
	for _, name := range [...]string{"string", "integer", "number", "boolean", "array", "object", "null"} {
		if keywords["type"] == name || slices.Contains(listAt(keywords, "type"), any(name)) {
			types = append(types, name)
		}
	}
	return types
}
