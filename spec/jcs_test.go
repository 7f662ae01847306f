package spec

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/gowebpki/jcs"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

func FuzzCanonicalJSON(f *testing.F) {
	for _, seed := range []string{
		` { "b" : [ 1 , [ ] , { } , null , true ] , "a" : { "y" : 1 , "x" : 2 } } `,
		"{\"\ufb33\":1,\"\U0001F600\":2,\"\\r\":3,\"<\u2028\":4,\"\\u0061\":5,\"\":6}", // UTF-16 sorts the first two differently
		`["\u003c\/\u00e9\ud83d\ude00\u001f\b\u007f","é<"]`,
		`[0,-0,1.0,1e3,1E-7,1e21,999999999999999,9999999999999999,9007199254740993,-12]`,
		`[-0.0,-0e5,1e-999,-1e-999,5e-324,1.7976931348623157e308,0.000001,0.0000001,999999999999999999999,123456789012345678901234567890]`,
		`{"a":1,"\u0061":2}`, `["\ud800"]`, `[1e999]`, `[1,]`, ``,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, err := canonicalJSON(text)
		want, wantErr := jcs.Transform(text)
		isUsable := wantErr == nil && json.Valid(text) && utf8.Valid(text) && rawjson.Depth(text) <= rawjson.DepthLimit
		if isUsable && (err != nil || !bytes.Equal(got, want)) {
			t.Fatalf("got %s, %v; want %s", got, err, want)
		}
		if wantErr != nil && err == nil {
			t.Fatalf("got %s, want %v", got, wantErr)
		}
	})
}

func TestCanonicalJSON_RejectsExcessiveDepth(t *testing.T) {
	const depth = 2 * rawjson.DepthLimit
	if form, err := canonicalJSON([]byte(strings.Repeat("[", depth) + strings.Repeat("]", depth))); err == nil {
		t.Errorf("got %.40s", form)
	}
}
