package gate

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"regexp"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/narrow"
)

const (
	// maxTenantValues limits the values of one tenant.
	maxTenantValues = 100
	// MaxValueBytes limits the JSON text of a tenant's value, and of a bound argument.
	MaxValueBytes = 4096
	// maxExactInteger is the largest integer that a float64 can tell from its neighbours.
	maxExactInteger = 1<<53 - 1
)

var valueName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,63}$`)

var errValueType = errors.New("must be a string, a number, a boolean or a list of those, and not empty")

// Values holds what a binding reads as tenant.NAME for one tenant. It is immutable, and nil has no values.
type Values struct {
	// values holds strings, int64s, float64s, bools and lists of those.
	values map[string]any
}

// CompileValues validates and copies the field "values" of the tenant at path.
func CompileValues(path string, source map[string]any) (_ *Values, found strictyaml.Problems) {
	if len(source) == 0 {
		return nil, nil
	}
	path += ".values"
	if len(source) > maxTenantValues {
		found.Add(path, "values has %d entries; the limit is %d", len(source), maxTenantValues)
		return nil, found
	}
	values := map[string]any{}
	for _, name := range slices.Sorted(maps.Keys(source)) {
		at := strictyaml.Join(path, name)
		if !valueName.MatchString(name) {
			found.Add(at, `values: the name %.80q must be up to 64 letters, digits and "_", and must not start with a digit`, name)
			continue
		}
		value, err := copyValue(source[name])
		if err != nil {
			found.Add(at, "values.%s %v", name, err)
		}
		values[name] = value
	}
	return &Values{values}, found
}

// copyValue converts a value through JSON, so that a Go program can give any type that has a suitable encoding.
func copyValue(source any) (any, error) {
	encoded, err := json.Marshal(source)
	if err != nil {
		return nil, errValueType
	}
	if len(encoded) > MaxValueBytes {
		return nil, fmt.Errorf("has more than %d bytes", MaxValueBytes)
	}
	decoded := rawjson.Decode(encoded)
	list, _ := decoded.([]any)
	if len(list) == 0 {
		return scalarValue(decoded)
	}
	for i, item := range list {
		if list[i], err = scalarValue(item); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func scalarValue(decoded any) (any, error) {
	switch decoded := decoded.(type) {
	case bool:
		return decoded, nil
	case string:
		if decoded != "" {
			return decoded, nil
		}
	case json.Number:
		// A client in JavaScript, such as the console, would round a long ID to another customer's when it edits the policy.
		if number, err := decoded.Float64(); err != nil || math.Abs(number) > maxExactInteger {
			return nil, errors.New("is so large that it could be rounded; write it as a string, and bind int(tenant.NAME) if the tool needs a number")
		}
		if typeOfValue([]byte(decoded)) == "number" {
			return decoded.Float64()
		}
		return decoded.Int64()
	}
	return nil, errValueType
}

func (v *Values) byName() map[string]any {
	if v == nil {
		return nil
	}
	return v.values
}

// Clone returns a copy of the values.
func (v *Values) Clone() map[string]any {
	values := maps.Clone(v.byName())
	for name, value := range values {
		if list, isList := value.([]any); isList {
			values[name] = slices.Clone(list)
		}
	}
	return values
}

// lacks returns the name of a value that an expression reads and the tenant does not have, or "".
func (v *Values) lacks(expression Value) string {
	for _, name := range expression.Needs() {
		if v.byName()[name] == nil {
			return name
		}
	}
	return ""
}

// ChangedFrom returns the sorted names of the values that old lacks, or for which it has another value.
func (v *Values) ChangedFrom(old *Values) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(v.byName())) {
		if !reflect.DeepEqual(v.values[name], old.byName()[name]) {
			names = append(names, name)
		}
	}
	return names
}

// MissingValue is a value that a binding reads, and that a tenant does not have.
type MissingValue struct {
	Name string
	// Tools holds the binding's patterns.
	Tools []string
}

// MissingValues returns the values for lack of which the tenant is not offered some tools.
func (b Bindings) MissingValues() (missing []MissingValue) {
	for binding := range b.all {
		for _, name := range binding.names {
			isStored := func(pattern string) bool {
				return b.Tenant.binds(name, func(own string) bool { return narrow.Match(own, pattern) })
			}
			tools := slices.DeleteFunc(slices.Clone(binding.Tools), isStored)
			if value := b.Values.lacks(binding.values[name]); value != "" && len(tools) > 0 {
				missing = append(missing, MissingValue{value, tools})
			}
		}
	}
	return missing
}
