package endpoint

import (
	"encoding/json"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/llm/provider"
)

// noProperties is the default schema of a tool that has none.
const noProperties = `{"type":"object","properties":{}}`

// combinators are the JSON Schema keywords that the OpenAI and Anthropic APIs do not allow at the top level of a tool's
// schema. One such tool makes them reject the whole request. The first listCombinators of them take a list of
// subschemas.
var combinators = [...]string{"allOf", "anyOf", "oneOf", "enum", "not"}

const (
	// listCombinators is the number of combinators that hold a list of subschemas.
	listCombinators = 3
	// maxCombinatorDepth limits recursion into nested combinators, because the schema is untrusted.
	maxCombinatorDepth = 4
)

// compatibleSchema returns a tool's schema in the form that the APIs accept: it has type "object" and properties, no
// top-level combinator, and no array without items. Most schemas already qualify and are returned unchanged. In a
// changed schema, the keywords keep their order, and added ones come last.
func compatibleSchema(schema []byte) ([]byte, error) {
	tree := rawjson.DecodeTree(schema)
	top, isObject := tree.Root.(map[string]any)
	if !isObject {
		// A valid schema that is not an object, such as true, describes no properties.
		return []byte(noProperties), json.Unmarshal(schema, new(json.RawMessage))
	}
	flattened := flatten(tree, top)
	upgraded := provider.UpgradeSchema(top)
	if !flattened && !upgraded {
		return schema, nil
	}
	return tree.Encode(), nil
}

// flatten gives the top level of a schema the type "object" and properties, removes its combinators, and reports
// whether it had to change anything. For example, {"type":"object"}, which MCP tools without arguments use, gets an
// empty "properties". The properties of the subschemas are merged into the top level. The result is more permissive,
// but calls are still validated against the original.
func flatten(tree *rawjson.Tree, top map[string]any) bool {
	hasCombinator := slices.ContainsFunc(combinators[:], func(name string) bool {
		_, found := top[name]
		return found
	})
	_, hasProperties := top["properties"].(map[string]any)
	if !hasCombinator && hasProperties && top["type"] == "object" {
		return false
	}
	merged := propertySet{tree: tree, forms: map[string][]any{}, seen: map[propertyForm]bool{}}
	merged.collect(top, maxCombinatorDepth)
	for _, name := range combinators {
		delete(top, name)
	}
	top["type"] = "object"
	top["properties"] = merged.object()
	return true
}

// propertySet collects the properties of a schema and its subschemas, in the order in which they first appear.
type propertySet struct {
	tree  *rawjson.Tree
	names []string
	// forms maps a property's name to the distinct schemas that were found for it.
	forms map[string][]any
	seen  map[propertyForm]bool
}

type propertyForm struct {
	name   string
	digest rawjson.Digest
}

// collect adds the properties of schema to p. It also adds those of the subschemas in allOf, anyOf and oneOf, recursing
// to the depth given by levels. It ignores malformed parts.
func (p *propertySet) collect(schema map[string]any, levels int) {
	for _, keyword := range p.tree.Names(schema) {
		if keyword == "properties" {
			properties, _ := schema[keyword].(map[string]any)
			for _, name := range p.tree.Names(properties) {
				p.add(name, properties[name])
			}
		}
		if levels > 0 && slices.Contains(combinators[:listCombinators], keyword) {
			subschemas, _ := schema[keyword].([]any)
			for _, subschema := range subschemas {
				object, _ := subschema.(map[string]any)
				p.collect(object, levels-1)
			}
		}
	}
}

func (p *propertySet) add(name string, form any) {
	encoded, _ := json.Marshal(form) // it was decoded from JSON
	key := propertyForm{name, rawjson.DigestOf(encoded)}
	if p.seen[key] {
		return
	}
	p.seen[key] = true
	if len(p.forms[name]) == 0 {
		p.names = append(p.names, name)
	}
	p.forms[name] = append(p.forms[name], form)
}

// object returns the collected properties as the value of a schema's "properties" keyword. If a property has several
// schemas, they are combined with anyOf.
func (p *propertySet) object() map[string]any {
	properties := make(map[string]any, len(p.names))
	for name, forms := range p.forms {
		properties[name] = forms[0]
		if len(forms) > 1 {
			properties[name] = map[string]any{"anyOf": forms}
		}
	}
	p.tree.SetNames(properties, p.names)
	return properties
}
