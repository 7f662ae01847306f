package yamlinput

import (
	"strings"
	"testing"
)

// A prefix may end anywhere, as inside a string or after the first character of "?a".
func TestCheckStart_AcceptsEveryPrefixOfAValidDocument(t *testing.T) {
	brackets := strings.Repeat("[", 2*MaxDepth)
	text := "a: ?b\nc: \"" + brackets + "\"\nd: '" + brackets + "'\ne: |\n  " + brackets + "\n  ? f\n# " + brackets + "\ng:\n- ?h\n- ---i\n"
	for end := 1; end <= len(text); end++ {
		if found := Check(tokensOfPrefix(text[:end]), MaxKeys); found != nil {
			t.Fatalf("%q: %s", text[:end], found.Message)
		}
	}
	if found := CheckStart("a: |\n  "+strings.Repeat("[", 1<<16), MaxKeys); found != nil {
		t.Errorf("brackets in a text: %s", found.Message)
	}
}
