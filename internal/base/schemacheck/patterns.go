package schemacheck

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/psych-systems/psych-go/internal/base/regexcost"
)

// maxPatternCost limits the [regexcost] of all patterns of a schema. It is that of about 400,000 instructions.
const maxPatternCost = 50_000

// CheckPatterns fails if the patterns of the schemas would together take too long to compile. Call it before
// [CompileStrict] for a new schema from an untrusted source. It ignores invalid schemas.
func CheckPatterns(sources ...[]byte) error {
	left := maxPatternCost
	for _, source := range sources {
		var schema jsonschema.Schema
		if tooLarge(source) || json.Unmarshal(source, &schema) != nil {
			continue
		}
		left = spendOnPatterns(&schema, left)
		if left < 0 {
			return errors.New("the patterns are too large in total; use fewer, or smaller repetition counts")
		}
	}
	return nil
}

// spendOnPatterns subtracts the cost of a schema's patterns from left, until that is negative.
func spendOnPatterns(root *jsonschema.Schema, left int) int {
	for _, s := range resolvedSchemas(root) {
		for _, pattern := range append(slices.Collect(maps.Keys(s.PatternProperties)), s.Pattern) {
			if pattern != "" && left >= 0 {
				cost, _ := regexcost.Of(pattern, left) // compiling reports the error
				left -= cost
			}
		}
	}
	return left
}

// resolvedSchemas returns the schemas whose patterns the validator compiles. They include those under contentSchema,
// which it never applies.
func resolvedSchemas(root *jsonschema.Schema) []*jsonschema.Schema {
	schemas := subschemas(root)
	for i := 0; i < len(schemas); i++ {
		if content := schemas[i].ContentSchema; content != nil {
			schemas = append(schemas, subschemas(content)...)
		}
	}
	return schemas
}

// removePatterns removes all patterns, so that the result accepts every valid value.
func removePatterns(root *jsonschema.Schema) {
	for _, s := range resolvedSchemas(root) {
		s.Pattern = ""
		if s.PatternProperties != nil {
			s.PatternProperties = nil
			s.AdditionalProperties = nil
		}
	}
	removeUnsupported(root)
}
