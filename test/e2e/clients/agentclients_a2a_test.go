package clients_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aclient"
	"github.com/a2aproject/a2a-go/v2/a2aclient/agentcard"
	"github.com/a2aproject/a2a-go/v2/a2aevent"

	"github.com/psych-systems/psych-go/journal"
)

// a2aClient is the Go SDK's client of one Spec on one node.
type a2aClient struct {
	*a2aclient.Client

	t *testing.T
}

func (f *protocolFixture) a2a(node int, token, spec string) a2aClient {
	card, err := agentcard.NewResolver(httpClient(f.t, token)).Resolve(f.t.Context(), f.nodes[node].url+"/a2a/"+spec)
	check(f.t, err)
	client, err := a2aclient.NewFromCard(f.t.Context(), card, a2aclient.WithJSONRPCTransport(httpClient(f.t, token)))
	check(f.t, err)
	return a2aClient{client, f.t}
}

func message(to a2a.TaskInfo, parts ...*a2a.Part) *a2a.SendMessageRequest {
	return &a2a.SendMessageRequest{Message: a2a.NewMessageForTask(a2a.MessageRoleUser, to, parts...)}
}

func say(text string) *a2a.SendMessageRequest { return message(a2a.TaskInfo{}, a2a.NewTextPart(text)) }

func protocolReply(task *a2a.Task, text string) *a2a.SendMessageRequest {
	return message(task.TaskInfo(), a2a.NewTextPart(text))
}

func inContext(id, text string) *a2a.SendMessageRequest {
	return message(a2a.TaskInfo{ContextID: id}, a2a.NewTextPart(text))
}

// send sends a message and checks the state of the resulting task.
func (c a2aClient) send(request *a2a.SendMessageRequest, want a2a.TaskState) *a2a.Task {
	c.t.Helper()
	result, err := c.SendMessage(c.t.Context(), request)
	check(c.t, err)
	task := result.(*a2a.Task)
	if task.Status.State != want {
		c.t.Fatalf("got state %s (%s), want %s", task.Status.State, statusText(task), want)
	}
	return task
}

// stream applies a stream's events to a task as the SDK does, and calls onText once, after the first text. It checks
// that only the last event is terminal, and returns the texts of the "working" updates too.
func (c a2aClient) stream(events iter.Seq2[a2a.Event, error], onText func(*a2a.Task)) (task *a2a.Task, notes []string, err error) {
	c.t.Helper()
	ended := false
	for event, err := range events {
		if ended {
			c.t.Errorf("%+v, %v follows the terminal event", event, err)
		}
		if err != nil {
			return task, notes, err
		}
		if first, ok := event.(*a2a.Task); ok != (task == nil) {
			c.t.Fatalf("the task must be the first event, and only that: %+v", event)
		} else if ok {
			task = first
			continue
		}
		task, err = a2aevent.ApplyUpdate(task, event)
		check(c.t, err)
		if update, ok := event.(*a2a.TaskStatusUpdateEvent); ok {
			if ended = update.Status.State != a2a.TaskStateWorking; !ended && update.Status.Message != nil {
				notes = append(notes, statusText(task))
			}
		} else if onText != nil {
			onText(task)
			onText = nil
		}
	}
	if !ended {
		c.t.Errorf("the stream ended without a terminal event: %+v", task.Status)
	}
	return task, notes, nil
}

func artifactText(task *a2a.Task) string {
	var text strings.Builder
	for _, artifact := range task.Artifacts {
		for _, part := range artifact.Parts {
			text.WriteString(part.Text())
		}
	}
	return text.String()
}

func statusText(task *a2a.Task) string {
	if task.Status.Message == nil {
		return ""
	}
	return task.Status.Message.Parts[0].Text()
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got error %v, want %v", err, want)
	}
}

func TestA2A_StreamsToolCallAndContinuesOnAnotherNode(t *testing.T) {
	f := newProtocolFixture(t)
	first, second := f.a2a(0, "ann", "support"), f.a2a(1, "ann", "support")
	request := say("read")
	task, notes, err := first.stream(first.SendStreamingMessage(t.Context(), request), nil)
	check(t, err)
	equal(t, "state", task.Status.State, a2a.TaskStateCompleted)
	equal(t, "streamed artifact", artifactText(task), "Result: read done")
	equal(t, "notes", fmt.Sprint(notes), "[Calling crm__read]")

	stored, err := second.GetTask(t.Context(), &a2a.GetTaskRequest{ID: task.ID})
	check(t, err)
	equal(t, "stored artifact", artifactText(stored), "Result: read done")
	equal(t, "history length", len(stored.History), 2)
	equal(t, "message ID", stored.History[0].ID, request.Message.ID)

	next := second.send(inContext(task.ContextID, "again"), a2a.TaskStateCompleted)
	equal(t, "follow-up", artifactText(next), "read | again")
	equal(t, "context", next.ContextID, task.ContextID)
	_, err = second.SendMessage(t.Context(), protocolReply(task, "more"))
	wantError(t, err, a2a.ErrUnsupportedOperation)
}

