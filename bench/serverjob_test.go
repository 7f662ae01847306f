package bench_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"
)

// The job of the group servers is a chat. Its first message takes jobTurns tool turns and an answer, and the follow-up only an
// answer. Longer chats repeat that pair.
const (
	// jobTools is the usual number of tools, and fewJobTools that of a small agent. The model calls only the latter.
	jobTools        = 40
	fewJobTools     = 5
	jobTurns        = 3
	jobInstructions = "Help the customer with their orders."
)

// jobStep identifies a model response, and the tool call in it. All its texts follow from it, so any party can check them.
type jobStep struct{ chat, message, turn int }

func (s jobStep) random(purpose uint64) *rand.Rand {
	return rand.New(rand.NewPCG(uint64(s.chat)<<32|uint64(s.message)<<8|uint64(s.turn), purpose))
}

// last returns the step that answers the message.
func (s jobStep) last() jobStep { return jobStep{s.chat, s.message, jobTurns * (1 - s.message%2)} }

func (s jobStep) input() string {
	return fmt.Sprintf("Chat %d, message %d:%s", s.chat, s.message, strings.Join(randomWords(s.last().random(1), 20), ""))
}

func (s jobStep) deltas() []string {
	count := 20
	if s == s.last() {
		count = 100
	}
	return append([]string{"Well"}, randomWords(s.random(2), count-1)...)
}

func (s jobStep) text() string     { return strings.Join(s.deltas(), "") }
func (s jobStep) tool() string     { return fmt.Sprint("find_", s.random(3).IntN(fewJobTools)) }
func (s jobStep) argument() string { return fmt.Sprintf("order %d %d %d", s.chat, s.message, s.turn) }
func (s jobStep) result() string   { return strings.TrimSpace(issueList(s.random(4), 1500)) }

// jobPeers is the model and the MCP server of one side. They check every request, and count the work.
type jobPeers struct {
	t            testing.TB
	model, tools string
	toolCount    int
	// catalogue is the list of [agentTools], declared as writes.
	catalogue string
	// crashes permits a tool result other than the server's, such as the notice that the outcome is unknown.
	crashes bool
	// mayLoseHistory is set for a Python server that is being killed. If it then sends an incomplete history, the model
	// rejects the request, and the chat counts as lost. For our own servers, that also fails the benchmark.
	mayLoseHistory bool
	// beforeDelta and duringCall set the pace. They are never nil.
	beforeDelta atomic.Pointer[func(step jobStep, delta int)]
	duringCall  func()

	delays textDelays

	mu                     sync.Mutex
	requests, requestBytes int
	calls                  map[jobStep]int
	unknown                map[jobStep]bool
	// held holds the IDs of the calls that waited for approval after an unknown outcome.
	held map[string]bool
}

func newJobPeers(t testing.TB) *jobPeers { return newJobPeersWith(t, jobTools) }

func newJobPeersWith(t testing.TB, toolCount int) *jobPeers {
	p := &jobPeers{
		t:          t,
		toolCount:  toolCount,
		catalogue:  strings.ReplaceAll((&agentTools{count: toolCount}).list(), `"readOnlyHint":true`, `"readOnlyHint":false,"destructiveHint":false`),
		duringCall: func() {},
		calls:      map[jobStep]int{},
		unknown:    map[jobStep]bool{},
		held:       map[string]bool{},
	}
	p.pace(func(jobStep, int) {})
	model, tools := httptest.NewServer(http.HandlerFunc(p.serveModel)), httptest.NewServer(http.HandlerFunc(p.serveTools))
	t.Cleanup(model.Close)
	t.Cleanup(tools.Close)
	p.model, p.tools = model.URL, tools.URL
	return p
}

func (p *jobPeers) pace(beforeDelta func(step jobStep, delta int)) { p.beforeDelta.Store(&beforeDelta) }

