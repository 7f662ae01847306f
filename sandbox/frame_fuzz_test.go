package sandbox

import (
	"encoding/json"
	"testing"
	"unicode/utf8"
)

func FuzzParseFrame(f *testing.F) {
	for _, line := range []string{
		`{"ready":true}`, `{"call":1,"name":"a","arguments":{}}`, `{"end":{"value":7,"limit":null}}`, `{"end":{"limit":"wall"}}`,
		`{"call":1,"end":{}}`, `{"call":1,"name":"a"}`, `{}`, ``, `[]`, "{\"call\":1,\"name\":\"\xff\",\"arguments\":{}}", `{"ready":true}{}`, `{"ready":true}}`,
	} {
		f.Add([]byte(line))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		read, err := parseFrame(line)
		if err != nil {
			return
		}
		if !json.Valid(line) {
			t.Fatalf("%q is a frame", line)
		}
		set := 0
		for _, one := range []bool{read.Ready, read.Call != nil, read.Idle != nil, read.End != nil} {
			if one {
				set++
			}
		}
		if set != 1 || !utf8.Valid(line) {
			t.Fatalf("%d fields set in %q", set, line)
		}
		if read.Call != nil && (read.Name == "" || !json.Valid(read.Arguments)) {
			t.Fatalf("%+v in %q", read, line)
		}
		if read.End != nil && !read.End.Limit.reportable() {
			t.Fatalf("accepted the limit %q", read.End.Limit)
		}
	})
}
