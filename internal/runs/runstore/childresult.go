package runstore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// outcome returns the entries that the parent records when its child has finished: a summary of the child, and the
// outcome of the call. If the child failed or gave an empty answer, the outcome is an error whose text explains why. If
// that outcome were "ok", a model-written program that called the agent would take the explanation for the agent's
// answer.
func (d Delegation) outcome(child *journal.State, work childWork) []journal.Entry {
	end := child.Finished
	summary := journal.ChildFinished{
		CallID:  d.Call.CallID,
		Child:   d.ID(),
		State:   end.State,
		Labels:  child.Labels,
		Unknown: child.Unknown,
		Writes:  work.writes,
		Stopped: work.wasStopped,
		Calls:   writelist.Fit(work.calls, writelist.MaxBytes),

		WarningDetails: child.WarningDetails,
		UnknownCalls:   child.UnknownCalls,
	}
	summary.Usage, summary.Cost = child.TreeUsage()
	if answer := cmp.Or(visible.UnescapeString(string(end.Output)), end.Text); end.State == journal.StateCompleted && strings.TrimSpace(answer) != "" {
		result := d.resultOf(answer, end.Output != "", work)
		finished := d.finished(journal.OutcomeOK, result+cmp.Or(d.noteOnStop(work), d.noteOnLostWork(child, work)), nil)
		if end.Output != "" {
			finished.Structured = []byte(end.Output)
		}
		return []journal.Entry{summary, finished}
	}
	message := d.explain(child, work)
	cause := &journal.Error{Kind: failure.KindMcpToolError, Message: truncate.MarkedBytes(message, maxErrorBytes)}
	if end.Error != nil && end.Error.Kind == failure.KindApprovalDenied {
		// The child needed an approval, and has no store in which to wait for it. This kind makes the parent fail too.
		cause.Kind = failure.KindApprovalDenied
	}
	finished := d.finished(journal.OutcomeError, message, cause)
	if end.Error != nil && (end.Error.Kind == failure.KindDeadlineExceeded || end.Error.Kind == failure.KindBudgetExceeded) {
		// The parent may still complete, and its answer need not mention what is missing.
		finished = journal.WithWarnings(finished, warning.AgentCutShort.New(finished.Name,
			"the agent %s did not finish its task: %s", finished.Name, end.Error.Message))
	}
	return []journal.Entry{summary, finished}
}

// noteOnStop returns the text that follows the answer of a child whose writes were stopped by a new message, or "". The answer
// may claim more or less than was done, so the note lists the writes. A program gets no note, because it uses the answer as a value.
func (d Delegation) noteOnStop(work childWork) string {
	const stopped = "\n[The user has sent a new message, so the agent's later writes were not sent. "
	switch {
	case !work.wasStopped || d.Call.ParentCallID != "":
		return ""
	case len(work.writes) == 0:
		return stopped + "None of its writes took effect.]"
	}
	note := stopped + "These of its calls took effect or may have:\n- " + strings.Join(work.writes, "\n- ") + "]"
	if MayOmitWrites(work.writes) {
		note += "\n" + d.writesHint()
	}
	return note
}

// StoppedByMessage reports whether a new message has kept a call from being sent, or a write of the sub-agent that it started.
func StoppedByMessage(call journal.Call) bool {
	if child := call.Child.Finished; child != nil {
		return child.Stopped
	}
	return call.Finished != nil && call.Finished.Rule == stale.ByMessage
}

// MaxRemarkBytes is the size of a remark such as "Let me look that up". A parent's model pays for all that it reads, so it
// does not get a child's remarks.
const MaxRemarkBytes = 300

// resultOf returns what the caller of a child gets for its answer. A program uses that as a value, so it gets only the final
// response. A model also gets what the user told the child, and what the child wrote beside its calls, if that includes a
// report to which the answer may only refer. That text would bypass the schema of a structured answer, so it is omitted there.
func (d Delegation) resultOf(answer string, isStructured bool, work childWork) string {
	isForProgram := d.Call.ParentCallID != ""
	switch {
	case isForProgram && !isStructured:
		return work.finalText(answer)
	case isForProgram:
		return answer
	}
	isReport := func(text string) bool { return len(text) > len(answer)+MaxRemarkBytes }
	if isStructured || !slices.ContainsFunc(work.besideCalls, isReport) {
		return answer + work.userLines
	}
	return answer + work.userLines + "\n\n[Before this answer, the agent wrote the following beside its calls, without knowing their results:]\n" +
		strings.Join(work.besideCalls, "\n\n")
}