func TestA2A_ContextIsPrivateToCallerAndSpec(t *testing.T) {
	f := newProtocolFixture(t)
	ann := f.a2a(0, "ann", "support")
	generated := ann.send(say("secret"), a2a.TaskStateCompleted).ContextID
	equal(t, "chosen context", ann.send(inContext("mine", "secret"), a2a.TaskStateCompleted).ContextID, "mine")
	for _, id := range []string{generated, "mine"} {
		for _, client := range []a2aClient{f.a2a(0, "boss", "support"), f.a2a(0, "globex", "support"), f.a2a(0, "ann", "other")} {
			equal(t, "history of another caller or Spec", artifactText(client.send(inContext(id, "hi"), a2a.TaskStateCompleted)), "hi")
		}
		equal(t, "own history", artifactText(ann.send(inContext(id, "hi"), a2a.TaskStateCompleted)), "secret | hi")
	}
}

func TestA2A_RepeatedMessageStartsNoSecondRun(t *testing.T) {
	f := newProtocolFixture(t)
	first, second := f.a2a(0, "ann", "support"), f.a2a(1, "ann", "support")
	for _, request := range []*a2a.SendMessageRequest{say("read"), inContext("mine", "read"), inContext("mine", "read")} {
		task := first.send(request, a2a.TaskStateCompleted)
		equal(t, "repeated task", second.send(request, a2a.TaskStateCompleted).ID, task.ID)
		request.Message.Parts = a2a.ContentParts{a2a.NewTextPart("changed")}
		_, err := second.SendMessage(t.Context(), request)
		wantError(t, err, a2a.ErrInvalidParams)
	}
	equal(t, "runs", len(f.runs()), 3)
}

func TestA2A_ApprovalNeedsRoleAndAppliesOnce(t *testing.T) {
	f := newProtocolFixture(t)
	ann, boss := f.a2a(0, "ann", "support"), f.a2a(1, "boss", "support")
	task, _, err := ann.stream(ann.SendStreamingMessage(t.Context(), say("write twice")), nil)
	check(t, err)
	equal(t, "state", task.Status.State, a2a.TaskStateInputRequired)
	contains(t, statusText(task), "crm__write", `{"q":"x"}`, `"approve"`)

	_, err = ann.SendMessage(t.Context(), protocolReply(task, "approve"))
	wantError(t, err, a2a.ErrUnauthorized)
	_, err = boss.SendMessage(t.Context(), protocolReply(task, "do not approve"))
	wantError(t, err, a2a.ErrInvalidParams)
	equal(t, "writes before the approval", f.ledger.Writes.Load(), 0)

	approval := protocolReply(task, "Approve")
	boss.send(approval, a2a.TaskStateInputRequired)
	boss.send(approval, a2a.TaskStateInputRequired) // must not approve the second call
	equal(t, "writes after one approval", f.ledger.Writes.Load(), 1)

	task, err = ann.GetTask(t.Context(), &a2a.GetTaskRequest{ID: task.ID}) // Ann may deny only a call that she has seen
	check(t, err)
	denial := message(task.TaskInfo(), a2a.NewDataPart(map[string]any{"approved": false, "why": "once is enough"}))
	contains(t, artifactText(ann.send(denial, a2a.TaskStateCompleted)), "write done", "once is enough")
	ann.send(denial, a2a.TaskStateCompleted)
	equal(t, "writes", f.ledger.Writes.Load(), 1)
}

func TestA2A_DecidesSeveralCallsByID(t *testing.T) {
	f := newProtocolFixture(t)
	client := f.a2a(0, "approver", "support")
	task := client.send(say("write and drop"), a2a.TaskStateInputRequired)
	waits := task.Status.Message.Parts[1].Data().(map[string]any)["waits"].([]any)
	_, err := client.SendMessage(t.Context(), message(task.TaskInfo(), a2a.NewDataPart(map[string]any{"approved": true})))
	wantError(t, err, a2a.ErrInvalidParams)
	var parts []*a2a.Part
	for _, wait := range waits {
		wait := wait.(map[string]any)
		parts = append(parts, a2a.NewDataPart(map[string]any{"call_id": wait["call_id"], "approved": wait["name"] == "crm__write"}))
	}
	client.send(message(task.TaskInfo(), parts...), a2a.TaskStateCompleted)
	equal(t, "calls", f.ledger.Ran(), [3]int32{0, 1, 0})
}

