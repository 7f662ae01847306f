package journal

import (
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// Verdict is the result of the checks that every tool call passes. docs/reference/rules.md lists them.
type Verdict string

// The verdicts. A call that starts with VerdictAsk was approved.
const (
	VerdictAllow Verdict = "allow"
	VerdictAsk   Verdict = "ask"
	VerdictDeny  Verdict = "deny"
)

// Label marks a conversation that contains the result of a labelled tool, such as untrusted or private data.
type Label struct {
	Name string `json:"name"`
	// RunID, CallID and Tool identify the first call that brought the label. Tool is its public name.
	RunID  string `json:"run_id"`
	CallID string `json:"call_id"`
	Tool   string `json:"tool"`
	// File is set if the label came back with a file, such as "/memory/notes.md". The call may then belong to another
	// conversation.
	File string `json:"file,omitempty"`
}

// Brings returns the labels that the call's result brings into the conversation of the given Run.
func (t ToolCallStarted) Brings(runID string) (labels []Label) {
	for _, name := range t.Labels {
		labels = append(labels, Label{Name: name, RunID: runID, CallID: t.CallID, Tool: t.Name})
	}
	for _, file := range t.SentFiles {
		labels = AddLabels(labels, file.Brings()...)
	}
	return labels
}

// AgentClient identifies a gateway client that calls a whole agent. The client and the agent's Runs share labels.
type AgentClient struct {
	// Spec is the name of the Spec that the client called.
	Spec string `json:"spec"`
	// Session is a digest of the client's session; absent without a session.
	Session string `json:"session,omitempty"`
}

// LabelsFor returns the labels of everything that a call's author could have read: the conversation, and for a
// program's call also its files and the results that it has received. parentCallID is "" for a model's call.
func (s *State) LabelsFor(parentCallID string) []Label {
	labels := s.Labels
	if program := s.modelCall(parentCallID); parentCallID != "" && program != nil {
		if program.Started != nil {
			labels = AddLabels(labels, program.Started.Brings(s.RunID)...)
		}
		labels = s.addLabels(AddLabels(labels, program.FileLabels()...), program.Nested)
	}
	return labels
}

// addLabels adds the labels of the finished calls, of their programs' calls and of their sub-agents. It does not modify the
// elements of labels.
func (s *State) addLabels(labels []Label, calls []Call) []Label {
	for _, call := range calls {
		if call.Started == nil || call.Finished == nil {
			continue
		}
		labels = AddLabels(AddLabels(labels, call.Started.Brings(s.RunID)...), call.Finished.Labels...)
		if child := call.Child.Finished; child != nil {
			labels = AddLabels(labels, child.Labels...)
		}
		labels = s.addLabels(labels, call.Nested)
	}
	return labels
}

// AddLabels returns labels followed by those of more that have a new name. It does not modify labels.
func AddLabels(labels []Label, more ...Label) []Label {
	for _, label := range more {
		if !slices.ContainsFunc(labels, func(known Label) bool { return known.Name == label.Name }) {
			labels = append(slices.Clip(labels), label)
		}
	}
	return labels
}

// maxEditNote limits the edited arguments that the model is shown for one call, in bytes.
const maxEditNote = 4 << 10

// noteEdits tells the model, at the end of a call's result, which arguments an approver has replaced.
func (s *State) noteEdits(result *model.Message, call Call) {
	if call.Edit != nil {
		appendNote(result, fmt.Sprintf("\n\n[%s approved %s %s %s]", call.Edit.WhoForModel(), call.Finished.Name, excerpt.EditPhrase, s.describeEdit(call)))
	}
	for _, nested := range call.Nested {
		s.noteEdits(result, nested)
	}
}

// describeEdit returns a call's edited arguments. The start of long ones may not include the edit, so for those it returns
// what has changed.
func (s *State) describeEdit(call Call) string {
	edited := call.Edit.Arguments
	if len(edited) <= maxEditNote || s.Started.Guard < behaviour.KeepsPartialWork {
		return truncate.MarkedBytes(string(edited), maxEditNote)
	}
	requested := []byte(call.Arguments)
	if call.Name == narrow.CallTool {
		requested = rawjson.Member(requested, "arguments")
	}
	return "they are the same as yours, except for these changes:\n" + excerpt.Changes(requested, edited, maxEditNote)
}
