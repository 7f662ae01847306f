package typeschema

import (
	"encoding/json"
	"reflect"
	"strings"
	"time"

	"github.com/google/jsonschema-go/jsonschema"
)

// The validator ignores the keywords format and contentEncoding, so these patterns enforce them. Local model servers
// compile a pattern into a grammar, so they use only the most basic syntax.
const (
	// datePattern knows the length of each month, but permits 29 February in every year.
	datePattern   = `[0-9]{4}-((0[1-9]|1[0-2])-(0[1-9]|[12][0-9])|(0[13-9]|1[0-2])-30|(0[13578]|1[02])-31)`
	minutePattern = `([01][0-9]|2[0-3]):[0-5][0-9]`
	timePattern   = `^` + datePattern + `T` + minutePattern + `:[0-5][0-9](\.[0-9]+)?(Z|[+-]` + minutePattern + `)$`
	uuidPattern   = `^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`
	base64Pattern = `^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$`
)

// exactScalar returns the schema of a time, a UUID or a decimal number, and nil for any other type. Many libraries define
// the last two, so it recognizes a type by its name, and confirms that by decoding samples.
func exactScalar(t reflect.Type) *jsonschema.Schema {
	inner := t
	for inner.Kind() == reflect.Struct && inner.NumField() == 1 && inner.Field(0).Anonymous { // as in struct{ time.Time }
		inner = inner.Field(0).Type
	}
	s := &jsonschema.Schema{Type: "string"}
	switch {
	case inner == reflect.TypeFor[time.Time]() && decodes(t, `"2026-03-02T09:30:00.5+01:00"`) && !decodes(t, `"2026-03-02"`):
		s.Format = "date-time"
		s.Pattern = timePattern
	case inner.Name() == "UUID" && decodes(t, `"f47ac10b-58cc-4372-a567-0e02b2c3d479"`) && !decodes(t, `"x"`):
		s.Format = "uuid"
		s.Pattern = uuidPattern
	case strings.HasSuffix(inner.Name(), "Decimal") && decodes(t, `"-1.5"`) && !decodes(t, `"x"`):
		s.Pattern = numberPattern
		if decodes(t, `-1.5`) {
			s.Type = ""
			s.Types = []string{"string", "number"}
		}
	default:
		return nil
	}
	if writesZeroAsNull(t) { // such as decimal.NullDecimal
		return orNull(s)
	}
	return s
}

// decodes reports whether a JSON value can be read into t. A panic in the type's method counts as a failure.
func decodes(t reflect.Type, value string) bool {
	defer func() { _ = recover() }()
	return json.Unmarshal([]byte(value), reflect.New(t).Interface()) == nil
}

func writesZeroAsNull(t reflect.Type) bool {
	defer func() { _ = recover() }() // the type's method may not expect a zero value
	encoded, err := json.Marshal(reflect.New(t).Interface())
	return err == nil && string(encoded) == "null"
}
