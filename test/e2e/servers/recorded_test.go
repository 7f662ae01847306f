package servers_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// expectation describes the Run that one recording drives.
type expectation struct {
	// calls are the tool calls that must be executed, sorted.
	calls []string
	// textLength is the length of the result if the recording ends the Run.
	textLength int
	// output is the expected number of output tokens. It is set only where computing that number takes more
	// than reading one field.
	output  int64
	retried bool
	failure string
	// next maps gjson paths in the next request to JSON values. "$PATH" is the value at PATH
	// in the list of recorded events, and "+PATH" the concatenation of the strings there.
	next map[string]string
}

var (
	florence   = []string{`weather {"location":"Florence, Italy"}`}
	francisco  = []string{`weather {"location":"San Francisco"}`}
	arithmetic = []string{`add {"a":2,"b":3}`, `multiply {"a":2,"b":3}`}
)

const (
	reply   = `messages.#(role=="assistant").`
	results = `messages.#(role=="tool")#.tool_call_id`
	deltas  = `#.choices.0.delta.`
	items   = `$#(type=="response.output_item.done")#.item|`
)

// chatCalls returns a value for [expectation.next] that requires the recorded call IDs in the next request's
// tool calls and results. The arguments add further expectations, as alternating paths and values.
func chatCalls(pairs ...string) map[string]string {
	const ids = "$" + deltas + "tool_calls.0.id"
	next := map[string]string{reply + "tool_calls.#.id": ids, results: ids}
	for pair := range slices.Chunk(pairs, 2) {
		next[pair[0]] = pair[1]
	}
	return next
}

var reasoningContent = chatCalls(reply+"reasoning_content", "+"+deltas+"reasoning_content", reply+"content", "null")

var expectations = map[string]expectation{
	"chat-openai-two-calls.sse":   {calls: arithmetic, next: chatCalls()},
	"chat-azure-call.sse":         {calls: florence, next: chatCalls()},
	"chat-deepseek-reasoning.sse": {calls: francisco, output: 83, next: reasoningContent},
	"chat-llamacpp-reasoning.sse": {calls: florence, next: reasoningContent},
	"chat-xai-usage.sse":          {calls: francisco, output: 222, next: reasoningContent},
	"chat-mistral-call.sse":       {calls: francisco, next: chatCalls()},
	"chat-openrouter-gemini.sse":  {calls: arithmetic, next: chatCalls(reply+"reasoning_details", "$"+deltas+"reasoning_details.0")},
	"chat-openrouter-claude.sse": {calls: florence, next: chatCalls(reply+"reasoning_details.#", "1",
		reply+"reasoning_details.0.text", "+"+deltas+"reasoning_details.0.text",
		reply+"reasoning_details.0.signature", "+"+deltas+"reasoning_details.0.signature")},
	"chat-gemini-signature.json": {calls: []string{"get_current_time {}"}, output: 74, next: map[string]string{
		reply + "extra_content": "$0.choices.0.message.extra_content", reply + "tool_calls.#.id": `["call_1"]`, results: `["call_1"]`,
	}},
	"chat-mistral-thinking.sse": {textLength: 9, next: map[string]string{
		reply + "content.0.thinking.0.text": "+" + deltas + "content.0.thinking.0.text", reply + "content.1.text": `"2 + 2 = 4"`,
	}},
	"chat-snowflake-no-finish.sse":  {textLength: 1, next: map[string]string{reply + "content": `"4"`}},
	"chat-groq-error-in-stream.sse": {retried: true},
	"chat-openrouter-429.json":      {retried: true, failure: "temporarily rate-limited upstream"},
	"messages-thinking-call.sse": {calls: florence, next: map[string]string{
		reply + "content.#.type": `["thinking","tool_use"]`, reply + "content.0.thinking": "+#.delta.thinking",
		reply + "content.0.signature": "+#.delta.signature",
	}},
	"messages-two-calls.sse": {calls: arithmetic, next: map[string]string{
		reply + "content.0.text": "+#.delta.text", "messages.#": "3", "messages.2.content.#.tool_use_id": "$#.content_block.id",
	}},
	"messages-no-arguments.sse": {calls: []string{"updateIssueList {}"}, next: map[string]string{
		reply + "content.0.text": `"I'll update the issue list for you."`, reply + "content.1.input": "{}",
	}},
	"messages-redacted-thinking.sse": {textLength: 359, next: map[string]string{
		reply + "content.#.type": "$#.content_block.type", reply + "content.#.data": "$#.content_block.data",
	}},
	"responses-encrypted-reasoning.sse": {calls: florence, next: map[string]string{
		"input.1": items + "0", "input.2.call_id": items + "1.call_id", "input.3.call_id": items + "1.call_id", "store": "false",
		"input.#.type": `["message","reasoning","function_call","function_call_output"]`,
	}},
	"responses-two-calls.sse": {calls: arithmetic, next: map[string]string{
		`input.#(type=="function_call_output")#.call_id`: items + "#.call_id", "input.#.id": "[]",
	}},
	"responses-text.sse":            {textLength: 145, output: 194, next: map[string]string{"input.1.content": "+#.delta"}},
	"responses-error-in-stream.sse": {failure: "exceeded your current quota"},
}

