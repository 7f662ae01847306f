package schemacheck

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"
)

// spellings maps a member of a value to the property that its name matches. An exact match in any schema of the same
// object takes precedence over one that differs in case.
type spellings map[member]string

type member struct {
	// object is the address of the map that has the member.
	object uintptr
	name   string
}

func (s *Schema) newSpellings() spellings {
	if s.strict {
		return nil
	}
	return spellings{}
}

// observe compares a member of object with the properties of one of the object's schemas. It returns the steps taken.
func (m spellings) observe(s *jsonschema.Schema, object map[string]any, name string) int {
	if m == nil {
		return 0
	}
	key := member{reflect.ValueOf(object).Pointer(), name}
	if s.Properties[name] != nil {
		m[key] = name
		return 0
	}
	for property := range s.Properties {
		if m[key] != name && strings.EqualFold(property, name) {
			m[key] = property
		}
	}
	return len(s.Properties)
}

// err reports a name that differs from a property only in case.
func (m spellings) err() error {
	for key, property := range m {
		if key.name != property {
			return fmt.Errorf("the property %q must be spelled %q", key.name, property)
		}
	}
	return nil
}