// noteOnLostWork returns the text that follows the answer of a child that has completed although a write's outcome is unknown,
// as after a crash, or although one of its own sub-agents has stopped after writing. The answer need not say what was
// written, so the note says where to read that. A program gets no note, because it uses the answer as a value.
func (d Delegation) noteOnLostWork(child *journal.State, work childWork) string {
	isAffected := len(child.UnknownCalls) > 0 || work.hasStoppedWriter
	if !isAffected || d.Call.ParentCallID != "" {
		return ""
	}
	return "\n[A part of the agent's work was interrupted.]\n" + d.writesHint()
}

// writesHint returns the line that tells the parent's model where to read all of the child's writes.
func (d Delegation) writesHint() string {
	hasPrograms := gjson.GetBytes(d.Parent.Definition, "code_execution").IsObject()
	return writelist.Hint(cmp.Or(d.Call.ParentCallID, d.Call.CallID), hasPrograms)
}

// explain returns the tool result that the parent's model reads when a child gave no answer. It states the reason, the
// child's calls that may have changed something, and the child's last text.
func (d Delegation) explain(child *journal.State, work childWork) string {
	end := child.Finished
	message := "the agent " + d.Call.Started.Name
	cause := cmp.Or(end.Error, &journal.Error{Kind: failure.KindInternal})
	switch {
	case end.State != journal.StateCompleted:
		why := cmp.Or(end.ModelMessage, cause.Message) // releases up to 0.7.0 stored no wording for a model
		message += fmt.Sprintf(" did not finish its task (%s, %s): %s", end.State, cause.Kind, why)
	case child.Refusal != "":
		message += " gave no answer, because its model declined: " + truncate.MarkedBytes(child.Refusal, maxWriteBytes)
	default:
		message += " finished, but gave no answer."
	}
	if len(work.writes) > 0 {
		message += "\nThese of its calls took effect or may have, so do not delegate them again without checking:\n- " + strings.Join(work.writes, "\n- ")
		if MayOmitWrites(work.writes) {
			message += "\n" + d.writesHint()
		}
	} else if cause.Kind != failure.KindOutcomeUnknown { // that error names the calls whose records were lost
		message += "\nIt made no call that could have changed anything."
	}
	message += work.userLines
	switch {
	case end.Text != "" && cause.Kind == failure.KindBudgetExceeded && child.WrapUp == "":
		message += "\nIts final response, which crossed that limit:\n" + end.Text
	case end.Text != "" && end.State != journal.StateCompleted:
		message += "\nIts report of what was done and what is missing:\n" + end.Text
	case work.lastText != "":
		message += "\nIts last text, which may be incomplete:\n" + work.lastText
	}
	if end.IncompleteText != "" {
		message += "\nThe response that it was writing, which was cut off:\n" + end.IncompleteText
	}
	return message
}

func (d Delegation) finished(outcome journal.Outcome, result string, cause *journal.Error) journal.ToolCallFinished {
	return journal.ToolCallFinished{
		CallID:       d.Call.CallID,
		ParentCallID: d.Call.ParentCallID,
		Name:         d.Call.Started.Name,
		Outcome:      outcome,
		Result:       result,
		Error:        cause,
	}
}

// These limit what a [childWork] keeps: the number of calls that it lists, and the bytes of each call's arguments.
const maxWrites, maxWriteBytes = 100, 300

// maxErrorBytes limits the copy of a failed child's result in the call's error. The result itself is whole, and the model
// reads it like any other large result.
const maxErrorBytes = 48 << 10

