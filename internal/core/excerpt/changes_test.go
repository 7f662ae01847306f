package excerpt_test

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/core/excerpt"
)

func TestChanges_NamesEachChange(t *testing.T) {
	for _, test := range []struct{ before, after, want string }{
		{`{"a":"<ü","b":[1]}`, `{"b": [1], "a": "\u003c\u00fc"}`, "no value has changed"},
		{`{"id":12345678901234567890}`, `{"id":12345678901234567891}`, "id: 12345678901234567890 became 12345678901234567891"},
		{`{"cc":null}`, `{"bcc":""}`, "bcc: added \"\"\ncc: removed null"},
		{`{"to":["a","b","c","d"]}`, `{"to":["a","c","d"]}`, `to[1]: removed "b"`},
		{`{"rows":[{"name":"é"}]}`, `{"rows":[{"name":"è"}]}`, `rows[0].name: "é" became "è"`},
		{`{"to":"a"}`, `{"to":["a"]}`, `to: "a" became ["a"]`},
	} {
		if got := excerpt.Changes([]byte(test.before), []byte(test.after), 4096); got != test.want {
			t.Errorf("Changes(%s, %s) = %s, want %s", test.before, test.after, got, test.want)
		}
	}
}

func TestChanges_SaysWhatItOmits(t *testing.T) {
	after := fmt.Sprintf(`{"body":%q,"rows":[%s1]}`, strings.Repeat("é", 9000), strings.Repeat("1,", 99))
	got := excerpt.Changes([]byte(`{"rows":[]}`), []byte(after), 1000)
	for _, want := range []string{"(cut from 18002 bytes)", "rows[30]: added 1\n69 more changes are not shown"} {
		if !strings.Contains(got, want) || len(got) > 2000 || !utf8.ValidString(got) {
			t.Errorf("want a short text with %q, got %s", want, got)
		}
	}
}

func TestChanges_ShowsEveryEditOfALongText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		words := make([]string, 2000)
		period := rapid.SampledFrom([]int{7, len(words)}).Draw(t, "period")
		for i := range words {
			words[i] = fmt.Sprint("wört", i%period)
		}
		before := fmt.Appendf(nil, `{"body":%q}`, strings.Join(words, " "))
		edited := rapid.SliceOfNDistinct(rapid.IntRange(0, len(words)-1), 1, 4, rapid.ID).Draw(t, "edited")
		for _, i := range edited {
			words[i] = fmt.Sprintf("<%d>", i)
		}
		got := excerpt.Changes(before, fmt.Appendf(nil, `{"body":%q}`, strings.Join(words, " ")), 4096)
		for _, i := range edited {
			if !strings.Contains(got, words[i]) || strings.Contains(got, `\ufffd`) {
				t.Fatalf("want %s and only whole characters, got %s", words[i], got)
			}
		}
	})
}