func TestRecordings_DriveWholeRuns(t *testing.T) {
	root := os.Getenv("PSYCH_TESTDATA")
	if root == "" {
		t.Skip("PSYCH_TESTDATA is not set")
	}
	paths, _ := filepath.Glob(filepath.Join(root, "recorded", "*-*.*"))
	if len(paths) < len(expectations) {
		t.Fatalf("found %d recordings, want %d", len(paths), len(expectations))
	}
	for _, path := range paths {
		name := filepath.Base(path)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			want, ok := expectations[name]
			if !ok {
				t.Fatal("the recording has no expectation")
			}
			p := newPlayer(t, path, want.failure != "")
			id, result, err := p.run(t)
			if retried := len(p.requests) > 1 && p.requests[0] == p.requests[1]; retried != want.retried {
				t.Errorf("retried = %t, want %t", retried, want.retried)
			}
			if want.failure != "" {
				if err == nil || !strings.Contains(err.Error(), want.failure) {
					t.Fatalf("error = %v, want %q", err, want.failure)
				}
				return
			}
			must(t, err)
			if length := utf8.RuneCountInString(result.Text); length != want.textLength && (want.textLength > 0 || result.Text != "done") {
				t.Errorf("result = %q (%d characters)", result.Text, length)
			}
			if got := result.Usage.Output; want.output > 0 && (got == nil || *got != want.output) {
				t.Errorf("usage = %s, want output %d", toJSON(result.Usage), want.output)
			}
			if slices.Sort(p.calls); !slices.Equal(p.calls, want.calls) {
				t.Errorf("calls = %q, want %q", p.calls, want.calls)
			}

			// A new runtime rebuilds the history from the journal for a follow-up.
			_, _, err = p.run(t, psych.Following(id))
			must(t, err)
			next, last := p.requests[1], p.requests[len(p.requests)-1]
			for path, expression := range want.next {
				if got, want := gjson.Get(next, path), p.evaluate(t, expression); !got.Exists() || !reflect.DeepEqual(got.Value(), want) {
					t.Errorf("%s = %s, want %s", path, got.Raw, toJSON(want))
				}
			}
			for _, path := range []string{reply + "@this", "input.1"} {
				if before, after := gjson.Get(next, path), gjson.Get(last, path); !want.retried && unspaced(before) != unspaced(after) {
					t.Errorf("after a restart %s = %s, want %s", path, after.Raw, before.Raw)
				}
			}
		})
	}
}

// player serves a recording, and then a final text.
type player struct {
	api, url, recording, database string

	mu              sync.Mutex
	requests, calls []string
}

var finalText = map[string]string{
	"/chat/completions": `{"choices":[{"message":{"content":"done"},"finish_reason":"stop"}]}`,
	"/v1/messages":      `{"type":"message","content":[{"type":"text","text":"done"}],"stop_reason":"end_turn"}`,
	"/responses":        `{"status":"completed","output":[{"type":"message","content":[{"type":"output_text","text":"done"}]}]}`,
}

