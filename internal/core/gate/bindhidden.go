package gate

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// Some parts of a schema would let the model avoid a bound value, although the tool is useful without them. Those parts are
// hidden from the model, and a call that uses one is rejected. There are two kinds:
//
//   - An optional argument that has the bound name where it cannot be bound, such as in the items of a list.
//   - The alternatives of an object that lack its bound member. If parent.page_id is bound, the parent cannot be a database.

// choice restricts an object to those of its alternatives that have a bound member.
type choice struct {
	// object is the object's path, and bound is the member that the runtime sets or enters.
	object []string
	bound  string
	// members holds the names that the remaining alternatives declare.
	members map[string]bool
	// otherTags holds the values that select another alternative, such as "workspace" for the member "type".
	otherTags map[string][]any
}

// permits reports whether a member of the object belongs to the remaining alternatives.
func (c choice) permits(member string, value []byte) bool {
	if !c.members[member] {
		// Models add "type": "page_id" beside page_id, even if only the other alternatives declare that tag.
		return rawjson.Absent(value) || (c.otherTags[member] != nil && rawjson.Text(value) == c.bound)
	}
	return c.otherTags[member] == nil || !containsValue(c.otherTags[member], rawjson.Decode(value))
}

func containsValue(values []any, wanted any) bool {
	return slices.ContainsFunc(values, func(value any) bool { return reflect.DeepEqual(value, wanted) })
}

// hides reports whether no call may have a member at a path.
func (p *placement) hides(path []string) bool {
	object, member := path[:len(path)-1], path[len(path)-1]
	return slices.ContainsFunc(p.hidden, func(hidden []string) bool { return slices.Equal(hidden, path) }) ||
		slices.ContainsFunc(p.choices, func(c choice) bool { return slices.Equal(c.object, object) && !c.members[member] })
}

// checkHidden fails if a call uses a hidden part of the schema.
func (p *placement) checkHidden(arguments []byte) (err error) {
	reject := func(object []string, member []byte) {
		name := strings.Join(append(slices.Clip(object), string(member)), ".")
		err = fmt.Errorf("%.200s is not available; pass only what the tool's schema shows", name)
	}
	for _, path := range p.hidden {
		object, name := path[:len(path)-1], foldName(path[len(path)-1])
		_ = rawjson.EachMember(rawjson.Member(arguments, object...), func(member, value []byte) { // fill has checked the object
			if foldName(string(member)) == name && !rawjson.Absent(value) {
				reject(object, member)
			}
		})
	}
	for _, c := range p.choices {
		_ = rawjson.EachMember(rawjson.Member(arguments, c.object...), func(member, value []byte) {
			if !c.permits(string(member), value) {
				reject(c.object, member)
			}
		})
	}
	return err
}

// part is one of the subschemas that describe a value.
type part struct {
	keywords map[string]any
	// pointer holds the names that lead from the schema's root to the subschema.
	pointer []string
	// inAlternative means that the part applies only with some alternative of anyOf or oneOf.
	inAlternative bool
}

func (p part) child(schema any, names ...string) part {
	keywords, _ := schema.(map[string]any)
	return part{keywords: keywords, pointer: slices.Concat(p.pointer, names), inAlternative: p.inAlternative}
}

// expand returns parts, and the parts that they include by $ref, allOf, anyOf or oneOf. If rest is a path, the alternatives
// that lack it although a sibling has it are returned separately.
func (s *schemaSearch) expand(parts []part, rest []string) (kept, excluded []part) {
	kept = slices.Clone(parts)
	followed := map[string]bool{}
	hasRest := func(schema any) bool {
		return rest != nil && s.declares(schema, rest, someAlternative, map[string]bool{})
	}
	for next := 0; next < len(kept) && s.steps <= maxSchemaSteps; { // kept grows in the loop
		outer := kept[next]
		next++
		s.steps++
		if target, found := outer.keywords["$ref"].(string); found && !followed[target] {
			followed[target] = true
			inner := outer.child(s.resolve(target))
			inner.pointer, _ = rawjson.PointerPath(target) // otherwise, inner is empty
			kept = append(kept, inner)
		}
		for i, schema := range listAt(outer.keywords, "allOf") {
			kept = append(kept, outer.child(schema, "allOf", strconv.Itoa(i)))
		}
		for _, keyword := range [...]string{"anyOf", "oneOf"} {
			alternatives := listAt(outer.keywords, keyword)
			isChoice := slices.ContainsFunc(alternatives, hasRest)
			for i, schema := range alternatives {
				inner := outer.child(schema, keyword, strconv.Itoa(i))
				inner.inAlternative = true
				if isChoice && !excludesObjects(schema) && !hasRest(schema) {
					excluded = append(excluded, inner)
				} else {
					kept = append(kept, inner)
				}
			}
		}
	}
	return kept, excluded
}

// partsOfMember returns the schemas that the parts of an object give to one of its members.
func partsOfMember(object []part, name string) (parts []part) {
	for _, outer := range object {
		if schema, found := objectAt(outer.keywords, "properties")[name]; found {
			parts = append(parts, outer.child(schema, "properties", name))
		}
	}
	return parts
}

// isRequired reports whether any alternative of the schema requires the member at a path.
func (s *schemaSearch) isRequired(path []string) bool {
	parts, _ := s.expand([]part{part{}.child(s.root)}, nil)
	for _, name := range path[:len(path)-1] {
		parts, _ = s.expand(partsOfMember(parts, name), nil)
	}
	return slices.ContainsFunc(parts, func(p part) bool { return slices.Contains(listAt(p.keywords, "required"), any(path[len(path)-1])) })
}

// choose restricts each object along a bound path to the alternatives that have the rest of the path.
func (s *schemaSearch) choose(path []string) {
	parts := []part{part{}.child(s.root)}
	for depth, name := range path {
		kept, excluded := s.expand(parts, path[depth:])
		parts = partsOfMember(kept, name)
		if len(excluded) == 0 {
			continue
		}
		c := choice{object: path[:depth], bound: name, members: map[string]bool{}}
		for _, p := range kept {
			for member := range objectAt(p.keywords, "properties") {
				c.members[member] = true
			}
		}
		for _, p := range excluded {
			s.result.excluded = append(s.result.excluded, p.pointer)
		}
		excluded, _ = s.expand(excluded, nil)
		c.otherTags = s.tagsOf(excluded)
		for member, own := range s.tagsOf(kept) {
			c.otherTags[member] = slices.DeleteFunc(c.otherTags[member], func(tag any) bool { return containsValue(own, tag) })
		}
		s.result.choices = append(s.result.choices, c)
	}
}

// tagsOf returns the values that the alternatives among parts list for each member, with const or enum.
func (s *schemaSearch) tagsOf(parts []part) map[string][]any {
	tags := map[string][]any{}
	for _, outer := range parts {
		if !outer.inAlternative {
			continue
		}
		for member, schema := range objectAt(outer.keywords, "properties") {
			definitions, _ := s.expand([]part{outer.child(schema)}, nil)
			for _, definition := range definitions {
				if value, found := definition.keywords["const"]; found {
					tags[member] = append(tags[member], value)
				}
				tags[member] = append(tags[member], listAt(definition.keywords, "enum")...)
			}
		}
	}
	return tags
}
