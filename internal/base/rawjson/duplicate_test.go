package rawjson

import "testing"

func TestDuplicateName_ComparesDecodedNamesWithinOneObject(t *testing.T) {
	for text, want := range map[string]string{
		sample:                                "",
		`"a"`:                                 "",
		`{"a":"a","A":{"a":["a","a"]}}`:       "",
		`[{"a":1},{"a":"{\"a\":1,\"a\":2}"}]`: "",
		`{"a":{"b":"}"},"b":2}`:               "",
		`{"a":{"b":"{"}, "a" : 2}`:            "a",
		`["\ud800",1e999,{"a":1,"a":2}]`:      "a",
		`{"x":[{"path":1,"p\u0061th":2}]}`:    "path",
	} {
		if got, found := DuplicateName([]byte(text)); got != want || found != (want != "") {
			t.Errorf("DuplicateName(%s) = %q, %t; want %q", text, got, found, want)
		}
	}
}
