package httpapi

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/journal"
)

func TestDeltaEncoder_EncodesAsWriteEventDoes(t *testing.T) {
	texts := rapid.OneOf(
		rapid.StringN(1, -1, -1),
		rapid.StringMatching(`[\x00-\x7f]{1,3}`),
		rapid.SampledFrom([]string{" word", "<", ">", "&", `"`, `\`, "\x7f", "\xff", "\u202e", strings.Repeat("x", maxReusedDelta)}),
	)
	rapid.Check(t, func(t *rapid.T) {
		var encoder deltaEncoder
		for range 20 {
			delta := liveEvent{
				Type:  rapid.SampledFrom([]journal.Type{live.TextDelta, live.ReasoningDelta}).Draw(t, "type"),
				RunID: "run_1",
				Turn:  rapid.IntRange(1, 2).Draw(t, "turn"),
				Text:  texts.Draw(t, "text"),
			}
			var want strings.Builder
			writeEvent(&want, "", delta.Type, delta)
			if got := string(encoder.encode(delta)); got != want.String() {
				t.Fatalf("got %q, want %q", got, want.String())
			}
			if cap(encoder.head) > maxReusedDelta {
				t.Fatalf("the encoder keeps %d bytes", cap(encoder.head))
			}
		}
	})
}
