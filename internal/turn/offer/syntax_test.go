package offer

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestParseArguments_QuotesTheTextBeforeASyntaxError(t *testing.T) {
	start := `{"path":"Makefile","content":"` + strings.Repeat("é ", 1500)
	quoted := func(end string) string { // the last 200 characters
		text := []rune(start + end)
		return "…" + string(text[len(text)-200:])
	}
	inString := func(content string) string { // this wording depends on the version of Go
		return json.Unmarshal([]byte(`"`+content+`"`), new(string)).Error()
	}
	for arguments, want := range map[string]string{
		start + "all:\tgo build\"}": "they are not JSON: " + inString("\t") + ", after: " + quoted("all:"),
		start + `\d"}`:              "they are not JSON: " + inString(`\d`) + ", after: " + quoted(`\`),
		start + "the end":           "they are not JSON: unexpected end of input, after: " + quoted("the end"),
		start + `"}}`:               "unexpected data after the JSON object, which ends with: " + quoted(`"}`),
		`{"a":1,}`:                  `they are not JSON: invalid character '}' looking for beginning of object key string, after: {"a":1,`,
		`{"a":“b”}`:                 `they are not JSON: invalid character '“' looking for beginning of value, after: {"a":`,
		"“order”":                   "they are not JSON: invalid character '“' looking for beginning of value, at the start of: “order”",
		`{"a":1}。`:                  `unexpected data after the JSON object, which ends with: {"a":1}`,
		"order 7":                   "they are not JSON: invalid character 'o' looking for beginning of value, at the start of: order 7",
		"[1]":                       "they must be a JSON object: [1]",
	} {
		_, err := parseArguments("write", arguments)
		want = "invalid arguments for write: " + want
		if err == nil || err.Error() != want {
			t.Errorf("got  %v\nwant %s", err, want)
		}
	}
}

func FuzzParseArguments(f *testing.F) {
	for _, seed := range []string{"{", "\xff", "{\"a\":\"\xff\t", "1 2", "tru", "-", strings.Repeat("[", 20_000)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, arguments string) {
		parsed, err := parseArguments("write", arguments)
		if err == nil && (parsed[0] != '{' || !json.Valid(parsed)) {
			t.Errorf("accepted %q", parsed)
		}
		if err != nil && utf8.RuneCountInString(err.Error()) > 400 {
			t.Errorf("the error is too long: %v", err)
		}
	})
}
