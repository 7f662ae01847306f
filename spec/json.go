package spec

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/gowebpki/jcs"

	"github.com/psych-systems/psych-go/internal/base/document"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// JSON is an encoded JSON object; "" means none. A file gives it as an ordinary mapping.
type JSON string

// MarshalJSON returns the object, or null if there is none.
func (j JSON) MarshalJSON() ([]byte, error) { return []byte(cmp.Or(j, "null")), nil }

// UnmarshalJSON stores data, unless it is null.
func (j *JSON) UnmarshalJSON(data []byte) error {
	if string(data) != "null" {
		*j = JSON(data)
	}
	return nil
}

// normalized returns the canonical form of a valid object, so that a Run sends the same
// bytes before and after its Spec is read back from the journal.
func (j JSON) normalized() JSON {
	if j == "" {
		return ""
	}
	form, _ := jcs.Transform([]byte(j)) // validate has checked it
	return JSON(form)
}

// normalizedInOrder is like normalized, but keeps the members of each object in the author's order.
func (j JSON) normalizedInOrder() JSON {
	form := []byte(j.normalized())
	return JSON(rawjson.Reorder(form, rawjson.OrderOf(form, []byte(j))))
}

// validate reports whether j is a JSON object that can be converted to canonical form without changing its
// values.
func (j JSON) validate(path string, found *document.Problems) bool {
	if j == "" {
		return false
	}
	name := strings.TrimPrefix(path, "$.")
	if form, err := jcs.Transform([]byte(j)); err != nil || !json.Valid([]byte(j)) || form[0] != '{' {
		found.Add(path, "%s must be a JSON object or a YAML mapping", name)
		return false
	}
	decoder := json.NewDecoder(strings.NewReader(string(j)))
	decoder.UseNumber()
	for token, err := decoder.Token(); err == nil; token, err = decoder.Token() {
		number, _ := token.(json.Number)
		value, _ := number.Float64()
		if number != "" && !strings.ContainsAny(string(number), ".eE") && strconv.FormatFloat(value, 'f', -1, 64) != string(number) {
			found.Add(path, "%s has the integer %.40s, which would be rounded; use integers up to 2^53", name, number)
			return false
		}
	}
	return true
}
