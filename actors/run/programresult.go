package run

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/plainjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/sandbox"
)

// maxListedCalls limits the entries of a list in a program's result, such as the calls that took effect before the
// program failed.
const maxListedCalls = 100

// callsWithEffects lists the calls of a program that have changed something, or may have.
func (r *programRunner) callsWithEffects(callID string) (calls []string) {
	for _, nested := range r.log.Call(callID).Nested {
		if child := nested.Child.Finished; child != nil {
			calls = append(calls, child.Writes[:min(len(child.Writes), maxListedCalls-len(calls))]...)
		}
		outcome := journal.OutcomeUnknown
		if nested.Finished != nil {
			outcome = nested.Finished.Outcome
		}
		if nested.Started == nil || outcome == journal.OutcomeError || r.turn.currentOffer().ReadOnly(nested.Name) {
			continue
		}
		if len(calls) == maxListedCalls {
			return append(calls, "and others")
		}
		summary := shortened(nested.Name + " " + string(nested.Started.Arguments))
		if outcome == journal.OutcomeUnknown {
			summary += " (outcome unknown)"
		}
		calls = append(calls, summary)
	}
	return calls
}

// programReport is the result of run_code, as the model reads it.
type programReport struct {
	Value       json.RawMessage `json:"value,omitempty"`
	Stdout      string          `json:"stdout,omitempty"`
	Stderr      string          `json:"stderr,omitempty"`
	Traceback   string          `json:"traceback,omitempty"`
	Limit       sandbox.Limit   `json:"limit,omitempty"`
	Died        string          `json:"died,omitempty"`
	Files       []changedFile   `json:"files,omitempty"`
	Unsaved     []string        `json:"unsaved,omitempty"`
	Discarded   []string        `json:"discarded,omitempty"`
	Note        string          `json:"note,omitempty"`
	Calls       int             `json:"calls,omitempty"`
	TookEffect  []string        `json:"took_effect,omitempty"`
	Unavailable []string        `json:"unavailable_bindings,omitempty"`
}

// outcome returns the outcome of the run_code call for a program that has exited. files lists the changes that the
// program has saved, and hasFiles means that it had the directory /files. tookEffect lists its calls that may have
// changed something. The result includes that list if the program failed, because the model may rewrite the program and
// run it again.
func (p *program) outcome(tookEffect []string, files []changedFile, hasFiles bool) journal.ToolCallFinished {
	if p.done.err != nil {
		return failed(p.done.err)
	}
	result := p.done.result
	report := programReport{
		Value:       result.Value,
		Stdout:      result.Stdout,
		Stderr:      result.Stderr,
		Traceback:   result.Traceback,
		Limit:       result.Limit,
		Died:        result.Died,
		Files:       files,
		Unsaved:     p.unsaved(hasFiles),
		Discarded:   shortenedLines(result.Discarded),
		Calls:       p.calls,
		Unavailable: p.unavailable,
	}
	if len(report.Discarded) > 0 {
		report.Note = discardedNote(hasFiles)
	}
	finished := journal.ToolCallFinished{Outcome: journal.OutcomeOK}
	why := ""
	switch {
	case p.diverged != "":
		report.Traceback = ""
		report.Limit = ""
		report.Died = "the program diverged when it was replayed after a decision: " + p.diverged
		why = report.Died
	case result.Limit != "":
		why = fmt.Sprintf("the program exceeded its %s limit", result.Limit)
	case result.Died != "":
		why = result.Died
	case result.Traceback != "":
		why = "the program raised " + lastLine(result.Traceback)
	case len(report.Unsaved) > 0:
		why = "a change to a file was not saved: " + report.Unsaved[0]
	}
	if why != "" {
		finished.Outcome = journal.OutcomeError
		finished.Error = &journal.Error{Kind: failure.KindProgramError, Message: why}
		report.TookEffect = tookEffect
	}
	written, err := plainjson.Marshal(report)
	if err != nil {
		return failed(failure.New(failure.KindInternal, "cannot encode the program's result", err))
	}
	finished.Result = string(written)
	return finished
}

// unsaved returns messages that tell the model which of an exited program's file changes were not saved. hasFiles means
// that the program had the directory /files.
func (p *program) unsaved(hasFiles bool) []string {
	result := p.done.result
	if hasFiles && (result.Limit != "" || result.Died != "" || p.diverged != "") {
		return []string{"the program was stopped, so any change to /files that is not listed in files is lost"}
	}
	return shortenedLines(result.Unsaved)
}

// discardedNote returns the advice for a model whose program created files or pictures that were discarded when it
// exited. If hasFiles is true, the advice is to save them under /files.
func discardedNote(hasFiles bool) string {
	const lost = "What is listed in discarded no longer exists, and the user has not seen it. "
	if hasFiles {
		return lost + `To keep a file or picture, save it under /files, as in plt.savefig("/files/chart.png").`
	}
	return lost + "A program cannot keep files here, so print or return what you need, or pass it to a tool."
}

// shortenedLines returns the first maxListedCalls lines, each truncated by [shortened]. The lines come from a program,
// so their number and length are otherwise unlimited.
func shortenedLines(lines []string) (short []string) {
	for _, line := range lines[:min(len(lines), maxListedCalls)] {
		short = append(short, shortened(line))
	}
	return short
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return shortened(text[strings.LastIndex(text, "\n")+1:])
}

// shortened truncates text to about 300 bytes of valid UTF-8. It is used for text that a program controls, such as a
// tool name or an exception message, which could have any length.
func shortened(text string) string {
	const maxBytes = 300
	return strings.ToValidUTF8(truncate.MarkedBytes(text, maxBytes), "")
}
