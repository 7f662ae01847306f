package jsondigest

import (
	"bytes"
	"encoding/json"
	"testing"
)

// groups holds spellings of one value per row.
var groups = [][]string{
	{`{"a":1,"b":["é/"]}`, ` { "b" : [ "\u00e9\/" ], "\u0061": 1.0 } `},
	{`{"required":["a","b"]}`, `{"required":["b","a"]}`},
	{`100`, `1E+2`, `100.00`, `0.1e3`}, {`-100`}, {`"100"`}, {`0`, `-0.0`}, {`0.01`, `1e-2`},
	{`9007199254740992`}, {`9007199254740993`}, {`1e99999999999`},
	{`["a","b"]`}, {`["b","a"]`}, {`["ab"]`}, {`{"a":"b"}`}, {`{"a":1,"a":2}`}, {`{"a":2,"a":1}`},
	{`[]`}, {`{}`}, {`[[]]`}, {`null`}, {`true`}, {`"\\"`}, {``}, {`{"a`},
}

func TestOf_EqualExactlyForEqualValues(t *testing.T) {
	for i, group := range groups {
		for _, text := range group {
			for j, other := range groups {
				if equal := Of([]byte(text)) == Of([]byte(other[0])); equal != (i == j) {
					t.Errorf("%s and %s: equal = %t", text, other[0], equal)
				}
			}
		}
	}
}

func FuzzOf(f *testing.F) {
	for _, group := range groups {
		f.Add([]byte(group[0]))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var indented bytes.Buffer
		if want := Of(text); json.Indent(&indented, text, "", "\t") == nil && Of(indented.Bytes()) != want {
			t.Error("indentation changed the digest")
		}
	})
}
