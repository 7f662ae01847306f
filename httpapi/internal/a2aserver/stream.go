package a2aserver

import (
	"context"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/journal"
)

// stream yields the events of a task whose client already has its state at run. The last event is an error, or the
// only status update that is not "working".
func (h *Handler) stream(ctx context.Context, run *agentrun.Snapshot, yield func(a2a.Event, error) bool) {
	t := translator{task: infoOf(run), working: statusOf(run).State == a2a.TaskStateWorking}
	if result := resultOf(run); result != nil {
		t.response = result.Text()
	}
	for update, err := range h.Follow(ctx, run) {
		if err != nil {
			yield(nil, err)
			return
		}
		if update.Rested != nil {
			t.files = h.fileArtifacts(ctx, update.Rested, agentrun.MaxInline)
			h.show(ctx, update.Rested)
		}
		for _, event := range t.translate(update) {
			if !yield(event, nil) {
				return
			}
		}
	}
}

// translator converts a Run's updates to A2A events. Each model response replaces the artifact, and so does the
// retry of a response, which is how a client discards text that it has received.
type translator struct {
	task a2a.TaskInfo
	// working means that the client has seen the state "working".
	working bool
	// response is the last complete response that the client has received.
	response string
	// appending means that the artifact holds the start of an incomplete response instead.
	appending bool
	// files holds the artifacts of a finished Run's files.
	files  []*a2a.Artifact
	events []a2a.Event
}

// translate returns the events for an update. The result is valid until the next call.
func (t *translator) translate(update agentrun.Update) []a2a.Event {
	t.events = t.events[:0]
	switch {
	case update.Rested != nil:
		t.finish(update.Rested)
	case update.Type == live.TextDelta:
		t.emitArtifact(a2a.NewTextPart(update.Text), t.appending, false)
		t.appending = true
	case update.Type == live.TextReset && t.appending:
		t.emitArtifact(a2a.NewTextPart(""), false, false)
		t.response = ""
		t.appending = false
	case update.Type == journal.TypeModelCallFinished && t.appending:
		response, _ := update.Record.Entry.(journal.ModelCallFinished)
		t.response = response.Text
		t.appending = false
	case update.Type == journal.TypeRunContinued && !t.working:
		t.emitWorking(nil)
	default:
		if text := agentrun.DescribeEvent(update.Event); text != "" {
			t.emitWorking(a2a.NewMessageForTask(a2a.MessageRoleAgent, t.task, a2a.NewTextPart(text)))
		}
	}
	return t.events
}

// finish makes the client's artifact equal to that of GetTask, and emits the final status. The last chunk replaces the
// artifact with the whole result, even if the client has it already. Google's ADK takes that chunk alone for the response.
func (t *translator) finish(run *agentrun.Snapshot) {
	result := resultOf(run)
	last := run.Finished != nil
	switch {
	case result == nil && t.response == "" && !t.appending:
	case result == nil:
		t.emitArtifact(a2a.NewTextPart(""), false, last)
	case last || t.appending || result.Data() != nil || result.Text() != t.response:
		t.emitArtifact(result, false, last)
	}
	t.emitFiles()
	t.emitStatus(statusOf(run), metadataOf(run))
}

func (t *translator) emitArtifact(part *a2a.Part, appends, last bool) {
	t.events = append(t.events, &a2a.TaskArtifactUpdateEvent{
		TaskID:    t.task.TaskID,
		ContextID: t.task.ContextID,
		Artifact:  newArtifact(part),
		Append:    appends,
		LastChunk: last,
	})
}

func (t *translator) emitWorking(message *a2a.Message) {
	t.working = true
	t.emitStatus(a2a.TaskStatus{State: a2a.TaskStateWorking, Message: message, Timestamp: new(time.Now().UTC())}, nil)
}

func (t *translator) emitStatus(status a2a.TaskStatus, metadata map[string]any) {
	t.events = append(t.events, &a2a.TaskStatusUpdateEvent{TaskID: t.task.TaskID, ContextID: t.task.ContextID, Status: status, Metadata: metadata})
}