func TestA2A_AnswersQuestionsInTurn(t *testing.T) {
	f := newProtocolFixture(t)
	ann := f.a2a(0, "ann", "support")
	task := ann.send(say("ask twice"), a2a.TaskStateInputRequired)
	equal(t, "question", statusText(task), "Which colour?")
	red := protocolReply(task, "red")
	ann.send(red, a2a.TaskStateInputRequired)
	ann.send(red, a2a.TaskStateInputRequired) // must not answer the second question
	blue := message(task.TaskInfo(), a2a.NewDataPart(json.RawMessage(`{"answer":{"question":{"action":"accept","content":{"answer":"blue"}}}}`)))
	task, _, err := ann.stream(ann.SendStreamingMessage(t.Context(), blue), nil)
	check(t, err)
	equal(t, "result", artifactText(task), "Result: red, blue")
}

func TestA2A_CancelsFromAnotherNode(t *testing.T) {
	f := newProtocolFixture(t)
	first, second := f.a2a(0, "ann", "support"), f.a2a(1, "ann", "support")
	task, _, err := first.stream(first.SendStreamingMessage(t.Context(), say("hold")), func(task *a2a.Task) {
		_, err := second.CancelTask(t.Context(), &a2a.CancelTaskRequest{ID: task.ID})
		check(t, err)
	})
	check(t, err)
	equal(t, "state", task.Status.State, a2a.TaskStateCanceled)
	equal(t, "text of the abandoned response", artifactText(task), "")
	again, err := second.CancelTask(t.Context(), &a2a.CancelTaskRequest{ID: task.ID})
	check(t, err)
	equal(t, "state after a second cancellation", again.Status.State, a2a.TaskStateCanceled)
	_, err = first.CancelTask(t.Context(), &a2a.CancelTaskRequest{ID: first.send(say("hi"), a2a.TaskStateCompleted).ID})
	wantError(t, err, a2a.ErrTaskNotCancelable)
}

func TestA2A_ResubscribesAfterShutdown(t *testing.T) {
	f := newProtocolFixture(t)
	first, second := f.a2a(0, "ann", "support"), f.a2a(1, "ann", "support")
	task, _, err := first.stream(first.SendStreamingMessage(t.Context(), say("hold")), func(*a2a.Task) { f.nodes[0].shutDown() })
	wantError(t, err, a2a.ErrServerError)
	subscribe := &a2a.SubscribeToTaskRequest{ID: task.ID}
	task, _, err = second.stream(func(yield func(a2a.Event, error) bool) {
		for event, err := range second.SubscribeToTask(t.Context(), subscribe) {
			if _, first := event.(*a2a.Task); first {
				f.releaseModel()
			}
			if !yield(event, err) {
				return
			}
		}
	}, nil)
	check(t, err)
	equal(t, "artifact", artifactText(task), "first half, second half")
	_, _, err = second.stream(second.SubscribeToTask(t.Context(), subscribe), nil)
	wantError(t, err, a2a.ErrUnsupportedOperation)
}

func TestA2A_RetriedResponseReplacesText(t *testing.T) {
	f := newProtocolFixture(t)
	ann := f.a2a(0, "ann", "support")
	task, _, err := ann.stream(ann.SendStreamingMessage(t.Context(), say("flaky")), func(*a2a.Task) { f.releaseModel() })
	check(t, err)
	equal(t, "artifact", artifactText(task), "another attempt")
}

func TestA2A_LastChunkHasTheWholeResponse(t *testing.T) {
	f := newProtocolFixture(t)
	var chunks []*a2a.TaskArtifactUpdateEvent
	for event, err := range f.a2a(0, "ann", "support").SendStreamingMessage(t.Context(), say("hold")) {
		check(t, err)
		if chunk, ok := event.(*a2a.TaskArtifactUpdateEvent); ok {
			chunks = append(chunks, chunk)
			if len(chunks) == 1 {
				f.releaseModel()
			}
		}
	}
	last := chunks[len(chunks)-1]
	if !last.LastChunk || last.Append {
		t.Errorf("the last chunk does not replace the artifact: %+v", last)
	}
	equal(t, "last chunk", last.Artifact.Parts[0].Text(), "first half, second half")
}