func (p *jobPeers) serveTools(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a truncated request has no effect
	request, result := gjson.ParseBytes(body), `"ttlMs":3600000,"cacheScope":"private",`
	switch request.Get("method").Str {
	case "server/discover":
		result += `"supportedVersions":["2026-07-28"],"capabilities":{"tools":{}}`
	case "tools/list":
		result += `"tools":[` + p.catalogue + `]`
	case "tools/call":
		var step jobStep
		_, err := fmt.Sscanf(request.Get("params.arguments.field_0").Str, "order %d %d %d", &step.chat, &step.message, &step.turn)
		if err != nil || request.Get("params.name").Str != step.tool() {
			p.t.Errorf("unexpected call %s", body)
		}
		p.mu.Lock()
		p.calls[step]++
		p.mu.Unlock()
		p.duringCall()
		result = `"content":[{"type":"text","text":` + strconv.Quote(step.result()) + `}]`
	default:
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":{"resultType":"complete",%s}}`, request.Get("id").Raw, result)
}

func (p *jobPeers) serveModel(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil { // the server was killed
		return
	}
	step, tool, err := p.check(body)
	if err != nil {
		if !p.mayLoseHistory {
			p.t.Error(err)
		}
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	beforeDelta, chunks := *p.beforeDelta.Load(), newChunkWriter(w)
	var sent []textMark
	length := 0
	for i, text := range step.deltas() {
		beforeDelta(step, i)
		length += len(text)
		sent = append(sent, textMark{length, time.Now()})
		chunks.delta(`"content":"` + text + `"`)
	}
	p.delays.addResponse(step, sent)
	if step == step.last() {
		chunks.finish("stop", len(body)/4)
		return
	}
	chunks.delta(fmt.Sprintf(`"tool_calls":[{"index":0,"id":"call_%d_%d_%d","type":"function","function":{"name":%q,"arguments":%q}}]`,
		step.chat, step.message, step.turn, tool, fmt.Sprintf(`{"field_0":%q}`, step.argument())))
	chunks.finish("tool_calls", len(body)/4)
}

// check requires a model request to have all tools and the chat's whole history. It returns the step to respond with, and the
// side's name for that step's tool.
func (p *jobPeers) check(body []byte) (step jobStep, tool string, err error) {
	var request struct {
		Messages []struct {
			Role    string
			Content json.RawMessage
		}
		Tools []struct{ Function struct{ Name string } }
	}
	if err := json.Unmarshal(body, &request); err != nil {
		return step, "", err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests, p.requestBytes = p.requests+1, p.requestBytes+len(body)
	role := "system" // of the next message
	for i, message := range request.Messages {
		content := gjson.ParseBytes(message.Content)
		if content.IsArray() {
			content = content.Get("0.text")
		}
		ok := message.Role == role
		switch role {
		case "system":
			ok, role = ok && strings.Contains(content.Str, jobInstructions), "user"
		case "user":
			if i == 1 {
				_, _ = fmt.Sscanf(content.Str, "Chat %d", &step.chat) // the next line checks it
			}
			ok, role = ok && content.Str == step.input(), "assistant"
		case "assistant":
			if ok, role = ok && content.Str == step.text(), "tool"; step == step.last() {
				step, role = jobStep{step.chat, step.message + 1, 0}, "user"
			}
		case "tool":
			if content.Str != step.result() {
				ok, p.unknown[step] = ok && p.crashes, true
			}
			step.turn, role = step.turn+1, "assistant"
		}
		if !ok {
			return step, "", fmt.Errorf("message %d of the model request is wrong at %+v: %s %.300s", i, step, message.Role, message.Content)
		}
	}
	for _, offered := range request.Tools {
		if strings.HasSuffix(offered.Function.Name, step.tool()) {
			tool = offered.Function.Name
		}
	}
	if role != "assistant" || tool == "" || len(request.Tools) != p.toolCount {
		return step, "", fmt.Errorf("the model request at %+v lacks a %s message, or has other tools: %v", step, role, request.Tools)
	}
	return step, tool, nil
}

// expectWork requires exactly the model requests and calls of some pairs of messages since its last call. It returns the KB of
// model requests per pair.
func (p *jobPeers) expectWork(pairs int) float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if repeated := p.repeatedCalls(); p.requests != pairs*(jobTurns+2) || len(p.calls) != pairs*jobTurns || repeated > 0 {
		p.t.Errorf("%d pairs of messages took %d model requests and %d calls, of which %d were repeated", pairs, p.requests, len(p.calls), repeated)
	}
	kilobytes := float64(p.requestBytes) / 1000 / float64(pairs)
	p.requests, p.requestBytes = 0, 0
	clear(p.calls)
	return kilobytes
}

// repeatedCalls counts the executions after each call's first. The caller holds mu.
func (p *jobPeers) repeatedCalls() (repeated int) {
	for _, count := range p.calls {
		repeated += count - 1
	}
	return repeated
}

// errInterrupted means that a client can retry the message.
var errInterrupted = errors.New("the response was interrupted")

// jobReply describes the response to a message.
type jobReply struct {
	// run is the ID to which the client sends the next message.
	run       string
	firstText time.Duration
	// deltas has a mark for each event with text.
	deltas []textMark
	// held holds the IDs of the calls that the client has approved.
	held []string
}

// sendJobMessage sends a message after the one that returned the ID previous, and checks the streamed response. A retry may
// stream only part of the text.
func sendJobMessage(ctx context.Context, to *hop, step jobStep, previous string, retry bool) (reply jobReply, err error) {
	path, body := "/v1/runs", fmt.Sprintf(`{"spec":"dev","input":%q,"stream":true}`, step.input())
	if previous != "" {
		path, body = "/v1/conversations/"+previous+"/messages", fmt.Sprintf(`{"input":%q,"stream":true}`, step.input())
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, to.origin+path, strings.NewReader(body))
	if err != nil {
		return reply, err
	}
	request.Header = http.Header{
		"Authorization": {"Bearer " + to.token}, "Content-Type": {"application/json"},
		"Idempotency-Key": {fmt.Sprintf("chat-%d-%d", step.chat, step.message)},
	}
	if retry {
		request.Header.Set("Retry", "true")
	}
	start := time.Now()
	response, err := to.client.Do(request)
	if err != nil {
		return reply, errors.Join(errInterrupted, err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body) // only for the error message
		return reply, fmt.Errorf("POST %s: %s: %.400s", path, response.Status, text)
	}
	var streamed, want strings.Builder
	for ; step.turn <= step.last().turn; step.turn++ {
		want.WriteString(step.text())
	}
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		switch event := gjson.ParseBytes(bytes.TrimPrefix(lines.Bytes(), []byte("data: "))); event.Get("type").Str {
		case "text_delta":
			if len(reply.deltas) == 0 {
				reply.firstText = time.Since(start)
			}
			streamed.WriteString(event.Get("text").Str)
			reply.deltas = append(reply.deltas, textMark{streamed.Len(), time.Now()})
		case "suspended":
			reply.held = append(reply.held, event.Get("call_id").Str)
			approveJobCall(ctx, to, event)
		case "run_finished":
			if event.Get("text").Str != step.last().text() || !retry && streamed.String() != want.String() {
				return reply, fmt.Errorf("%+v streamed %q, and finished with %s", step.last(), streamed.String(), event.Raw)
			}
			_, _ = io.Copy(io.Discard, response.Body) // keeps the connection alive
			reply.run = event.Get("run_id").Str
			return reply, nil
		}
	}
	return reply, errors.Join(errInterrupted, lines.Err())
}

// approveJobCall approves the call of a wait. Psych holds a tool's next call after an unknown outcome, but the job's model never
// repeats a write. A retried message streams its earlier waits again, so a rejected approval is no error. If a wait stays open,
// its chat counts as lost.
func approveJobCall(ctx context.Context, to *hop, wait gjson.Result) {
	body := fmt.Sprintf(`{"call_id":%q}`, wait.Get("call_id").Str)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, to.origin+"/v1/runs/"+wait.Get("run_id").Str+"/approve", strings.NewReader(body))
	if err != nil {
		return
	}
	request.Header = http.Header{"Authorization": {"Bearer " + to.token}, "Content-Type": {"application/json"}}
	if response, err := to.client.Do(request); err == nil {
		response.Body.Close()
	}
}
