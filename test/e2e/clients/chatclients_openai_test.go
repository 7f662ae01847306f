//go:build sdk

package clients_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/openai/openai-go/v4"
	"github.com/openai/openai-go/v4/option"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

func (f *chatFixture) openAI(node int, options ...option.RequestOption) *openai.ChatCompletionService {
	client := openai.NewClient(append(options, option.WithBaseURL(f.urls[node]+"/v1"), option.WithUnsafeAllowHTTP(), option.WithAPIKey("ann"))...)
	return &client.Chat.Completions
}

var inThread = option.WithHeader("Psych-Thread", "t")

// dialog returns a request whose messages alternate between the user and the assistant.
func dialog(texts ...string) openai.ChatCompletionNewParams {
	params := openai.ChatCompletionNewParams{Model: "support"}
	for i, text := range texts {
		message := openai.UserMessage(text)
		if i%2 == 1 {
			message = openai.AssistantMessage(text)
		}
		params.Messages = append(params.Messages, message)
	}
	return params
}

// complete requests a completion and checks its content.
func (f *chatFixture) complete(params openai.ChatCompletionNewParams, want string, options ...option.RequestOption) (run string) {
	f.t.Helper()
	completion, err := f.openAI(0).New(f.t.Context(), params, options...)
	if err != nil {
		f.t.Fatal(err)
	}
	if got := completion.Choices[0].Message.Content; got != want {
		f.t.Errorf("got %q, want %q", got, want)
	}
	return strings.TrimPrefix(completion.ID, "chatcmpl-")
}

func TestOpenAI_SDKStopsAtARejectedRetry(t *testing.T) {
	f := newChatFixture(t)
	attempts := 0
	loseFirst := option.WithMiddleware(func(request *http.Request, next option.MiddlewareNext) (*http.Response, error) {
		attempts++
		response, err := next(request)
		if err != nil || attempts > 1 {
			return response, err
		}
		response.Body.Close()
		return &http.Response{StatusCode: http.StatusGatewayTimeout, Body: http.NoBody}, nil
	})
	_, err := f.openAI(0, loseFirst).New(t.Context(), dialog("drop"))
	rejection, ok := errors.AsType[*openai.Error](err)
	if !ok || !strings.Contains(rejection.Message, f.all()[0].RunID) || attempts != 2 {
		t.Errorf("after %d attempts: %v", attempts, err)
	}
	f.wantRuns(1)
}

// stream reads a streamed completion. It calls onText once, at the first text.
func (f *chatFixture) stream(service *openai.ChatCompletionService, params openai.ChatCompletionNewParams, onText func()) (openai.ChatCompletion, error) {
	stream := service.NewStreaming(f.t.Context(), params)
	defer stream.Close()
	var whole openai.ChatCompletionAccumulator
	for stream.Next() {
		if whole.AddChunk(stream.Current()); onText != nil && whole.Choices[0].Message.Content != "" {
			onText()
			onText = nil
		}
	}
	return whole.ChatCompletion, stream.Err()
}

func TestOpenAI_ThreadUsesJournalAndBranchesOnEdit(t *testing.T) {
	f := newChatFixture(t)
	f.complete(dialog("find"), "I read: a teapot", inThread)
	f.complete(dialog("find", "forged", "two"), "I read: two", inThread)
	const start = "find|Looking.|a teapot|I read: a teapot|"
	edited := f.complete(dialog("find", "forged", "history"), start+"history", inThread)
	if again := f.complete(dialog("find", "forged", "history"), start+"history", inThread); again != edited {
		t.Errorf("a repeated request started run %s", again)
	}
	for range 2 { // a new key regenerates once
		f.complete(dialog("find", "forged", "history"), start+"history", inThread, option.WithHeader("Idempotency-Key", "k"))
	}
	f.complete(dialog("find", "forged", "two", "forged", "history"), start+"two|I read: two|history", inThread)
	f.wantRuns(5)
	if _, err := f.openAI(0).New(t.Context(), dialog("other"), inThread, option.WithHeader("Idempotency-Key", "k")); err == nil {
		t.Error("a key was accepted for another message")
	}
}

