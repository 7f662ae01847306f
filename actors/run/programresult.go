package run

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/sandbox"
)

// mostEffects is how many calls the result of a failed program names.
const mostEffects = 100

// tookEffect names the calls of a program that have changed something, or may have.
func (r *programRunner) tookEffect(callID string) (calls []string) {
	for _, nested := range r.log.Call(callID).Nested {
		outcome := journal.OutcomeUnknown
		if nested.Finished != nil {
			outcome = nested.Finished.Outcome
		}
		if nested.Started == nil || outcome == journal.OutcomeError || r.turn.offer.ReadOnly(nested.Name) {
			continue
		}
		if len(calls) == mostEffects {
			return append(calls, "and others")
		}
		told := shortened(nested.Name + " " + nested.Arguments)
		if outcome == journal.OutcomeUnknown {
			told += " (outcome unknown)"
		}
		calls = append(calls, told)
	}
	return calls
}

// outcome is what the model reads of a program that has ended. One that failed may be
// written anew, so its result says what it has done already.
func (p *program) outcome(tookEffect []string) journal.ToolCallFinished {
	if p.done.err != nil {
		return failed(p.done.err)
	}
	result := p.done.result
	read := struct {
		Value       json.RawMessage `json:"value,omitempty"`
		Stdout      string          `json:"stdout,omitempty"`
		Stderr      string          `json:"stderr,omitempty"`
		Traceback   string          `json:"traceback,omitempty"`
		Limit       sandbox.Limit   `json:"limit,omitempty"`
		Died        string          `json:"died,omitempty"`
		Calls       int             `json:"calls,omitempty"`
		TookEffect  []string        `json:"took_effect,omitempty"`
		Unavailable []string        `json:"unavailable_bindings,omitempty"`
	}{result.Value, result.Stdout, result.Stderr, result.Traceback, result.Limit, result.Died, p.calls, nil, p.unavailable}
	finished := journal.ToolCallFinished{Outcome: journal.OutcomeOK}
	why := ""
	switch {
	case p.diverged != "":
		read.Traceback, read.Limit = "", ""
		read.Died = "the program diverged when it was replayed after a decision: " + p.diverged
		why = read.Died
	case result.Limit != "":
		why = fmt.Sprintf("the program exceeded its %s limit", result.Limit)
	case result.Died != "":
		why = result.Died
	case result.Traceback != "":
		why = "the program raised " + lastLine(result.Traceback)
	}
	if why != "" {
		finished.Outcome = journal.OutcomeError
		finished.Error = &journal.Error{Kind: failure.KindProgramError, Message: why}
		read.TookEffect = tookEffect
	}
	var written strings.Builder
	encoder := json.NewEncoder(&written)
	encoder.SetEscapeHTML(false) // a model reads it, and no page holds it
	if err := encoder.Encode(read); err != nil {
		return failed(failure.New(failure.KindInternal, "cannot encode the program's result", err))
	}
	finished.Result = strings.TrimSuffix(written.String(), "\n")
	return finished
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return shortened(text[strings.LastIndex(text, "\n")+1:])
}

// shortened bounds what a program chose.
func shortened(text string) string {
	const most = 300
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(truncate.Bytes(text, most), "") + "…"
}
