package a2aserver

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// artifactID identifies the artifact that holds the response.
	artifactID = "response"
	// contextLabel is the key in a Run's metadata that holds a context ID chosen by the client.
	contextLabel = runmeta.A2AContext
)

func checkHistoryLength(length *int) error {
	if length != nil && *length < 0 {
		return errorf(a2a.ErrInvalidParams, "historyLength must not be negative")
	}
	return nil
}

func infoOf(run *agentrun.Snapshot) a2a.TaskInfo {
	return a2a.TaskInfo{TaskID: a2a.TaskID(run.RunID), ContextID: cmp.Or(run.Started.Metadata[contextLabel], run.ConversationID())}
}

// taskOf describes a Run. If historyLength is not nil, the history has at most that many messages.
func taskOf(run *agentrun.Snapshot, historyLength *int) *a2a.Task {
	info := infoOf(run)
	task := &a2a.Task{ID: info.TaskID, ContextID: info.ContextID, Status: statusOf(run), Metadata: metadataOf(run)}
	history := run.Messages
	result := resultOf(run)
	if result != nil {
		task.Artifacts = []*a2a.Artifact{newArtifact(result)}
		if i := lastResponse(run); i >= 0 {
			history = slices.Concat(history[:i], history[i+1:]) // the artifact has it
		}
	}
	history = slices.DeleteFunc(slices.Clone(history), func(message agentrun.Message) bool { return message.Text == "" }) // beyond the limit
	if historyLength != nil {
		history = history[max(len(history)-*historyLength, 0):]
	}
	for _, entry := range history {
		message := newMessage(info, fmt.Sprint(entry.Seq), a2a.NewTextPart(entry.Text))
		if entry.FromUser {
			message.Role = a2a.MessageRoleUser
		}
		if id, ok := strings.CutPrefix(entry.Key, messageKey(run.Started.Spec, "")); ok {
			message.ID = id
		}
		if entry.Incomplete {
			message.Metadata = map[string]any{"psych/incomplete": true}
		}
		task.History = append(task.History, message)
	}
	return task
}

// metadataOf returns the metadata of a Run's task, or nil if it has none.
func metadataOf(run *agentrun.Snapshot) map[string]any {
	if len(run.WarningDetails) == 0 {
		return nil
	}
	codes := warning.Codes(run.WarningDetails)
	metadata := map[string]any{"psych/warning_codes": codes}
	if notices := warning.Notices(codes); notices != nil {
		metadata["psych/notices"] = notices
	}
	return metadata
}

// lastResponse returns the index of the model's last message, or -1.
func lastResponse(run *agentrun.Snapshot) int {
	for i, message := range slices.Backward(run.Messages) {
		if !message.FromUser {
			return i
		}
	}
	return -1
}

// resultOf returns the content of a task's artifact, or nil if it has none.
func resultOf(run *agentrun.Snapshot) *a2a.Part {
	end := run.Finished
	last := lastResponse(run)
	switch {
	case end == nil && last >= 0:
		return a2a.NewTextPart(run.Messages[last].Text)
	case end == nil:
		return nil
	case len(end.Output) > 0:
		return &a2a.Part{Content: a2a.Data{Value: json.RawMessage(end.Output)}, MediaType: jsonType}
	case end.Text != "":
		return a2a.NewTextPart(run.WholeText())
	default:
		return nil
	}
}

func newArtifact(part *a2a.Part) *a2a.Artifact {
	return &a2a.Artifact{ID: artifactID, Parts: a2a.ContentParts{part}}
}

// newMessage returns a message from the agent. suffix distinguishes it from the task's other messages.
func newMessage(task a2a.TaskInfo, suffix string, parts ...*a2a.Part) *a2a.Message {
	return &a2a.Message{
		ID:        string(task.TaskID) + "-" + suffix,
		TaskID:    task.TaskID,
		ContextID: task.ContextID,
		Role:      a2a.MessageRoleAgent,
		Parts:     parts,
	}
}

// stateOf returns the state of a task whose model has not refused it. kind is that of a finished Run's error.
func stateOf(standing journal.Standing, kind failure.Kind) a2a.TaskState {
	switch status := standing.Status; {
	case status == journal.StatusSuspended && standing.Reason == journal.ReasonAuthorization:
		return a2a.TaskStateAuthRequired
	case status == journal.StatusSuspended:
		return a2a.TaskStateInputRequired
	case status == journal.Status(journal.StateCompleted):
		return a2a.TaskStateCompleted
	case status == journal.Status(journal.StateAborted) && kind == failure.KindCancelled:
		return a2a.TaskStateCanceled
	case status.Ended():
		return a2a.TaskStateFailed
	case standing.WaitsFor == journal.DependencyConversation:
		return a2a.TaskStateSubmitted
	default:
		return a2a.TaskStateWorking
	}
}

func statusOf(run *agentrun.Snapshot) a2a.TaskStatus {
	var failed journal.Error
	if run.Finished != nil && run.Finished.Error != nil {
		failed = *run.Finished.Error
	}
	status := a2a.TaskStatus{State: stateOf(run.Standing, failed.Kind), Timestamp: new(run.ChangedAt)}
	var parts []*a2a.Part
	switch {
	case run.Standing.Status == journal.StatusSuspended:
		parts = describeWaits(run)
	case status.State == a2a.TaskStateSubmitted:
		parts = append(parts, a2a.NewTextPart("The task starts when the earlier tasks of its context have finished."))
	case failed.Message != "":
		parts = append(parts, &a2a.Part{Content: a2a.Text(failed.Message), Metadata: map[string]any{"kind": failed.Kind}})
	case status.State == a2a.TaskStateCompleted && run.Refusal != "":
		status.State = a2a.TaskStateRejected
		parts = append(parts, a2a.NewTextPart("The model refused the task: "+run.Refusal))
	case status.State == a2a.TaskStateCompleted:
		for _, notice := range warning.Notices(warning.Codes(run.WarningDetails)) {
			parts = append(parts, a2a.NewTextPart(notice))
		}
	}
	if len(parts) > 0 {
		status.Message = newMessage(infoOf(run), fmt.Sprint(run.Seq, "-status"), parts...)
	}
	return status
}

// waitData describes a wait to a program.
type waitData struct {
	agentrun.Wait

	Requests json.RawMessage `json:"requests,omitempty"`
}

// describeWaits returns a text part about the first wait, to which a plain reply applies, and a data part that lists
// all of them.
func describeWaits(run *agentrun.Snapshot) []*a2a.Part {
	waits := run.LinkedWaits()
	if len(waits) == 0 {
		return nil
	}
	for i := range waits {
		waits[i].UserMayApprove = false // see [Handler.checkDecisions]
	}
	text := waits[0].Describe()
	if waits[0].Kind == waitkind.Approval {
		text += "\n" + approvalHint
	}
	listed := make([]waitData, len(waits))
	for i, wait := range waits {
		listed[i].Wait = wait
		if wait.Input != nil {
			listed[i].Requests = wait.Input.Requests
		}
	}
	return []*a2a.Part{a2a.NewTextPart(text), {Content: a2a.Data{Value: map[string]any{"waits": listed}}, MediaType: jsonType}}
}
