package oauth

import (
	"bytes"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// members is an untrusted JSON object, decoded one member at a time. A member of an unexpected type is
// converted if its meaning is obvious and otherwise treated as absent. It does not affect other members.
type members map[string]json.RawMessage

func decode(body []byte) (members, bool) {
	var read members
	err := json.Unmarshal(bytes.TrimPrefix(body, []byte("\xef\xbb\xbf")), &read)
	return read, err == nil && read != nil
}

// text returns a string member, or "" for any other type.
func (m members) text(name string) string {
	var value string
	if json.Unmarshal(m[name], &value) != nil {
		return ""
	}
	return value
}

func (m members) has(name string) bool {
	value, found := m[name]
	return found && !bytes.Equal(value, []byte("null"))
}

// list returns the strings of an array or the space-separated words of a string, or nil for any other type.
func (m members) list(name string) []string {
	var words string
	if json.Unmarshal(m[name], &words) == nil && m.has(name) {
		return append([]string{}, strings.Fields(words)...)
	}
	var values []any
	if json.Unmarshal(m[name], &values) != nil || values == nil {
		return nil
	}
	list := []string{}
	for _, value := range values {
		if text, ok := value.(string); ok && text != "" {
			list = append(list, text)
		}
	}
	return list
}

// flag reports whether a member is true or "true".
func (m members) flag(name string) bool {
	return strings.ToLower(strings.Trim(string(m[name]), `"`)) == "true"
}

// maxSeconds fits in a time.Duration and, as a Unix time, has a four-digit year.
const maxSeconds = 8_000_000_000

// seconds returns a number or numeric string, capped at maxSeconds. It returns 0 for negative numbers and any
// other value.
func (m members) seconds(name string) float64 {
	text := strings.Trim(strings.TrimSpace(string(m[name])), `" `)
	value, err := strconv.ParseFloat(text, 64)
	if (err != nil && !math.IsInf(value, 1)) || math.IsNaN(value) || value < 0 {
		return 0
	}
	return min(value, maxSeconds)
}

// unixTime returns a member in Unix seconds as a time. It returns the zero time for 0, which means no expiry
// (RFC 7591 section 3.2.1).
func (m members) unixTime(name string) time.Time {
	seconds := m.seconds(name)
	if seconds < 1 {
		return time.Time{}
	}
	return time.Unix(int64(seconds), 0)
}

// scopeTokens returns the words that are valid in a scope parameter (RFC 6749 section 3.3).
func scopeTokens(words []string) []string {
	return slices.DeleteFunc(slices.Clone(words), func(word string) bool {
		return word == "" || strings.ContainsFunc(word, func(r rune) bool { return r <= ' ' || r > '~' || r == '"' || r == '\\' })
	})
}
