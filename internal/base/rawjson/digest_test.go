package rawjson

import (
	"bytes"
	"encoding/json"
	"fmt"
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

func TestDigestOf_EqualExactlyForEqualValues(t *testing.T) {
	for i, group := range groups {
		for _, text := range group {
			for j, other := range groups {
				if equal := DigestOf([]byte(text)) == DigestOf([]byte(other[0])); equal != (i == j) {
					t.Errorf("%s and %s: equal = %t", text, other[0], equal)
				}
			}
		}
	}
}

func FuzzDigestOf(f *testing.F) {
	for _, group := range groups {
		f.Add([]byte(group[0]))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var indented bytes.Buffer
		if want := DigestOf(text); json.Indent(&indented, text, "", "\t") == nil && DigestOf(indented.Bytes()) != want {
			t.Error("indentation changed the digest")
		}
	})
}

// Digests are stored, so they must not change.
func TestDigestOf_IsStable(t *testing.T) {
	const want = "efb418f72ba122c1a3121d977d529cba2bbfc5070283448e4853421073470412"
	if got := fmt.Sprintf("%x", DigestOf([]byte(`{"required":["b","\u00e9"],"enum":[1.50,true,null],"a":{}}`))); got != want {
		t.Errorf("digest = %s, want %s", got, want)
	}
}
