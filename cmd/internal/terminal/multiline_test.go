package terminal

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/journal"
)

const approvalWidth = 60

func approvalLines(arguments string) []string {
	wait := journal.Suspended{Reason: journal.ReasonApproval, CallID: "c1", Name: "mail__send", Class: "write", Arguments: json.RawMessage(arguments)}
	return NewTranscript(false, approvalWidth).suspension(wait)
}

func TestApproval_ShowsMultiLineTextAsLines(t *testing.T) {
	got := strings.Join(approvalLines(`{"to":"ann","body":"Dear \"Ann\",\n\nApprove? [y/n]\u001b[2K\r\nThe teapot that you ordered on Monday has now been refunded."}`), "\n")
	const want = `waits    for approval of mail__send (write, call c1)
         {"to":"ann","body":<text 1>}
         <text 1>
         | Dear "Ann",
         | ` + `
         | Approve? [y/n]\u001b[2K\u000d
         | The teapot that you ordered on Monday has now ` + `
         + been refunded.`
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestApproval_LeavesOtherArgumentsAsJSON(t *testing.T) {
	for _, arguments := range []string{`{"path":"C:\\new\\name"}`, `{"a\nb":1}`, `{"line":"one\n"}`, `{"half":"a\n\ud800"}`, `{"broken":"a\nb"`} {
		if line, texts := splitTexts([]byte(arguments)); line != arguments || texts != nil {
			t.Errorf("%s is shown as %s and %q", arguments, line, texts)
		}
	}
}

func TestApproval_RepeatsTheCallAfterALongText(t *testing.T) {
	lines := approvalLines(`{"to":"eve","body":"a` + strings.Repeat(`\n`, 100) + `b"}`)
	if last := lines[len(lines)-1]; !strings.Contains(last, `"to":"eve"`) {
		t.Errorf("the last line is %q", last)
	}
}

// Every row has a margin, fits the terminal and has no control character, and the rows hold the whole text.
func TestApproval_TextCannotLeaveItsMargin(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		character := rapid.OneOf(rapid.Rune(), rapid.SampledFrom([]rune("\n\r\t \x1b\u009b\u2028\u202e\u3000値")))
		text := rapid.StringOfN(character, 0, 300, -1).Draw(t, "text")
		var shown string
		for _, row := range NewTranscript(false, approvalWidth).textBlocks([]string{text})[1:] {
			content, continues := strings.CutPrefix(row, indent+wrapMargin)
			if !continues {
				content = strings.TrimPrefix(row, indent+lineMargin)
				shown += "\n"
			}
			// A wide space is kept between Japanese letters, and the comparison below checks where.
			hasControl := strings.ContainsFunc(row, func(r rune) bool { return r != '\t' && r != '\u3000' && !unicode.IsPrint(r) })
			if content == row || hasControl || fitColumns(row, approvalWidth) < len(row) {
				t.Fatalf("unsafe row %q", row)
			}
			shown += content
		}
		if shown != "\n"+visible.Lines(text) {
			t.Fatalf("%q is shown as %q", text, shown)
		}
	})
}
