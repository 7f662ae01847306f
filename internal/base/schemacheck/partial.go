package schemacheck

import (
	"regexp"
	"slices"

	"github.com/google/jsonschema-go/jsonschema"
)

const (
	// partialFactor multiplies the cost limit for a partial validation.
	partialFactor = 32
	// maxReferenceSteps is the cost above which a reference counts as a loop.
	maxReferenceSteps = 1 << 13
)

// validatePartly validates a value against a copy of the schema that lacks the keywords which cannot be
// evaluated with certainty for this value. One such keyword therefore does not turn off all the others.
func (s *Schema) validatePartly(value any) error {
	root := s.resolved.Schema().CloneSchemas()
	removeUnsupported(root)
	walk := budget{root: root, steps: partialFactor * s.steps, spellings: s.newSpellings(), relax: true}
	if !walk.visit(root, value, 0) {
		return ErrTooCostly
	}
	if err := walk.spellings.err(); err != nil {
		return err
	}
	resolved, err := root.Resolve(nil)
	if err != nil {
		return ErrTooCostly
	}
	return resolved.Validate(value)
}

// removeUnsupported removes the references and patterns that the validator cannot evaluate. It also removes the
// keywords under which a weaker subschema could reject more values, so the result accepts every valid value.
func removeUnsupported(root *jsonschema.Schema) {
	schemas := subschemas(root)
	rebased := slices.ContainsFunc(schemas[1:], func(s *jsonschema.Schema) bool { return s.ID != "" })
	for _, s := range schemas {
		s.Not = nil
		s.If = nil
		s.Then = nil
		s.Else = nil
		s.MaxContains = nil
		s.UnevaluatedItems = nil
		s.UnevaluatedProperties = nil
		s.ID = ""
		s.DynamicRef = ""
		s.MultipleOf = nil
		if s.OneOf != nil {
			s.AllOf = append(s.AllOf, &jsonschema.Schema{AnyOf: s.OneOf})
			s.OneOf = nil
		}
		if rebased || (&budget{root: root}).find(s.Ref) == nil {
			s.Ref = ""
		}
		if !compiles(s.Pattern) {
			s.Pattern = ""
		}
		for pattern := range s.PatternProperties {
			if !compiles(pattern) {
				s.PatternProperties = nil
				s.AdditionalProperties = nil
			}
		}
	}
	for _, s := range schemas {
		if s.Ref != "" && !(&budget{root: root, steps: maxReferenceSteps}).visit(s, nil, 0) {
			s.Ref = ""
		}
	}
}

func compiles(pattern string) bool {
	_, err := regexp.Compile(pattern)
	return err == nil
}

// removeAmbiguous removes the keywords of s that make a value [ambiguous].
func removeAmbiguous(s *jsonschema.Schema, value any) {
	if hasUnknownType(s) {
		s.Type = ""
		s.Types = nil
	}
	switch {
	case !ambiguous(s, value):
	case value == nil:
		s.Type = ""
		s.Types = nil
		s.Enum = nil
		s.Const = nil
		s.Ref = ""
		s.AllOf = nil
		s.AnyOf = nil
	default:
		s.Pattern = ""
		s.UniqueItems = false
		s.ExclusiveMinimum = nil
		s.ExclusiveMaximum = nil
	}
}
