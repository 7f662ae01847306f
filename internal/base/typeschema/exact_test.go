package typeschema_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/base/schemacheck"
	"github.com/psych-systems/psych-go/internal/base/typeschema"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// Decimal reads what the type in github.com/shopspring/decimal reads: a number, a number in a string, and null as 0.
type Decimal struct{ value float64 }

func (d *Decimal) UnmarshalJSON(data []byte) (err error) {
	if string(data) != "null" {
		d.value, err = strconv.ParseFloat(strings.Trim(string(data), `"`), 64)
	}
	return err
}

type NullDecimal struct {
	Decimal
	Valid bool
}

func (NullDecimal) MarshalJSON() ([]byte, error) { return []byte("null"), nil }

// textDecimal reads only a string.
type textDecimal struct{ number Decimal }

func (d *textDecimal) UnmarshalText(text []byte) error { return d.number.UnmarshalJSON(text) }

// These types only look like a decimal number or a time.
type (
	deweyDecimal string
	nilDecimal   struct{ target *string }
	day          struct{ time.Time }
)

func (d *nilDecimal) UnmarshalText(text []byte) error {
	*d.target = string(text)
	return nil
}

func (d *day) UnmarshalJSON(data []byte) (err error) {
	d.Time, err = time.Parse(`"2006-01-02"`, string(data))
	return err
}

type (
	money struct{ Decimal }
	stamp struct{ time.Time }
)

const sampleUUID = `"123e4567-E89B-12d3-a456-426614174000"`

func exactSchema(t rapid.TB, described reflect.Type) *schemacheck.Schema {
	source, err := typeschema.Output(described)
	if err != nil {
		t.Fatal(err)
	}
	schema, err := schemacheck.CompileStrict(source)
	if err != nil {
		t.Fatal(err)
	}
	return schema
}

func TestOutput_AcceptsOnlyTheFormOfAType(t *testing.T) {
	for _, test := range []struct {
		value any
		// Spaces separate the values.
		accepted, rejected string
	}{
		{time.Time{}, `"2026-03-02T09:30:00Z" "2026-12-31T23:59:59.123-03:30"`, `null "" "2026-03-02" "2026-03-02T09:30:00" "2026-03-02T24:00:00Z"`},
		{&time.Time{}, `null "2026-03-02T09:30:00Z"`, `"2026-03-02"`},
		{stamp{}, `"2026-03-02T09:30:00Z"`, `null "2026-03-02"`},
		{Decimal{}, `19.99 "19.99" "-7" 0`, `null "" "19,99" "$5" {} true`},
		{money{}, `19.99 "19.99"`, `null`},
		{&Decimal{}, `null 1`, `"n/a"`},
		{NullDecimal{}, `null 1`, `"n/a"`},
		{textDecimal{}, `"1.5"`, `null 1.5 "n/a"`},
		{UUID{}, sampleUUID, `null "unknown"`},
		{[]byte{}, `null "" "YQ==" "YWI=" "YWJj"`, `"YQ" "text!"`},
		{validated{}, `{"name":"a"}`, `null {} "a"`},
		{json.RawMessage{}, `null {} "a"`, ``},
		{deweyDecimal(""), `"823.9/14"`, `1`},
		{nilDecimal{}, `"a"`, `1`},
		{day{}, `"2026-03-02"`, ``},
	} {
		schema := exactSchema(t, reflect.TypeOf(test.value))
		for value := range strings.FieldsSeq(test.accepted) {
			if err := schema.Validate([]byte(value)); err != nil {
				t.Errorf("%T rejects %s: %v", test.value, value, err)
			}
		}
		for value := range strings.FieldsSeq(test.rejected) {
			if schema.Validate([]byte(value)) == nil {
				t.Errorf("%T accepts %s", test.value, value)
			}
		}
	}
}

func TestOutput_KnowsTheDaysOfALeapYear(t *testing.T) {
	schema := exactSchema(t, reflect.TypeFor[time.Time]())
	for month := range 14 {
		for date := range 33 {
			value := fmt.Appendf(nil, `"2028-%02d-%02dT00:00:00Z"`, month, date)
			exists := json.Unmarshal(value, new(time.Time)) == nil
			if err := schema.Validate(value); exists != (err == nil) {
				t.Errorf("%s: got %v", value, err)
			}
		}
	}
}

func TestOutput_RejectsAnInterfaceWithMethods(t *testing.T) {
	_, err := typeschema.Output(withField(reflect.TypeFor[error](), ""))
	if err == nil || !strings.Contains(err.Error(), "use a concrete type") {
		t.Errorf("got %v", err)
	}
}

// candidates holds values of which each leaf of the property test reads some.
var candidates = strings.Fields(sampleUUID + ` null true 0 -1 1.5 127 128 256 65536 4294967296 "" "a" "low" "1.5" "1,5" "-2e3" "YQ==" "YQ"
	"2026-03-02" "2026-03-02T09:30:00Z" "2026-03-02t09:30:00z" "2026-03-02T09:30:60Z" "2026-03-02T09:30:00+0100" "2026-04-31T00:00:00Z"
	[] [1] [1,256] ["a"] {} {"1":true} {"a":true} {"Name":"a"} {"Name":1} {"id":1,"note":""} {"name":"a","next":null}`)

