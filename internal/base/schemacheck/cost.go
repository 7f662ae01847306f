package schemacheck

import (
	"maps"
	"slices"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"
)

// Schemas are untrusted. A self-reference never terminates, and repeated references take exponential time. The
// validator follows them without limit, and a stack overflow kills the process, so the cost of a validation is
// estimated before it runs.
const (
	// maxSchemaBytes limits a schema's size. maxSubschemas limits its subschemas, estimated by counting
	// braces.
	maxSchemaBytes = 256 << 10
	maxSubschemas  = 4096
	// maxSteps limits the cost of one validation. A step is roughly the work of applying one schema to one
	// value.
	maxSteps = 1 << 18
	// maxLevels limits the recursion depth.
	maxLevels = 500
	// bytesPerStep is how many bytes of text cost one step.
	bytesPerStep = 16
	// repeatPatternLength is the assumed length of a pattern with a counted repetition.
	repeatPatternLength = 1000
)

// budget tracks the steps that remain for one validation.
type budget struct {
	root  *jsonschema.Schema
	steps int
	// ambiguous is set once a visited value is [ambiguous].
	ambiguous bool
	// relax makes the walk remove the keywords that are ambiguous or too costly for a value.
	relax bool
	// spellings is nil if the case of names is not checked.
	spellings spellings
}

func (b *budget) spend(steps int) bool {
	b.steps -= steps
	return b.steps > 0
}

// visit charges the cost of validating value against s, and reports whether steps remain. Each visit is
// charged for the whole value, because an error could print all of it.
func (b *budget) visit(s *jsonschema.Schema, value any, level int) bool {
	if s == nil {
		return true
	}
	if level > maxLevels || !b.chargeValue(value) || !b.spend(1+enumCost(s.Enum, value)+len(s.Required)) {
		return false
	}
	if b.relax {
		removeAmbiguous(s, value)
	}
	if text, ok := value.(string); ok && s.Pattern != "" {
		if b.relax && matchCost(s.Pattern, text) > maxSteps {
			s.Pattern = ""
		} else if !b.spend(matchCost(s.Pattern, text)) {
			return false
		}
	}
	b.ambiguous = b.ambiguous || ambiguous(s, value)
	inPlace, followed := b.inPlace(s)
	if !followed || !b.visitAll(inPlace, value, level+1) {
		return false
	}
	switch value := value.(type) {
	case []any:
		return b.elements(s, value, level+1)
	case map[string]any:
		return b.members(s, value, level+1)
	}
	return true
}

func (b *budget) visitAll(schemas []*jsonschema.Schema, value any, level int) bool {
	for _, s := range schemas {
		if !b.visit(s, value, level) {
			return false
		}
	}
	return true
}

// inPlace returns the subschemas that apply to the same value as s. followed is false if s uses a reference
// that cannot be resolved here.
func (b *budget) inPlace(s *jsonschema.Schema) (schemas []*jsonschema.Schema, followed bool) {
	if s.DynamicRef != "" || (s != b.root && s.ID != "") {
		return nil, false
	}
	if s.Ref != "" {
		target := b.find(s.Ref)
		if target == nil {
			return nil, false
		}
		schemas = append(schemas, target)
	}
	schemas = slices.Concat(schemas, s.AllOf, s.AnyOf, s.OneOf)
	for _, inner := range [...]*jsonschema.Schema{s.Not, s.If, s.Then, s.Else} {
		if inner != nil {
			schemas = append(schemas, inner)
		}
	}
	for _, named := range []map[string]*jsonschema.Schema{s.DependentSchemas, s.DependencySchemas} {
		schemas = slices.AppendSeq(schemas, maps.Values(named))
	}
	return schemas, true
}

func (b *budget) elements(s *jsonschema.Schema, values []any, level int) bool {
	for i, value := range values {
		applicable := []*jsonschema.Schema{s.Items, s.AdditionalItems, s.Contains, s.UnevaluatedItems}
		if i < len(s.PrefixItems) {
			applicable = append(applicable, s.PrefixItems[i])
		}
		if i < len(s.ItemsArray) {
			applicable = append(applicable, s.ItemsArray[i])
		}
		if !b.visitAll(applicable, value, level) {
			return false
		}
	}
	return true
}

func (b *budget) members(s *jsonschema.Schema, values map[string]any, level int) bool {
	for name, value := range values {
		if !b.spend(b.spellings.observe(s, values, name)) || !b.visit(s.PropertyNames, name, level) {
			return false
		}
		if !b.visitAll([]*jsonschema.Schema{s.Properties[name], s.AdditionalProperties, s.UnevaluatedProperties}, value, level) {
			return false
		}
		for pattern, inner := range s.PatternProperties {
			if engineDependent(pattern, name) {
				b.ambiguous = true
				if b.relax {
					s.PatternProperties = nil
					s.AdditionalProperties = nil
				}
			}
			if !b.spend(matchCost(pattern, name)) || !b.visit(inner, value, level) {
				return false
			}
		}
	}
	return true
}

// chargeValue charges for a value in proportion to its size.
func (b *budget) chargeValue(value any) bool {
	switch value := value.(type) {
	case string:
		return b.spend(1 + len(value)/bytesPerStep)
	case []any:
		if !b.spend(1) {
			return false
		}
		for _, inner := range value {
			if !b.chargeValue(inner) {
				return false
			}
		}
		return true
	case map[string]any:
		for name, inner := range value {
			if !b.spend(1+len(name)/bytesPerStep) || !b.chargeValue(inner) {
				return false
			}
		}
	}
	return b.spend(1)
}

// enumCost returns the steps of looking for a value in an enum. Comparing two strings is much cheaper than a step. But if
// the value is missing, the validator's error prints the whole enum.
func enumCost(enum []any, value any) int {
	const stringsPerStep = 16
	if _, isString := value.(string); isString && slices.Contains(enum, value) {
		return len(enum) / stringsPerStep
	}
	return len(enum)
}

// matchCost returns the steps of a regular expression match: the pattern's length times the text's.
func matchCost(pattern, text string) int {
	length := len(pattern)
	if strings.Contains(pattern, "{") {
		length = max(length, repeatPatternLength)
	}
	return 1 + len(text)/bytesPerStep*length/bytesPerStep
}

// find resolves a reference within the document (RFC 6901). It returns nil for any other reference.
func (b *budget) find(ref string) *jsonschema.Schema {
	pointer, local := strings.CutPrefix(ref, "#")
	if !local {
		return nil
	}
	if pointer == "" {
		return b.root
	}
	for _, named := range []struct {
		prefix  string
		schemas map[string]*jsonschema.Schema
	}{{"/$defs/", b.root.Defs}, {"/definitions/", b.root.Definitions}, {"/properties/", b.root.Properties}} {
		if name, under := strings.CutPrefix(pointer, named.prefix); under && !strings.ContainsAny(name, "/~%") {
			return named.schemas[name]
		}
	}
	return nil
}
