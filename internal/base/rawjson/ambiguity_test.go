package rawjson

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

var ambiguityCases = map[string]string{
	`{"a":1,"A":{"a":":"},"b":"1e999","c":[1e308,-0,1e-999]}`: "",
	`{"a":"\ud83d\ude00","b":"\\ud83d"}`:                      "",
	`{"amount":9999,"amount":5}`:                              "occurs twice",
	`{"o":[{"a":1,"\u0061":2}]}`:                              "occurs twice",
	`{"a/~b":1,"a/~b":2}`:                                     `"a/~b" occurs twice`,
	`[{"":1,"":2}]`:                                           `"" occurs twice`,
	`{"a":[1,]}`:                                              "not valid JSON",
	`{"a":`:                                                   "not valid JSON",
	`{"other":1e999}`:                                         "too large",
	`{"a":[-1E+309]}`:                                         "too large",
	`{"a":"\ud83d"}`:                                          "surrogate",
	`{"\ude00\ud83d":1}`:                                      "surrogate",
	`{"a":"\\\ud83d\u0041"}`:                                  "surrogate",
	"{\"a\":\"\xff\"}":                                        "UTF-8",
}

// The decoder reads the caller's bytes without a copy, and those bytes are then stored and sent.
func TestCheckUnambiguous_LeavesTheTextUnchanged(t *testing.T) {
	for want := range ambiguityCases {
		text := []byte(want)
		_ = CheckUnambiguous(text)
		DuplicateName(text)
		if string(text) != want {
			t.Errorf("%s became %s", want, text)
		}
	}
}

func TestCheckUnambiguous(t *testing.T) {
	for text, want := range ambiguityCases {
		if err := CheckUnambiguous([]byte(text)); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("CheckUnambiguous(%s) = %v, want %q", text, err, want)
		}
	}
}

// losesData reports whether encoding/json rejects, replaces or drops a part of the next value.
func losesData(decoder *json.Decoder) bool {
	token, err := decoder.Token()
	if text, ok := token.(string); ok || err != nil {
		return err != nil || strings.ContainsRune(text, utf8.RuneError)
	}
	if _, nested := token.(json.Delim); !nested {
		return false
	}
	for names := map[any]bool{}; decoder.More(); {
		if token == json.Delim('{') {
			name, _ := decoder.Token()
			if names[name] || strings.ContainsRune(name.(string), utf8.RuneError) {
				return true
			}
			names[name] = true
		}
		if losesData(decoder) {
			return true
		}
	}
	_, err = decoder.Token()
	return err != nil
}

func FuzzCheckUnambiguous(f *testing.F) {
	for text := range ambiguityCases {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if !json.Valid([]byte(text)) || strings.Contains(text, "\ufffd") || strings.Contains(strings.ToLower(text), "fffd") {
			return
		}
		if err, want := CheckUnambiguous([]byte(text)), losesData(json.NewDecoder(strings.NewReader(text))); (err != nil) != want {
			t.Errorf("CheckUnambiguous(%q) = %v, want an error: %t", text, err, want)
		}
	})
}
