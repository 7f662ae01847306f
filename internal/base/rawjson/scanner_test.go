package rawjson

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

func FuzzScanner_AgreesWithEncodingJSON(f *testing.F) {
	for _, seed := range []string{
		``, ` {"a" : [1, -0.5e+3, true, false, null], "B":{}} `, `[1,]`, `[,1]`, `{"a":1,}`, `{"a"}`, `01`, `- 1`, `1.`, `1e`, `nul`, "1\x00",
		`"\u00e9\n\"\\"`, `"\u12"`, `"a\/\b\f\r\t\u0000é"`, `"\n" `, `"\n"x"`, `"\x"`, `"\`, "\"\n\"", "\"\xff\"", `"\ud83d\ude00"`, `"\ud83d"`, strings.Repeat("[", 100),
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s := NewScanner(data)
		s.Skip()
		shallow := bytes.Count(data, []byte("["))+bytes.Count(data, []byte("{")) < DepthLimit
		if got := s.Done(); got != json.Valid(data) && (got || shallow) {
			t.Errorf("Done after Skip = %v for %q", got, data)
		}
		s = NewScanner(data)
		var want string
		if got, ok := String(data); len(data) > 0 && data[0] == '"' && (ok != (json.Unmarshal(data, &want) == nil) || got != want) {
			t.Errorf("String of %q = %q, %v; want %q", data, got, ok, want)
		}
		if got := s.Text(); s.Done() && (json.Unmarshal(data, &want) != nil || string(got) != want) {
			t.Errorf("Text of %q = %q, want %q", data, got, want)
		}
	})
}

func TestMembers_DeclinesAmbiguousAndLargeObjects(t *testing.T) {
	object := func(names string) string { return `{"` + strings.Join(strings.Split(names, ""), `":0,"`) + `":0}` }
	for text, want := range map[string]bool{
		`{}`: true, object("abcdefghijklmnop"): true, object("abcdefghijklmnopq"): false,
		object("aba"): false, object("A"): false, object("ſ"): false, `{"\u0061":0}`: false, `null`: false,
	} {
		s := NewScanner([]byte(text))
		for range s.Members() {
			s.Skip()
		}
		if s.Done() != want {
			t.Errorf("%s: Done = %v, want %v", text, !want, want)
		}
	}
}
