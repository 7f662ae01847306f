package typeschema

import (
	"encoding"
	"encoding/json"
	"reflect"

	"github.com/google/jsonschema-go/jsonschema"
)

// UnenforcedEnums returns the fields, as in "shop.Payment.Method", that have an enum which the schema from [Input] does
// not enforce. These are the fields inside a type whose UnmarshalJSON reads an unknown form, so that its schema accepts any value.
func UnenforcedEnums(t reflect.Type) []string {
	f := enumFinder{seen: map[enumVisit]bool{}}
	f.visit(t, t.String(), false)
	return f.found
}

type enumVisit struct {
	t        reflect.Type
	inCustom bool
}

type enumFinder struct {
	seen  map[enumVisit]bool
	found []string
}

// visit searches the type of a field or an element, which name identifies. inCustom means that the schema of a type
// around it accepts any value.
func (f *enumFinder) visit(t reflect.Type, name string, inCustom bool) {
	if t.Kind() == reflect.Pointer && t.Name() == "" {
		f.visit(t.Elem(), name, inCustom)
		return
	}
	if values, _ := namedEnum(t); values != nil { // Input reports the error
		if inCustom {
			f.found = append(f.found, name)
		}
		return
	}
	isCustom := implements[json.Unmarshaler](t)
	if !isCustom && implements[encoding.TextUnmarshaler](t) {
		return // it is a string
	}
	acceptsAny := isCustom && reflect.DeepEqual(newDeriver().custom(t), &jsonschema.Schema{})
	f.visitParts(t, inCustom || acceptsAny)
}

func (f *enumFinder) visitParts(t reflect.Type, inCustom bool) {
	if f.seen[enumVisit{t, inCustom}] {
		return
	}
	f.seen[enumVisit{t, inCustom}] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		f.visit(t.Elem(), t.String(), inCustom)
	case reflect.Struct:
		for _, field := range fieldsOf(t) {
			name := t.String() + "." + field.Name
			_, enum, _ := parseTag(field.Tag) // Input reports the error
			if enum == nil {
				f.visit(field.Type, name, inCustom)
			} else if inCustom {
				f.found = append(f.found, name)
			}
		}
	default:
	}
}
