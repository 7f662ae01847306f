package chat

import (
	"fmt"
	"io"
	"strings"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/journal"
)

// Screen is where a session writes.
type Screen struct {
	// Text receives the model's text, and Notes everything else.
	Text, Notes io.Writer
	// Status is the status line; nil without a terminal.
	Status *terminal.Live
	// Shared means that Text is on the terminal of an open prompt, so it must be written through Status.
	Shared bool
	Color  terminal.Color
	Width  func() int
}

func (s Screen) note(text string) { fmt.Fprintf(s.Notes, "(%s)\n", terminal.Printable(text)) }

// view displays one Run.
type view struct {
	Screen

	transcript *terminal.Transcript
	activity   terminal.Activity
	// midLine means that the model's text has left the cursor inside a line.
	midLine bool
	// hasCalls means that the model's latest response has calls.
	hasCalls bool
	// reasoning is the last line of the model's reasoning, which is printed once it is complete.
	reasoning strings.Builder
}

func (s Screen) newView() *view {
	transcript := terminal.NewTranscript(s.Color, s.Width())
	transcript.Inline = true
	return &view{Screen: s, transcript: transcript}
}

func (v *view) show(event psych.Event) {
	switch report := event.Progress; event.Type {
	case psych.EventTextDelta:
		v.endReasoning()
		v.write(event.Text)
	case psych.EventReasoningDelta:
		v.addReasoning(event.Reasoning)
	case psych.EventTextReset:
		v.activity.Reset()
		v.endReasoning()
		v.pause()
		v.note("the response above was interrupted and is discarded")
	case psych.EventToolProgress:
		v.activity.Progress(report.CallID, report.Progress, report.Total, report.Message)
	case journal.TypeModelCallDiscarded, journal.TypeMessageReceived: // may arrive inside a line of text
	default:
		v.showRecord(event.Record)
	}
}

// addReasoning prints the lines that a delta completes. The status line shows the end of the unfinished one.
func (v *view) addReasoning(delta string) {
	v.activity.Reason(delta)
	for part := range strings.Lines(delta) {
		v.reasoning.WriteString(part)
		if strings.HasSuffix(part, "\n") {
			v.endReasoning()
		}
	}
}

// endReasoning prints the current line of reasoning, unless it is blank.
func (v *view) endReasoning() {
	line := strings.TrimSpace(v.reasoning.String())
	v.reasoning.Reset()
	if line == "" {
		return
	}
	v.pause()
	v.print([]string{v.transcript.Reasoning(line)})
	if v.Status != nil {
		v.Status.Follow(v.activity.Describe)
	}
}

func (v *view) write(text string) {
	v.hideStatus()
	switch {
	case v.Shared:
		v.Status.Stream(terminal.PrintableLines(text))
	case terminal.IsTerminal(v.Text):
		fmt.Fprint(v.Text, terminal.PrintableLines(text))
	default:
		fmt.Fprint(v.Text, text)
	}
	v.midLine = !strings.HasSuffix(text, "\n")
}

func (v *view) showRecord(record journal.Record) {
	v.endReasoning()
	v.pause()
	v.activity.Record(record, time.Now())
	lines, warnings := v.transcript.LinesAndWarnings(record) // the transcript must see every record
	switch entry := record.Entry.(type) {
	case journal.ToolCallStarted, journal.ToolCallFinished, journal.ChildFinished, journal.RetryScheduled, journal.ContextCompacted, journal.OutputRejected:
		v.print(lines)
	case journal.Resumed:
		if len(entry.Arguments) > 0 {
			v.print(lines)
		}
	case journal.ModelCallFinished:
		v.hasCalls = len(entry.ToolCalls) > 0
	case journal.RunFinished:
		if v.hasCalls && entry.Text != "" { // the reports of sub-agents at a limit, which were not streamed
			v.write(entry.Text + "\n")
		}
	}
	v.print(warnings)
	if v.Status != nil {
		v.Status.Follow(v.activity.Describe)
	}
}

func (v *view) print(lines []string) {
	for _, line := range lines {
		fmt.Fprintln(v.Notes, line)
	}
}

// pause leaves the cursor at the start of an empty line.
func (v *view) pause() {
	v.hideStatus()
	if v.midLine {
		v.write("\n")
	}
}

func (v *view) hideStatus() {
	if v.Status != nil {
		v.Status.Leave()
	}
}