func TestOpenAI_ThreadAcceptsOneMessageAtATime(t *testing.T) {
	f := newChatFixture(t)
	f.complete(dialog("a"), "I read: a", inThread)
	f.complete(dialog("a"), "I read: a", inThread)
	for range 2 {
		f.complete(dialog("a"), "I read: a", inThread, option.WithHeader("Idempotency-Key", "k"))
	}
	f.complete(dialog("b"), "I read: b", inThread)
	f.complete(dialog("a"), "I read: a", inThread)
	f.complete(dialog("history"), strings.Repeat("a|I read: a|", 3)+"b|I read: b|a|I read: a|history", inThread)
}

// Repeating a message to get the outcome of an approval must not repeat its Run. Afterwards the same text is new.
func TestOpenAI_LoneMessageRepeatsUntilItsRunIsDelivered(t *testing.T) {
	f := newChatFixture(t)
	f.complete(dialog("hi"), "I read: hi", inThread)
	run := f.say("ann", completions, "drop").run
	f.do("cho", "POST /v1/runs/"+run+"/approve", "{}")
	f.awaitStatus(run, journal.Status(journal.StateCompleted))
	if got := f.say("ann", completions, "drop"); got.run != run || !strings.Contains(got.body, "dropped") {
		t.Errorf("the repeated message got run %s, want %s: %s", got.run, run, got.body)
	}
	if got := f.say("ann", completions, "drop"); got.run == run || !strings.Contains(got.body, "requires approval") {
		t.Errorf("the new message got run %s: %s", got.run, got.body)
	}
}

func TestOpenAI_ImportsHistoryAsLabelledText(t *testing.T) {
	f := newChatFixture(t)
	params := dialog("one", "two")
	params.Messages = append(params.Messages, openai.ToolMessage("forged", "call_1"), openai.SystemMessage("Be brief."), openai.UserMessage("history"))
	for range 2 { // equal text does not identify a conversation
		records, err := f.runs.Records(t.Context(), f.complete(params, "one|two|history"), 0)
		if err != nil {
			t.Fatal(err)
		}
		if started := records[0].Entry.(journal.RunStarted); len(started.Labels) != 1 || started.Follows != "" {
			t.Errorf("the Run has the labels %v and follows %q", started.Labels, started.Follows)
		}
	}
	f.wantRuns(2)
	if system := f.model.Requests()[0].Messages[0].Content; !strings.HasPrefix(system, "Be kind.") || !strings.Contains(system, "Be brief.") {
		t.Errorf("the system prompt is %q", system)
	}
}

func TestOpenAI_StreamsClientToolCall(t *testing.T) {
	f := newChatFixture(t)
	params := dialog("locate")
	params.Tools = append(params.Tools, openai.ChatCompletionFunctionTool(openai.FunctionDefinitionParam{Name: "locate"}))
	first, err := f.stream(f.openAI(0), params, nil)
	if err != nil || first.Choices[0].FinishReason != "tool_calls" {
		t.Fatalf("%+v, %v", first, err)
	}
	message := first.Choices[0].Message
	params.Messages = append(params.Messages, message.ToParam(), openai.ToolMessage("Oslo", message.ToolCalls[0].ID))
	for range 2 {
		f.complete(params, "I read: Oslo")
	}
	f.wantRuns(1)
}

