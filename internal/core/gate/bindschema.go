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
}

// reference identifies one use of a $ref. All uses with the same fields have the same findings.
type reference struct{ target, boundPath, parent string }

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
func (l *location) String() string {
	var names []string
	for ; l.up != nil; l = l.up {
		names = append(names, l.name)
	}
	slices.Reverse(names)
	return strings.Join(names, ".")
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
	s := schemaSearch{root: rawjson.Decode(schema), result: result, visited: map[reference]bool{}}
	top := &location{}
	for _, name := range names {
		for _, path := range pathsOf(name) {
			if s.declares(s.root, path, map[string]bool{}) {
				result.paths[name] = append(result.paths[name], path)
				top.ahead = append(top.ahead, path)
			}
		}
		result.spellings[foldName(name)] = name
		// A top-level argument may have a dot in its own name, as "owner.id" does. Its last part is then no name.
		isTopLevel := len(result.paths[name]) == 1 && len(result.paths[name][0]) == 1
		switch {
		case result.paths[name] == nil:
			result.spellings[foldName(specificName(name))] = name
		case !isTopLevel:
			result.spellings[foldName(lastName(name))] = name
		}
	}
	keywords, _ := s.root.(map[string]any)
	for _, path := range top.ahead {
		if len(path) > 1 && slices.Contains(listAt(keywords, "required"), any(path[0])) {
			result.required = append(result.required, path[0])
		}
	}
	s.visit(s.root, top)
	for i := 0; s.isLost && i < len(s.definitions); i++ { // visit may add more
		s.visit(s.definitions[i], top.member(anyMember))
	}
	if s.steps > maxSchemaSteps {
		result.conflict = "its schema is too large to search for the bound arguments"
	}
	return result
}

// pathsOf returns what the name of a bound argument may mean: a top-level argument, or a nested one if it has dots.
func pathsOf(name string) [][]string {
	if !strings.Contains(name, ".") {
		return [][]string{{name}}
	}
	return [][]string{{name}, strings.Split(name, ".")}
}

// lastName returns "customer_id" for "params.customer_id".
func lastName(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

// genericNames are the folded names that say nothing without their object.
var genericNames = []string{"id", "uuid", "key", "name", "slug", "code", "number"}

// specificName is like [lastName], but returns "owner.id" for "params.owner.id". If a tool has no owner, its argument id
// identifies something else, as it would if owner_id were bound.
func specificName(name string) string {
	last := lastName(name)
	object, isNested := strings.CutSuffix(name, "."+last)
	if isNested && slices.Contains(genericNames, foldName(last)) {
		return lastName(object) + "." + last
	}
	return last
}

// declares reports whether every object that a schema permits has a property at a path. One that only some alternatives
// have does not count, because the model could choose another. known holds the results for the references so far.
func (s *schemaSearch) declares(schema any, path []string, known map[string]bool) bool {
	s.steps++
	keywords, _ := schema.(map[string]any)
	if keywords == nil || s.steps > maxSchemaSteps {
		return false
	}
	if property, found := objectAt(keywords, "properties")[path[0]]; found {
		if len(path) == 1 || s.declares(property, path[1:], known) {
			return true
		}
	}
	hasIt := func(part any) bool { return s.declares(part, path, known) }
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
		if len(objects) > 0 && !slices.ContainsFunc(objects, func(part any) bool { return !hasIt(part) }) {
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
	if s.steps > maxSchemaSteps || s.result.conflict != "" {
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
		if s.result.conflict == "" && len(inner.ahead) == 0 && !at.isBound() {
			s.result.conflict = s.describeConflict(inner)
		}
		s.visit(properties[name], inner)
	}
}

// describeConflict returns why a property that is not bound withholds its tool, or "" if it does not.
func (s *schemaSearch) describeConflict(property *location) string {
	const maxPathBytes = 200
	folded := foldName(property.name)
	bound, isSpelling := s.result.spellings[folded]
	if !isSpelling {
		bound, isSpelling = s.result.spellings[property.up.parent+folded] // customer.id for customer_id
	}
	for _, path := range property.up.ahead {
		if len(path) > 1 && foldName(path[0]) == folded { // Params beside params
			bound = strings.Join(path, ".")
			isSpelling = true
		}
	}
	if !isSpelling {
		return ""
	}
	path := truncate.Bytes(property.String(), maxPathBytes)
	switch {
	case path == bound:
		return fmt.Sprintf("only some alternatives of its schema have the bound argument %s", bound)
	case strings.Contains(path, anyMember):
		return fmt.Sprintf("the model could set %s in place of the bound argument %s, and the items of a list or a map cannot be bound", path, bound)
	default:
		return fmt.Sprintf("the model could set %s in place of the bound argument %s; bind that name too", path, bound)
	}
}

// follow visits the target of a reference.
func (s *schemaSearch) follow(target string, at *location) {
	use := reference{target: target}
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
	s.visit(resolved, at)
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
