package writelist_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/model"
)

func TestEffects_IdentifiesEveryCall(t *testing.T) {
	prose := strings.Repeat("word ", 100)
	for name, test := range map[string]struct {
		calls int
		// arguments and want are formats for the number of a call.
		arguments, want string
		maxBytes        int
	}{
		"few":                  {3, `{"id":%d}`, `pay {"id":%d}`, 100},
		"many":                 {210, `{"id":%d,"amount":5}`, " [%d]", 1800},
		"an ID after a text":   {3, `{"body":"` + prose + `","id":%d}`, " [%d]", 300},
		"an ID within a text":  {12, `{"body":"` + prose + `%d"}`, `word %d"`, 7000},
		"the end of a batch":   {3, `{"ids":[` + strings.Repeat("1,", 3000) + `%d]}`, ",%d]]", 19000},
		"an ID in a long path": {101, `{"path":"` + prose + `%d"}`, `word %d"`, 60000},
	} {
		var calls []writelist.Effect
		for n := range test.calls {
			calls = append(calls, writelist.Effect{Tool: "pay", Arguments: fmt.Appendf(nil, test.arguments, n)})
		}
		lines := writelist.Effects(append(calls, writelist.Effect{Tool: "pay", Arguments: []byte(`{"id":999}`), Unknown: true}))
		text := strings.Join(lines, "\n")
		for n := range test.calls {
			if !strings.Contains(text, fmt.Sprintf(test.want, n)) || len(text) > test.maxBytes {
				t.Fatalf("%s: call %d in %d bytes: %.1000s", name, n, len(text), text)
			}
		}
		unknown := slices.DeleteFunc(lines, func(line string) bool { return !strings.Contains(line, "unknown") })
		if len(unknown) != 1 || !strings.Contains(unknown[0], "999") {
			t.Errorf("%s: the unknown calls are %q", name, unknown)
		}
	}
}

func TestTextWithHint_HintsOnlyIfSomethingIsOmitted(t *testing.T) {
	for arguments, want := range map[string]bool{
		`{"id":1}`: false,
		`{"body":"` + strings.Repeat("word ", 100) + `"}`: true,
		`{"ids":[` + strings.Repeat("1,", 3000) + `1]}`:   true,
	} {
		text := writelist.TextWithHint([]model.Write{write("pay", "write", arguments)}, writelist.MaxBytes, writelist.Hint("c"))
		if strings.Contains(text, `"writes:c"`) != want {
			t.Errorf("%.20s: %s", arguments, text)
		}
	}
}