// newPlayer serves the recording at path. If failing is true, the recording is served for every request and
// the Run is not durable, because a durable Run would wait for a rate limit to end.
func newPlayer(t *testing.T, path string, failing bool) *player {
	data, err := os.ReadFile(path)
	must(t, err)
	p := &player{recording: string(data)}
	p.api, _, _ = strings.Cut(filepath.Base(path), "-")
	if !failing {
		p.database = filepath.Join(t.TempDir(), "journal.db")
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.requests = append(p.requests, string(body))
		w.Header().Set("Content-Type", "application/json")
		switch {
		case len(p.requests) > 1 && !failing:
			io.WriteString(w, finalText[r.URL.Path])
			return
		case strings.HasSuffix(path, ".sse"):
			w.Header().Set("Content-Type", "text/event-stream")
		case strings.HasSuffix(path, "-429.json"):
			w.WriteHeader(http.StatusTooManyRequests)
		}
		w.Write(data)
	}))
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

func (p *player) connect(out *egress.Egress, _ *zap.Logger) (model.Port, error) {
	client, err := out.ModelClient(p.url)
	if err != nil {
		return nil, err
	}
	options := openai.Options{BaseURL: p.url, Client: client, Backoff: time.Millisecond}
	switch p.api {
	case "messages":
		return anthropic.New(options)
	case "responses":
		return openai.NewResponses(options)
	}
	return openai.New(options)
}

// run executes one Run in a runtime of its own.
func (p *player) run(t *testing.T, start ...psych.StartOption) (string, psych.Result, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	options := psych.Options{Model: p.connect}
	names := []string{"add", "multiply", "weather", "get_current_time", "updateIssueList"}
	for _, name := range names {
		options.Tools = append(options.Tools, psych.NewTool(name, "A test tool.",
			func(_ context.Context, _ messages.Scope, in map[string]any) (string, error) {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.calls = append(p.calls, name+" "+toJSON(in))
				return "ok", nil
			}).ReadOnly())
	}
	if p.database != "" {
		store, err := sqlite.Open(ctx, p.database)
		must(t, err)
		defer store.Close()
		options.Store = store
	}
	runtime, err := psych.New(options)
	must(t, err)
	defer runtime.Close(ctx)
	// With this model ID, a thinking block is sent back only if the conversation before it is reproduced
	// exactly.
	id := "claude-opus-5-5"
	if p.api != "messages" {
		id = "recorded"
	}
	version, err := spec.New(spec.Spec{Name: "recorded", Model: spec.Model{Model: id}, Tools: names})
	must(t, err)
	run, err := runtime.Start(ctx, messages.Scope{Tenant: "acme"}, version, "Go.", start...)
	must(t, err)
	result, err := run.Wait(ctx)
	return run.ID(), result, err
}

// evaluate returns the value of an expression of [expectation.next].
func (p *player) evaluate(t *testing.T, expression string) any {
	if expression[0] != '$' && expression[0] != '+' {
		return gjson.Parse(expression).Value()
	}
	var events []string
	for line := range strings.Lines(p.recording) {
		if event := strings.TrimPrefix(line, "data: "); strings.HasPrefix(event, "{") {
			events = append(events, event)
		}
	}
	found := gjson.Get("["+strings.Join(events, ",")+"]", expression[1:])
	if len(found.Array()) == 0 {
		t.Fatalf("the recording has no %s", expression)
	}
	if expression[0] == '$' {
		return found.Value()
	}
	var joined strings.Builder
	for _, text := range found.Array() {
		joined.WriteString(text.Str)
	}
	return joined.String()
}

// unspaced ignores spaces, which the journal removes from call arguments.
func unspaced(value gjson.Result) string { return strings.ReplaceAll(value.Raw, " ", "") }

func toJSON(value any) string {
	data, _ := json.Marshal(value)
	return string(data)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
