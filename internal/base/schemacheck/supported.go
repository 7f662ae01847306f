package schemacheck

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/google/jsonschema-go/jsonschema"
)

var types = []string{"", "null", "boolean", "object", "array", "number", "integer", "string"}

// checkSupported rejects misspelled types, and references whose cost cannot be computed.
func checkSupported(root *jsonschema.Schema) error {
	for _, s := range subschemas(root) {
		for _, name := range append([]string{s.Type}, s.Types...) {
			if unknownType(name) {
				return fmt.Errorf("%.40q is not a JSON Schema type", name)
			}
		}
		if _, followed := (&budget{root: root}).inPlace(s); !followed {
			return errors.New("only references to #, #/$defs/NAME, #/definitions/NAME and #/properties/NAME are supported, and $id only at the top level")
		}
	}
	return nil
}

// subschemas returns a schema and all schemas nested in it, without following references.
func subschemas(root *jsonschema.Schema) []*jsonschema.Schema {
	schemas := []*jsonschema.Schema{root}
	for i := 0; i < len(schemas); i++ {
		s := schemas[i]
		children := slices.Concat(s.AllOf, s.AnyOf, s.OneOf, s.PrefixItems, s.ItemsArray, []*jsonschema.Schema{
			s.Not, s.If, s.Then, s.Else, s.Items, s.AdditionalItems, s.Contains, s.UnevaluatedItems,
			s.PropertyNames, s.AdditionalProperties, s.UnevaluatedProperties,
		})
		for _, named := range []map[string]*jsonschema.Schema{s.Defs, s.Definitions, s.Properties, s.PatternProperties, s.DependentSchemas, s.DependencySchemas} {
			children = slices.AppendSeq(children, maps.Values(named))
		}
		schemas = append(schemas, slices.DeleteFunc(children, func(child *jsonschema.Schema) bool { return child == nil })...)
	}
	return schemas
}
