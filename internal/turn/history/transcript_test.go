package history

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestTranscript_SplitKeepsMessagesAndWordsWhole(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limit := rapid.IntRange(150, 600).Draw(t, "limit")
		var transcript Transcript
		words := 0
		for i, count := range rapid.SliceOfN(rapid.IntRange(0, 200), 1, 10).Draw(t, "words") {
			transcript = append(transcript, fmt.Sprintf("[tool %d]\n%s\n", i, strings.Repeat("wörds ", count)))
			words += count
		}
		var parts []string
		for rest := transcript; len(rest) > 0; {
			var part string
			part, rest = rest.Split(limit)
			if len(part) > limit || !strings.HasPrefix(part, "[tool ") {
				t.Fatalf("a part has %d bytes: %q", len(part), part)
			}
			words -= strings.Count(part, "wörds ")
			parts = append(parts, part)
		}
		for _, message := range transcript {
			if len(message) <= limit && !slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(part, message) }) {
				t.Fatalf("%q is divided", message)
			}
		}
		if words != 0 {
			t.Fatalf("%d words are divided or lost", words)
		}
	})
}