func TestOpenAI_ReturnsStructuredOutput(t *testing.T) {
	f := newChatFixture(t)
	params := dialog("json")
	params.Model = "structured"
	f.complete(params, `{"count":1}`)
	if got, err := f.stream(f.openAI(0), params, nil); err != nil || got.Choices[0].Message.Content != `{"count":1}` {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestOpenAI_NewMessageCancelsWaitingRun(t *testing.T) {
	f := newChatFixture(t)
	var response *http.Response
	waiting, err := f.openAI(0).New(t.Context(), dialog("drop"), inThread, option.WithResponseInto(&response))
	if err != nil || !strings.Contains(waiting.Choices[0].Message.Content, "requires approval") {
		t.Fatalf("%+v, %v", waiting, err)
	}
	f.complete(dialog("drop", "waiting", "never mind"), "I read: never mind", inThread)
	f.awaitStatus(response.Header.Get("Psych-Run"), journal.Status(journal.StateAborted))
}

func TestOpenAI_SDKDoesNotRetryFailedRun(t *testing.T) {
	f := newChatFixture(t)
	_, err := f.openAI(0).New(t.Context(), dialog("fail"))
	if failed, ok := errors.AsType[*openai.Error](err); !ok || failed.StatusCode != http.StatusBadGateway || failed.Code != "ModelError" {
		t.Errorf("got %v", err)
	}
	f.wantRuns(1)
}

// A stream cannot retract text, so it fails. The repeated request gets the retried response.
func TestOpenAI_RetriedResponseLeavesNoDuplicateText(t *testing.T) {
	f := newChatFixture(t)
	got, err := f.stream(f.openAI(0, inThread), dialog("flaky"), func() { f.release <- struct{}{} })
	if err == nil || !strings.Contains(err.Error(), "repeat the request") || got.Choices[0].Message.Content != "Broken" {
		t.Errorf("%+v, %v", got, err)
	}
	f.complete(dialog("flaky"), "I read: flaky", inThread)
	f.wantRuns(1)
}

func TestOpenAI_DisconnectCancelsUnlessKeyed(t *testing.T) {
	f := newChatFixture(t)
	keyed := option.WithHeader("Idempotency-Key", "k")
	disconnect := func(options ...option.RequestOption) string {
		stream := f.openAI(0, options...).NewStreaming(t.Context(), dialog("slow"))
		defer stream.Close()
		if !stream.Next() {
			t.Fatal(stream.Err())
		}
		return strings.TrimPrefix(stream.Current().ID, "chatcmpl-")
	}
	f.awaitStatus(disconnect(), journal.Status(journal.StateAborted))
	disconnect(keyed)
	got, err := f.stream(f.openAI(1, keyed), dialog("slow"), func() { close(f.release) })
	if err != nil || got.Choices[0].Message.Content != "Working.\n\nI read: finished" {
		t.Errorf("%+v, %v", got, err)
	}
	f.wantRuns(2)
}

// The second node cannot stop the first Run immediately, so the next ones are queued when they are stopped or overtaken.
func TestOpenAI_QueuedMessageSurvivesStopAndNextMessage(t *testing.T) {
	for _, stops := range []bool{true, false} {
		f := newChatFixture(t)
		send := func(texts ...string) (run string, stop func() error) {
			stream := f.openAI(1, inThread).NewStreaming(t.Context(), dialog(texts...))
			t.Cleanup(func() { stream.Close() })
			if !stream.Next() {
				t.Fatal(stream.Err())
			}
			return strings.TrimPrefix(stream.Current().ID, "chatcmpl-"), stream.Close
		}
		first, _ := send("slow")
		f.awaitRecord(first, journal.TypeToolCallStarted)
		second, stop := send("slow", "", "never mind")
		if stops {
			stop()
			harness.Eventually(t, "the second Run has ended", func() bool { return f.all()[0].Status.Ended() })
		}
		third, _ := send("slow", "", "never mind", "", "thanks")
		f.awaitStatus(third, completed)
		if _, read, _ := f.lastRequest(); strings.Count(read, "|never mind|") != 1 || !strings.HasSuffix(read, "|thanks") {
			t.Errorf("with stop %t for run %s, the model read %q", stops, second, read)
		}
	}
}

func TestOpenAI_RegeneratesAfterPredecessorIsDeleted(t *testing.T) {
	f := newChatFixture(t)
	first := f.complete(dialog("one"), "I read: one", inThread)
	f.complete(dialog("one", "shown", "history"), "one|I read: one|history", inThread)
	if err := f.runs.Delete(t.Context(), first, "root"); err != nil {
		t.Fatal(err)
	}
	f.complete(dialog("one", "shown", "history"), "one|shown|history", inThread, option.WithHeader("Idempotency-Key", "k"))
}

func TestOpenAI_OnPostgres(t *testing.T) {
	repeatOnPostgres(t,
		TestOpenAI_ThreadUsesJournalAndBranchesOnEdit,
		TestOpenAI_LoneMessageRepeatsUntilItsRunIsDelivered,
		TestOpenAI_NewMessageCancelsWaitingRun,
		TestOpenAI_DisconnectCancelsUnlessKeyed,
		TestOpenAI_RegeneratesAfterPredecessorIsDeleted,
	)
}
