package rawjson

import (
	"encoding/json"
	"strings"
	"testing"
)

const sample = `{"text":"é\"\\\\\" and\n\u00e9 plain words, \\","":[0,-1.5e3,12,true,null,{},[]],"k\"":"v"} `

// checkValid compares the validator and the scanner with the standard library.
func checkValid(t *testing.T, text []byte) {
	t.Helper()
	want := json.Valid(text)
	if Valid(text) != want {
		t.Fatalf("Valid(%q) = %v", text, !want)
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

func FuzzValid(f *testing.F) {
	f.Add([]byte(sample))
	f.Add([]byte(strings.Repeat("[", 2*DepthLimit) + strings.Repeat("]", 2*DepthLimit)))
	f.Fuzz(func(t *testing.T, text []byte) { checkValid(t, text) })
}
