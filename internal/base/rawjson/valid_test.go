package rawjson

import (
	"encoding/json"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

const sample = `{"text":"é\"\\\\\" and\n\u00e9 plain words, \\","":[0,-1.5e3,12,true,null,{},[]],"k\"":"v"} `

// checkValid compares the validator and the scanner with the standard library.
func checkValid(t *testing.T, text []byte) {
	t.Helper()
	want := json.Valid(text)
	if Valid(text) != want {
		t.Fatalf("Valid(%q) = %v", text, !want)
	}
	if err := EachValidMember(text, func(_, _ []byte) {}); len(text) < DepthLimit && (err == nil) != (want && FirstByte(text) == '{') {
		t.Fatalf("EachValidMember(%q) = %v", text, err)
	}
	fast, scanner := cursor{data: text}, cursor{data: text}
	if _, err := scanner.value(); want && len(text) < DepthLimit && (err != nil || !fast.validValue(0) || fast.at != scanner.at) {
		t.Fatalf("%q: the validator stopped at %d and the scanner at %d: %v", text, fast.at, scanner.at, err)
	}
}

func TestValid_AgreesWithStandardLibraryOnEachMutation(t *testing.T) {
	for at := range len(sample) {
		checkValid(t, []byte(sample[:at]))
		for b := range 256 {
			checkValid(t, []byte(sample[:at]+string([]byte{byte(b)})+sample[at+1:]))
			checkValid(t, []byte(sample[:at]+string([]byte{byte(b)})+sample[at:]))
		}
	}
}

func TestValid_AgreesWithStandardLibraryOnDenseEscapes(t *testing.T) {
	pieces := rapid.SampledFrom([]string{`\"`, `\"`, `\n`, `a`, `n`, `words`, `é`, `\\`, `\t`, `\u00e9`})
	damage := rapid.SampledFrom([]string{"", "", `\`, `"`, "\n", `\x`, `\u00`})
	rapid.Check(t, func(r *rapid.T) {
		before, after := rapid.SliceOfN(pieces, 0, 30).Draw(r, "before"), rapid.SliceOfN(pieces, 0, 30).Draw(r, "after")
		checkValid(t, []byte(`["`+strings.Join(before, "")+damage.Draw(r, "damage")+strings.Join(after, "")+`","next element"]`))
	})
}

func FuzzValid(f *testing.F) {
	f.Add([]byte(sample))
	f.Add([]byte(strings.Repeat("[", 2*DepthLimit) + strings.Repeat("]", 2*DepthLimit)))
	f.Fuzz(func(t *testing.T, text []byte) { checkValid(t, text) })
}
