package stable

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"testing"
	"unicode"
)

// The expected digests are those of fmt.Sprintf and json.Marshal in Go 1.26.
func TestEveryCharacter_IsEncodedAsInGo126(t *testing.T) {
	var all []rune
	for r := range unicode.MaxRune + 1 {
		all = append(all, r)
	}
	text := "\xff" + string(all) + "\xed\xa0\x80a\xe4\xb8"
	if got := fmt.Sprintf("%x", sha256.Sum256(Format("%q", text))); got != "dd021b0bb253da5a7501a31ef9e17dcfa1abf615c675a602cd88293205b4bcd0" {
		t.Errorf("the quoted text has the digest %s", got)
	}
	encoded, err := json.Marshal(JSONString(text))
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprintf("%x", sha256.Sum256(encoded)); got != "83f55249f733f3dc44a96f5f291635bd6f8b99fd65f7b86863abd95c09c2b7ba" {
		t.Errorf("the JSON has the digest %s", got)
	}
}

func TestFormat_EscapesOnlyQuotedText(t *testing.T) {
	const emoji = "\U0001FAE9"
	got := string(Format("%q %q %d %s", []string{emoji, ""}, []string(nil), 7, emoji))
	if want := `["\U0001fae9" ""] [] 7 ` + emoji; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
