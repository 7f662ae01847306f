package chat

import (
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
)

func TestView_PrintsReasoningApartFromAnswer(t *testing.T) {
	var text, notes strings.Builder
	v := Screen{Text: &text, Notes: &notes, Width: func() int { return 80 }}.newView()
	for _, delta := range []string{"It is", " late.\n\nToo \x1b[2J", "late."} {
		v.show(psych.Event{Type: psych.EventReasoningDelta, Reasoning: delta})
	}
	v.show(psych.Event{Type: psych.EventTextDelta, Text: "No."})
	lines := strings.Split(notes.String(), "\n")
	if text.String() != "No." || len(lines) != 3 || lines[0] != "  | It is late." || !strings.HasSuffix(lines[1], "late.") {
		t.Errorf("got the text %q and the notes %q", &text, &notes)
	}
	if strings.Contains(notes.String(), "\x1b") {
		t.Errorf("the reasoning can control the terminal: %q", &notes)
	}
}
