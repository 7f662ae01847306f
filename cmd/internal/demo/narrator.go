package demo

import (
	"fmt"

	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/journal"
)

// narrator writes the demo's output: either text, or the Runs' records as JSON.
type narrator struct {
	options Options
	// err is the first error of a write.
	err error
}

func (n *narrator) record(record journal.Record) {
	if n.options.PrintJSON != nil && n.err == nil {
		n.err = n.options.PrintJSON(record)
	}
}

func (n *narrator) paragraph(text string) {
	if n.options.PrintJSON == nil && n.err == nil {
		_, n.err = fmt.Fprintln(n.options.Out, text)
	}
}

func (n *narrator) heading(format string, args ...any) {
	n.paragraph("\n" + terminal.ColorFor(n.options.Out).Head(fmt.Sprintf(format, args...)))
}

// line prints one event, after the name of its subject.
func (n *narrator) line(subject, format string, args ...any) {
	n.paragraph(fmt.Sprintf("  %-7s %s", subject, fmt.Sprintf(format, args...)))
}

// claim prints a statement that has been verified.
func (n *narrator) claim(text string) {
	n.paragraph("  " + terminal.ColorFor(n.options.Out).Good("ok") + "      " + text)
}
