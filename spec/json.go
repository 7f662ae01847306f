package spec

import (
	"bytes"
	"cmp"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// exactDigits is the length up to which a float64 holds every integer exactly.
const exactDigits = 15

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
	form, _ := canonicalJSON([]byte(j)) // validate has checked it
	return JSON(form)
}

// normalizedInOrder is like normalized, but keeps the members of each object in the author's order.
func (j JSON) normalizedInOrder() JSON {
	form := []byte(j.normalized())
	if string(form) == string(j) {
		return j
	}
	return JSON(rawjson.Reorder(form, rawjson.OrderOf(form, []byte(j))))
}

// validate reports whether j is a JSON object that can be converted to canonical form without changing its
// values.
func (j JSON) validate(path string, found *strictyaml.Problems) bool {
	if j == "" {
		return false
	}
	name := strings.TrimPrefix(path, "$.")
	text := []byte(j)
	if form, err := canonicalJSON(text); err != nil || form[0] != '{' {
		found.Add(path, "%s must be a JSON object or a YAML mapping", name)
		return false
	}
	for at := 0; at < len(text); at = rawjson.TokenEnd(text, at) {
		if token := text[at:rawjson.TokenEnd(text, at)]; isInexactInteger(token) {
			found.Add(path, "%s has the integer %.40s, which would be rounded; use integers up to 2^53", name, token)
			return false
		}
	}
	return true
}

// isInexactInteger reports whether a token of JSON is an integer that changes when it is converted to a float64.
func isInexactInteger(token []byte) bool {
	if len(token) <= exactDigits || token[0] == '"' || bytes.ContainsAny(token, ".eE") {
		return false
	}
	value, _ := strconv.ParseFloat(string(token), 64) // a number that is out of range differs from its result too
	return strconv.FormatFloat(value, 'f', -1, 64) != string(token)
}