// drawResponse generates a value of a type from drawType. passing holds the values that each leaf's schema accepts. Some
// parts of the value are arbitrary instead.
func drawResponse(t *rapid.T, described reflect.Type, passing map[reflect.Type][]string) string {
	if rapid.IntRange(0, 20).Draw(t, "arbitrary") == 20 {
		return rapid.SampledFrom(candidates).Draw(t, "value")
	}
	if values, isLeaf := passing[described]; isLeaf {
		return rapid.SampledFrom(values).Draw(t, "value")
	}
	element := func() string { return drawResponse(t, described.Elem(), passing) }
	switch described.Kind() {
	case reflect.Pointer:
		return element()
	case reflect.Map:
		return `{"key":` + element() + "}"
	case reflect.Struct:
		var members []string
		for field := range described.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if name == "" {
				name = field.Name
			}
			members = append(members, strconv.Quote(name)+":"+drawResponse(t, field.Type, passing))
		}
		return "{" + strings.Join(members, ",") + "}"
	default:
		return "[" + element() + "," + element() + "]"
	}
}

var exactLeaves = typesOf(time.Time{}, Decimal{}, UUID{}, []byte{}, stamp{}, money{}, NullDecimal{}, textDecimal{}, false, "", int64(0), int8(0),
	uint16(0), int32(0), uint64(0), float32(0), json.Number(""), json.RawMessage{}, big.Int{}, []small{}, priority(""), extended{},
	embedding{}, embeddingPointer{}, tree{}, map[int]bool{})

func TestOutput_AValueThatPassesDecodes(t *testing.T) {
	passing := map[reflect.Type][]string{}
	for _, leaf := range exactLeaves {
		schema := exactSchema(t, leaf)
		for _, value := range candidates {
			if schema.Validate([]byte(value)) == nil {
				passing[leaf] = append(passing[leaf], value)
			}
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		generated := drawStruct(t, exactLeaves, []string{"", ",omitempty"}, 3)
		value := []byte(drawResponse(t, generated, passing))
		if exactSchema(t, generated).Validate(value) != nil {
			t.Skip("the model would repair it")
		}
		if err := json.Unmarshal(value, reflect.New(generated).Interface()); err != nil {
			t.Fatalf("%s passes the schema of %s: %v", value, generated, err)
		}
	})
}

func TestOutput_AStringThatMatchesAPatternDecodes(t *testing.T) {
	for _, leaf := range typesOf(time.Time{}, UUID{}, []byte{}) {
		source, err := typeschema.Output(leaf)
		testfail.On(t, err)
		var schema struct{ Pattern string }
		testfail.On(t, json.Unmarshal(source, &schema))
		texts := rapid.StringMatching(schema.Pattern).Filter(func(text string) bool { return !strings.Contains(text, "-02-29T") })
		rapid.Check(t, func(t *rapid.T) {
			if err := json.Unmarshal([]byte(`"`+texts.Draw(t, "text")+`"`), reflect.New(leaf).Interface()); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// docs/reference/go.md lists these exceptions. Each must be an error, and never a wrong value.
func TestOutput_ExceptionsFailToDecode(t *testing.T) {
	for value, described := range map[string]reflect.Type{
		`2.0`:                    reflect.TypeFor[int](),
		`9223372036854775808`:    reflect.TypeFor[int64](),
		`1e39`:                   reflect.TypeFor[float32](),
		`{"300":true}`:           reflect.TypeFor[map[uint8]bool](),
		`{"V":"\"a\"b\""}`:       withField(reflect.TypeFor[string](), `json:",string"`),
		`"2026-02-29T00:00:00Z"`: reflect.TypeFor[time.Time](),
		`{"name":""}`:            reflect.TypeFor[validated](),
	} {
		testfail.On(t, exactSchema(t, described).Validate([]byte(value)))
		if json.Unmarshal([]byte(value), reflect.New(described).Interface()) == nil {
			t.Errorf("%s decodes into %s", value, described)
		}
	}
}

func TestOutput_KeepsItsVersions(t *testing.T) {
	const want = "4f9c563c74a1687383711edee73a61ad4201741e821db70f27572bf4afd8fae5"
	var all []byte
	for _, leaf := range exactLeaves {
		schema, err := typeschema.Output(leaf)
		testfail.On(t, err)
		all = append(all, schema...)
	}
	if got := fmt.Sprintf("%x", sha256.Sum256(all)); got != want {
		t.Errorf("got the digest %s, want %s, for %s", got, want, all)
	}
}

func TestInput_RejectsANullThatWouldBeReadAsZero(t *testing.T) {
	for _, leaf := range typesOf(Decimal{}, money{}, stamp{}, extended{}) {
		schema, err := typeschema.Input(withField(leaf, ""))
		testfail.On(t, err)
		if validate(schema, []byte(`{"V":null}`)) == nil {
			t.Errorf("%s accepts null", leaf)
		}
		schema, err = typeschema.Input(withField(reflect.PointerTo(leaf), ""))
		testfail.On(t, err)
		testfail.On(t, validate(schema, []byte(`{"V":null}`)))
	}
}
