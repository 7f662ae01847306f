package visible

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode"

	"pgregory.net/rapid"
)

func TestLine_EscapesWhatCannotBeSeen(t *testing.T) {
	for text, want := range map[string]string{
		"größe  値 שלום é😀":           "größe  値 שלום é😀",
		"\x1b[2J\x7f\u009b\n\t":      `\u001b[2J\u007f\u009b\u000a\u0009`,
		"a\u202eb\u2066\u200b\u00ad": `a\u202eb\u2066\u200b\u00ad`,
		"tag\U000e0041":              `tag\udb40\udc41`,
		"\ufe0f\U000e0100\u180b":     `\ufe0f\udb40\udd00\u180b`,
		"\u3164\u115f\uffa0\u034f":   `\u3164\u115f\uffa0\u034f`,
		"\u00a0\u2003\u3000\u2800":   `\u00a0\u2003\u3000\u2800`,
		"\u2028\u2029\ue000\xff":     `\u2028\u2029\ue000\ufffd`,
	} {
		if got := Line(text); got != want {
			t.Errorf("Line(%q) = %s, want %s", text, got, want)
		}
	}
}

func TestArguments_KeepsSpacesInStrings(t *testing.T) {
	for text, want := range map[string]string{
		"{\n \"a\": \"x   y\u200b\"\n}": `{"a":"x   y\u200b"}`,
		"{broken\n":                     `{broken\u000a`,
	} {
		if got := Arguments([]byte(text)); got != want {
			t.Errorf("Arguments(%q) = %s, want %s", text, got, want)
		}
	}
}

func TestJSON_KeepsTheValue(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.String().Draw(t, "text")
		data, _ := json.Marshal(text)
		escaped := JSON(data)
		var got string
		if err := json.Unmarshal(escaped, &got); err != nil || got != text {
			t.Fatalf("%s decodes to %q, %v", escaped, got, err)
		}
		if strings.ContainsFunc(string(escaped), func(r rune) bool { return !unicode.IsPrint(r) }) {
			t.Fatalf("%q has an unprintable character", escaped)
		}
	})
}

func TestJSON_DoesNotAllocateForOrdinaryText(t *testing.T) {
	data := []byte("{\"text\":\"größe 値\"}\n")
	if allocations := testing.AllocsPerRun(10, func() { JSON(data) }); allocations != 0 {
		t.Errorf("got %v allocations", allocations)
	}
}
