package strictyaml

import (
	"bytes"
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"github.com/psych-systems/psych-go/internal/base/units"
)

// kind is a node's type, phrased for error messages.
type kind string

const (
	mapping kind = "a mapping"
	list    kind = "a list"
	text    kind = "a string"
	boolean kind = "true or false"
	integer kind = "an integer"
	number  kind = "a number"
	null    kind = "null"
	other   kind = "something else"
)

// defaultTypes maps a kind to the Go type that is stored in an interface.
var defaultTypes = map[kind]reflect.Type{
	mapping: reflect.TypeFor[map[string]any](),
	list:    reflect.TypeFor[[]any](),
	text:    reflect.TypeFor[string](),
	boolean: reflect.TypeFor[bool](),
	integer: reflect.TypeFor[int64](),
	number:  reflect.TypeFor[float64](),
	other:   reflect.TypeFor[string](),
}

var (
	durationType = reflect.TypeFor[time.Duration]()
	textType     = reflect.TypeFor[encoding.TextUnmarshaler]()

	// integerPattern and numberPattern are the numbers of YAML 1.2's core schema
	// (section 10.3.2), in decimal only. Integers may have "_" separators.
	integerPattern = regexp.MustCompile(`^[-+]?(0|[1-9][0-9]*(_[0-9]+)*)$`)
	numberPattern  = regexp.MustCompile(`^[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?$`)
	leadingZero    = regexp.MustCompile(`^[-+]?0[0-9]`)
)

// booleans includes the words of YAML 1.1. They apply only to bool fields, so the string
// "no" stays a string.
var booleans = map[string]bool{
	"true":  true,
	"yes":   true,
	"on":    true,
	"false": false,
	"no":    false,
	"off":   false,
}

func numeric(written string) kind {
	if integerPattern.MatchString(written) {
		return integer
	}
	return number
}

func (s *Source) fillScalar(n node, into reflect.Value) error {
	if into.Kind() == reflect.String && n.kind() == text {
		value, _ := n.text()
		into.SetString(value)
		return nil
	}
	written := n.written()
	truth, isBoolean := booleans[strings.ToLower(written)]
	_, isYAMLInteger := n.yaml.(*ast.IntegerNode)
	switch is := n.kind(); {
	case into.Kind() == reflect.Bool && isBoolean:
		into.SetBool(truth)
	case into.CanInt() && is == text && bytes.HasSuffix(s.path, []byte("_bytes")):
		size, ok := units.ParseSize(written)
		if !ok || into.OverflowInt(size) {
			return s.errorAt(n, `%s must be a size such as 65536, "16MiB" or "10MB"`, s.subject())
		}
		into.SetInt(size)
	case into.CanInt() && isYAMLInteger && is != integer:
		return s.errorAt(n, "%s must be written in decimal digits", s.subject())
	case into.CanInt() && is == integer,
		into.CanInt() && is == number && numberPattern.MatchString(written):
		return s.fillInteger(n, into)
	case into.CanFloat() && (is == number || is == integer):
		value, err := strconv.ParseFloat(written, 64)
		switch {
		case errors.Is(err, strconv.ErrRange):
			return s.errorAt(n, "%s is out of range", s.subject())
		case err != nil || !numberPattern.MatchString(written):
			return s.errorAt(n, "%s must be written in decimal digits", s.subject())
		}
		into.SetFloat(value)
	default:
		return s.mismatch(n, into.Type())
	}
	return nil
}

// fillInteger decodes a number without a fractional part, in any notation. JSON tools write 12 as 12.0, and 1000000
// as 1e+06.
func (s *Source) fillInteger(n node, into reflect.Value) error {
	const maxLength, maxExponent = 64, 64 // limit the cost of exact arithmetic
	if value, err := strconv.ParseInt(n.written(), 10, 64); err == nil && n.kind() == integer && !into.OverflowInt(value) {
		into.SetInt(value)
		return nil
	}
	written := strings.ToLower(strings.ReplaceAll(n.written(), "_", ""))
	mantissa, exponent, _ := strings.Cut(written, "e")
	if n.kind() == number && leadingZero.MatchString(mantissa) { // YAML 1.1 reads 010 as octal
		return s.errorAt(n, "%s must be written in decimal digits", s.subject())
	}
	if power, err := strconv.Atoi(cmp.Or(exponent, "0")); err != nil || power < -maxExponent || power > maxExponent || len(written) > maxLength {
		return s.errorAt(n, "%s is out of range", s.subject())
	}
	value, ok := new(big.Rat).SetString(written)
	switch {
	case !ok || !value.IsInt():
		return s.mismatch(n, into.Type())
	case !value.Num().IsInt64() || into.OverflowInt(value.Num().Int64()):
		return s.errorAt(n, "%s is out of range", s.subject())
	}
	into.SetInt(value.Num().Int64())
	return nil
}

func (s *Source) mismatch(n node, into reflect.Type) error {
	hint := ""
	if wanted := expected(into); wanted == text && n.kind() != mapping && n.kind() != list {
		hint = "; put it in quotes"
	} else if value, _ := n.text(); (wanted == integer || wanted == number) && numberPattern.MatchString(value) {
		hint = "; remove the quotes"
	} else if strings.HasPrefix(value, "//") {
		hint = `; comments start with "#"`
	} else if wanted == integer && n.kind() == number {
		hint = "; write digits only"
	}
	return s.errorAt(n, "%s must be %s, not %s%s", s.subject(), expected(into), n.kind(), hint)
}

// expected returns the kind of node that decodes into a type. It panics if the type is unsupported, which is a
// programming error.
func expected(into reflect.Type) kind {
	if into == durationType {
		return `a duration such as "90s" or "10m"`
	}
	if reflect.PointerTo(into).Implements(textType) {
		return text
	}
	switch into.Kind() {
	case reflect.Struct, reflect.Map:
		return mapping
	case reflect.Slice:
		return list
	case reflect.Bool:
		return boolean
	case reflect.String:
		return text
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return integer
	case reflect.Float64:
		return number
	default:
		panic(fmt.Sprintf("document: unsupported target type %s", into))
	}
}
