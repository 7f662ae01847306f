package charset_test

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/base/charset"
)

func TestWithLF_ConvertsOnlyLineEnds(t *testing.T) {
	const unchanged = ""
	for text, want := range map[string]string{
		"a,b\r1,2\r":                    "a,b\n1,2\n",
		"a,b\r1,2":                      "a,b\n1,2",
		"a,b\r1,2\n":                    "a,b\n1,2\n",
		"a,b\r1,2\r\n":                  "a,b\n1,2\r\n",
		"a;b\r1;\"x\ny\"\r":             "a;b\n1;\"x\ny\"\n",
		"a,b\r1,\"x\r\"\"y\"\"\"\r2,z":  "a,b\n1,\"x\r\"\"y\"\"\"\n2,z",
		"\ufeff\"a\nb\",c\r1,2":         "\ufeff\"a\nb\",c\n1,2",
		"5\" disk,1\r3\",2\r":           "5\" disk,1\n3\",2\n",
		"\"Stop\rhere\" she said\rEnd.": "\"Stop\nhere\" she said\nEnd.",
		"a,b\n1,\"x\ry\"\n":             unchanged,
		"a,b\r\n1,\"x\ry\"\r\n":         unchanged,
		"\"x\ry\",1\n":                  unchanged,
		"a\r\r\nb\r\r\n":                unchanged,
		"10%\r100%\ndone\n":             unchanged,
	} {
		if want == unchanged {
			want = text
		}
		if got := charset.StringWithLF(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestWithLF_KeepsOffsetsAndIsReversible(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		data := rapid.SliceOf(rapid.SampledFrom([]byte("\r\r\r\n\",a"))).Draw(t, "data")
		text := charset.Text{UTF8: data, Encoding: charset.UTF8}.WithLF()
		restored, ok := text.Encode(data, text.UTF8)
		if len(text.UTF8) != len(data) || !ok || !bytes.Equal(restored, data) {
			t.Fatalf("%q became %q, and then %q", data, text.UTF8, restored)
		}
	})
}