// childWork collects what a child did while its records are read. If the child ends without an answer, the parent's
// model gets this information, so that it does not repeat a write such as a refund.
type childWork struct {
	// writes has a line of text, with name, arguments and outcome, for each call of the child and its descendants that
	// may have changed something.
	writes []string
	// calls holds the same calls in structured form. The parent's model is reminded of them once the child's answer has
	// left its history, as after compaction.
	calls []model.Write
	// lastText is the text of the child's latest model response that had any.
	lastText string
	// lastResponse is the exact text of the latest response, and besideCalls has the texts of the responses with calls.
	lastResponse string
	besideCalls  []string
	// userLines has a line for each answer that the user gave the child or its descendants, and for each reason for a denial.
	userLines string
	// subjects holds the question or the tool's name of each wait, by call ID.
	subjects map[string]string
	// hasStoppedWriter means that a sub-agent of the child made such calls and did not complete.
	hasStoppedWriter bool
	// wasStopped is for [journal.ChildFinished.Stopped].
	wasStopped bool
}

func (w *childWork) observe(entry journal.Entry, state *journal.State) {
	switch entry := entry.(type) {
	case journal.ModelCallFinished:
		w.lastText = cmp.Or(strings.TrimSpace(entry.Text), w.lastText)
		w.lastResponse = entry.Text
		if text := strings.TrimSpace(entry.Text); len(entry.ToolCalls) > 0 && text != "" {
			w.besideCalls = append(w.besideCalls, text)
		}
	case journal.Suspended:
		w.noteWait(entry)
	case journal.Resumed:
		w.addDecision(entry)
	case journal.ChildFinished:
		w.add(entry.Writes...)
		if entry.State != journal.StateCompleted && len(entry.Writes) > 0 {
			w.hasStoppedWriter = true
		}
	case journal.ToolCallFinished:
		w.addCall(state.Call(entry.CallID))
		w.wasStopped = w.wasStopped || StoppedByMessage(*state.Call(entry.CallID))
		started := state.Call(entry.CallID).Started
		switch {
		case started == nil, started.Class == "", entry.Outcome == journal.OutcomeRefused, entry.Unsent:
		case started.Child != "" && entry.Outcome == journal.OutcomeUnknown:
			w.add("any call of the agent " + started.Name + " (outcome unknown)")
		case started.Class == string(narrow.ReadOnly):
		default:
			// A call that failed may have taken effect in part, so it is listed too.
			w.add(fmt.Sprintf("%s %s (outcome %s)", started.Name, truncate.MarkedBytes(string(started.Arguments), maxWriteBytes), entry.Outcome))
		}
	}
}

// finalText returns a completed child's final response. That is its text, unless 0.17.0 has put an earlier response before it.
// If that response is empty, the text is the report that preceded it.
func (w *childWork) finalText(text string) string {
	if strings.TrimSpace(w.lastResponse) == "" {
		return text
	}
	return w.lastResponse
}

// noteWait remembers what a wait is about, for [childWork.addDecision].
func (w *childWork) noteWait(wait journal.Suspended) {
	if w.subjects == nil {
		w.subjects = map[string]string{}
	}
	w.subjects[wait.CallID] = wait.Name
	if wait.Input != nil {
		w.subjects[wait.CallID] = gjson.GetBytes(wait.Input.Requests, toolkind.Forms[toolkind.AskUser].Key+".params.message").Str
	}
}

// addDecision adds a line to w.userLines if a decision has words of the user.
func (w *childWork) addDecision(decision journal.Resumed) {
	subject := w.subjects[decision.CallID]
	isDenial := decision.Reason == journal.ReasonApproval && !decision.Approved
	switch {
	case isAnswer(decision):
		w.userLines += fmt.Sprintf("\n[The agent asked the user %q. The answer was %q.]", subject, answerOf(decision).Str)
	case isDenial && decision.Why != "":
		w.userLines += fmt.Sprintf("\n[The agent's call of %s was denied: %q]", subject, decision.Why)
	}
}

// addCall adds a finished call to w.calls if it may have changed something. If the call went to a sub-agent, addCall
// adds that agent's calls which may have changed something.
func (w *childWork) addCall(call *journal.Call) {
	if write, ok := call.Write(); ok {
		w.calls = append(w.calls, write)
	}
	if child := call.Child.Finished; child != nil {
		w.calls = append(w.calls, child.Calls...)
	}
	if len(w.calls) > maxWrites {
		w.calls = writelist.Fit(w.calls, writelist.MaxBytes)
	}
}

func (w *childWork) add(writes ...string) {
	w.writes = append(w.writes, writes...)
	if len(w.writes) > maxWrites {
		w.writes = append(w.writes[:maxWrites], "and others")
	}
}