func TestA2A_SteersAndQueuesBehindWorkingTask(t *testing.T) {
	f := newProtocolFixture(t)
	ann := f.a2a(0, "ann", "support")
	var queued *a2a.Task
	task, _, err := ann.stream(ann.SendStreamingMessage(t.Context(), say("hold")), func(task *a2a.Task) {
		steering, next := protocolReply(task, "also"), inContext(task.ContextID, "then")
		steering.Config, next.Config = &a2a.SendMessageConfig{ReturnImmediately: true}, &a2a.SendMessageConfig{ReturnImmediately: true}
		equal(t, "steered task", ann.send(steering, a2a.TaskStateWorking).ID, task.ID)
		ann.send(steering, a2a.TaskStateWorking)
		queued = ann.send(next, a2a.TaskStateSubmitted)
		_, err := ann.SendMessage(t.Context(), protocolReply(queued, "too early"))
		wantError(t, err, a2a.ErrUnsupportedOperation)
		_, err = f.a2a(0, "boss", "support").SendMessage(t.Context(), protocolReply(task, "intrude"))
		wantError(t, err, a2a.ErrUnauthorized)
		f.releaseModel()
	})
	check(t, err)
	equal(t, "steered result", artifactText(task), "first half, second half\n\nhold | also")
	f.awaitNewest("completed")
	queued, err = ann.GetTask(t.Context(), &a2a.GetTaskRequest{ID: queued.ID})
	check(t, err)
	equal(t, "queued result", artifactText(queued), "hold | also | then")
}

func TestA2A_ListsOwnTasksByLastChange(t *testing.T) {
	f := newProtocolFixture(t)
	ann := f.a2a(0, "ann", "support")
	asked, done := ann.send(say("ask"), a2a.TaskStateInputRequired), ann.send(inContext("mine", "hi"), a2a.TaskStateCompleted)
	refused := ann.send(say("refuse"), a2a.TaskStateRejected)
	f.a2a(0, "bob", "support").send(say("hi"), a2a.TaskStateCompleted)
	f.a2a(0, "ann", "other").send(say("hi"), a2a.TaskStateCompleted)
	list := func(request a2a.ListTasksRequest, want ...a2a.TaskID) {
		t.Helper()
		var got []a2a.TaskID
		for more := true; more; more = request.PageToken != "" {
			page, err := ann.ListTasks(t.Context(), &request)
			check(t, err)
			equal(t, "total size", page.TotalSize, len(want))
			for _, task := range page.Tasks {
				equal(t, "has artifacts", len(task.Artifacts) > 0, request.IncludeArtifacts)
				got = append(got, task.ID)
			}
			request.PageToken = page.NextPageToken
		}
		if !slices.Equal(got, want) {
			t.Errorf("%+v: got %v, want %v", request, got, want)
		}
	}
	list(a2a.ListTasksRequest{Status: a2a.TaskStateInputRequired}, asked.ID)
	list(a2a.ListTasksRequest{Status: a2a.TaskStateRejected}, refused.ID)
	list(a2a.ListTasksRequest{ContextID: "mine", IncludeArtifacts: true}, done.ID)
	ann.send(protocolReply(asked, "red"), a2a.TaskStateCompleted)
	list(a2a.ListTasksRequest{PageSize: 2}, asked.ID, refused.ID, done.ID)
}

func TestA2A_KeepsDataAndFiles(t *testing.T) {
	f := newProtocolFixture(t)
	const data = `{"id":9007199254740993}`
	got := f.rpc("backend", "/a2a/typed", "SendMessage", `{"message":{"messageId":"1","role":"ROLE_USER","parts":[{"data":`+data+
		`},{"raw":"aGVsbG8=","filename":"a.txt","mediaType":"text/plain"}]}}`, "Psych-Principal", "ann")
	records, err := f.nodes[0].runtime.Runs().Records(t.Context(), got.Get("result.task.id").Str, 0)
	check(t, err)
	started := records[0].Entry.(journal.RunStarted)
	equal(t, "input", started.Input, data)
	equal(t, "attachments", len(started.Attachments), 1)
	equal(t, "caller", started.Scope.Principal+" via "+started.Delegate, "ann via backend")

	got = f.rpc("ann", "/a2a/typed", "SendMessage", `{"message":{"messageId":"2","role":"ROLE_USER","parts":[{"data":`+data+`}]}}`)
	equal(t, "output", got.Get("result.task.artifacts.0.parts.0.data").Raw, data)

	got = f.rpc("ann", "/a2a/typed", "message/send", `{"message":{"messageId":"3","role":"user","parts":[{"kind":"data","data":`+data+`}]}}`)
	equal(t, "output in A2A 0.3", got.Get("result.artifacts.0.parts.0.data").Raw, data)

	for method, message := range map[string]string{
		"SendMessage":  `"messageId":"4","role":"ROLE_USER","parts":[{"raw":"aGVsbG8=","filename":"a.txt","mediaType":"text/plain"}]`,
		"message/send": `"messageId":"5","role":"user","parts":[{"kind":"file","file":{"bytes":"aGVsbG8=","name":"a.txt","mimeType":"text/plain"}}]`,
	} {
		contains(t, f.rpc("ann", "/a2a/support", method, `{"message":{`+message+`}}`).Raw, "(See the attached files.)", "[file, text/plain, 5 bytes]")
	}
}
