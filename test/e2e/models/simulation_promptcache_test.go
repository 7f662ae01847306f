package models_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/tracecontext"
	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
)

const keepsCache = "each request starts with the previous one"

// prompt is a request as each API sends it.
type prompt struct {
	runID string
	// tools and compaction hold the only changes that may invalidate the cache.
	tools      []string
	compaction journal.Compaction
	// texts has the tools, instructions and messages by API, without cache markers and closing brackets.
	texts map[string]string
}

// checkPromptCache compares a request with the previous one of its conversation, which another runtime may have sent.
func (s *simulation) checkPromptCache(ctx context.Context, request model.Request) {
	if request.ServerErrors == 1 {
		return // it is a probe or a simpler request, and the next one is whole again or follows a compaction
	}
	run, _ := tracecontext.RunFrom(ctx)
	thread, now := run.Started.Conversation, prompt{runID: run.ID, texts: promptTexts(s.t, request)}
	if thread == "" || run.Started.Parent != nil {
		thread = run.ID
	}
	for _, tool := range request.Tools {
		now.tools = append(now.tools, tool.Name)
	}
	slices.Sort(now.tools)
	records, err := s.options.Store.Read(ctx, run.ID, 0)
	state, _ := journal.Fold(slices.Values(records))
	if err != nil || state == nil {
		return // the runtime is closing
	}
	now.compaction = state.Compaction
	s.mu.Lock()
	defer s.mu.Unlock()
	before, found := s.prompts[thread]
	if ctx.Err() != nil {
		return // it may be older than that one
	}
	if s.prompts[thread] = now; !found || before.compaction != now.compaction || !slices.Equal(before.tools, now.tools) {
		return
	}
	for api, text := range now.texts {
		if at := commonPrefix(before.texts[api], text); at < len(before.texts[api]) {
			from := max(at-80, 0)
			s.t.Errorf("%s: on %s, %s sent\n%.200s\nand then %s sent\n%.200s", keepsCache, api, before.runID, before.texts[api][from:], run.ID, text[from:])
		}
	}
	if before.runID != run.ID {
		s.cachedFollowUps++
	}
}

func commonPrefix(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// bodyRecorder is a transport that keeps the body of a request, and rejects the key.
type bodyRecorder struct{ body string }

func (r *bodyRecorder) RoundTrip(request *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(request.Body)
	r.body = string(body)
	return &http.Response{StatusCode: http.StatusUnauthorized, Body: http.NoBody, Request: request}, err
}

// promptTexts encodes a request with each client, in the order in which providers cache its parts.
func promptTexts(t testing.TB, request model.Request) map[string]string {
	recorder := &bodyRecorder{}
	options := endpoint.Options{BaseURL: "http://127.0.0.1/v1", Client: &http.Client{Transport: recorder}, Attempts: 1}
	chat, _ := openai.New(options)
	responses, _ := openai.NewResponses(options)
	messages, _ := anthropic.New(options)
	texts := map[string]string{}
	for api, port := range map[string]model.Port{"Chat Completions": chat, "Responses": responses, "Messages": messages} {
		recorder.body = ""
		if _, err := port.Generate(context.Background(), request, func(string) {}); recorder.body == "" {
			t.Errorf("%s sent no request: %v", api, err)
		}
		var text strings.Builder
		for _, member := range gjson.GetMany(recorder.body, "tools", "system", "instructions", "messages", "input") {
			text.WriteString(member.Raw)
		}
		texts[api] = strings.TrimRight(strings.ReplaceAll(text.String(), `,"cache_control":{"type":"ephemeral"}`, ""), "]}")
	}
	return texts
}

// reordered returns the servers' tools in a new order, and with other spellings of the same schema.
func (s *simulation) reordered() []mcptest.Tool {
	tools := slices.Clone(s.tools)
	s.random.Shuffle(len(tools), func(i, j int) { tools[i], tools[j] = tools[j], tools[i] })
	for i := range tools {
		tools[i].InputSchema = pick(s.random,
			`{"type":"object","properties":{"id":{"type":"string"},"caller":{"type":"string"}},"required":["id","caller"],"additionalProperties":true}`,
			`{"additionalProperties": true, "required": ["caller", "id"], "properties": {"caller": {"type": "string"}, "id": {"type": "string"}}, "type": "object"}`)
	}
	return tools
}
