package bench_test

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// sharedNode is a server with several tenants, together with its model and its MCP server. A Run's input names a task:
// "reply" needs no tool, "wait" has the model wait for proceed, and any other task calls the tool of that name.
type sharedNode struct {
	*hop
	db       *sql.DB
	toolsURL string
	serial   atomic.Int64
	// arrivals maps an input to the channel that receives the time of its Run's last model request.
	arrivals sync.Map
	// stalled and waiting signal that a call has stalled, and that a model request waits for proceed.
	stalled, waiting, proceed chan struct{}
}

// errThrottled means that the server responded with 429 or 503, as it may to a busy tenant.
var errThrottled = errors.New("throttled")

func startSharedNode(t testing.TB, binary string, database *databaseServer, n neighbour) *sharedNode {
	s := &sharedNode{stalled: make(chan struct{}, 1), waiting: make(chan struct{}, 1), proceed: make(chan struct{})}
	model, tools := httptest.NewServer(http.HandlerFunc(s.serveModel)), httptest.NewServer(s.toolHandler())
	t.Cleanup(model.Close)
	t.Cleanup(tools.Close)
	s.toolsURL = tools.URL + "/tools"

	file := filepath.Join(t.TempDir(), "psych.db")
	store, driver, source := "sqlite:"+file, "sqlite", file+"?_pragma=cache_size(-200000)&_pragma=busy_timeout(60000)"
	if !n.sqlite {
		store = database.Database()
		driver, source = "pgx", store+"?search_path=psych_journal"
	}
	var tokens strings.Builder
	for _, one := range [][3]string{
		{"quiet", "quiet"}, {"ordinary", "ordinary"}, {"noisy", "noisy", "admin"}, {"backend", "noisy", "delegate"}, {"noisy2", "noisy2"}, {"noisy3", "noisy3"},
	} {
		fmt.Fprintf(&tokens, "- {sha256: \"%x\", tenant: %s, principal: %s, roles: [%s]}\n", sha256.Sum256([]byte("psych_"+one[0])), one[1], one[0], one[2])
	}
	s.hop = startServerFor(t, binary, tokens.String(), fmt.Sprintf("store: %q\ntoken_store: memory\nmodel: {api: openai, base_url: %q}\n%s", store, model.URL, n.config),
		fmt.Sprintf("mcp_servers: [{name: s, url: %q, preload: true}]", s.toolsURL))
	var err error
	s.db, err = sql.Open(driver, source)
	must(t, err)
	t.Cleanup(func() { _ = s.db.Close() })
	return s
}

func (s *sharedNode) exec(t testing.TB, statement string) {
	t.Helper()
	_, err := s.db.ExecContext(t.Context(), statement)
	must(t, err)
}

// do sends a request with the token of a user. header holds names and values.
func (s *sharedNode) do(ctx context.Context, user, method, path, body string, header ...string) ([]byte, error) {
	fields, as := http.Header{"Content-Type": {"application/json"}}, *s.hop
	for i := 0; i < len(header); i += 2 {
		fields.Set(header[i], header[i+1])
	}
	as.token = "psych_" + user
	got, err := as.send(ctx, method, path, fields, body)
	if err != nil && (strings.Contains(err.Error(), ": 429 ") || strings.Contains(err.Error(), ": 503 ")) {
		err = fmt.Errorf("%w: %w", errThrottled, err)
	}
	return got, err
}

// discard reads a large response without keeping it, because the garbage would delay the quiet tenant's client and the
// model, which are in this process too.
func (s *sharedNode) discard(ctx context.Context, user, path string) (size int64, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.origin+path, nil)
	if err != nil {
		return 0, err
	}
	request.Header.Set("Authorization", "Bearer psych_"+user)
	response, err := s.client.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return io.Copy(io.Discard, response.Body)
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return 0, errThrottled
	default:
		return 0, fmt.Errorf("GET %s: %s", path, response.Status)
	}
}

// runStatus is the response to a start.
type runStatus struct {
	ID     string `json:"run_id"`
	Status string
	body   []byte
}

// start starts a Run. A delegate names a principal.
func (s *sharedNode) start(ctx context.Context, user, principal, task string, wait bool) (run runStatus, err error) {
	var header []string
	if principal != "" {
		header = []string{"Psych-Principal", principal}
	}
	run.body, err = s.do(ctx, user, http.MethodPost, "/v1/runs", fmt.Sprintf(`{"spec":"dev","input":"task:%s","wait":%t}`, task, wait), header...)
	if err == nil {
		err = json.Unmarshal(run.body, &run)
	}
	return run, err
}

// complete executes an ordinary Run, which calls one tool.
func (s *sharedNode) complete(ctx context.Context, user, principal string) error {
	run, err := s.start(ctx, user, principal, "small", true)
	if err == nil && run.Status != "completed" {
		err = fmt.Errorf("a Run of %s did not complete: %.400s", user, run.body)
	}
	return err
}

// startWaiting starts a Run of the noisy tenant, and returns its ID once its model request waits.
func (s *sharedNode) startWaiting(t testing.TB) string {
	run, err := s.start(t.Context(), "noisy", "", "wait", false)
	must(t, err)
	s.await(t, s.waiting, "a model request")
	return run.ID
}

func (s *sharedNode) await(t testing.TB, signal <-chan struct{}, what string) {
	select {
	case <-signal:
	case <-time.After(time.Minute):
		t.Fatalf("timed out waiting for %s", what)
	}
}

// reachModel starts a Run and returns when the model received its last request.
func (s *sharedNode) reachModel(ctx context.Context, user, task string) (time.Time, error) {
	task, arrival := fmt.Sprint(task, ":", s.serial.Add(1)), make(chan time.Time, 1)
	s.arrivals.Store("task:"+task, arrival)
	if _, err := s.start(ctx, user, "", task, false); err != nil {
		return time.Time{}, err
	}
	select {
	case at := <-arrival:
		return at, nil
	case <-ctx.Done():
		return time.Time{}, ctx.Err()
	}
}

var taskInput = regexp.MustCompile(`task:([a-z]+)(:\d+)?`)

// toolOutput starts the result of each successful call.
const toolOutput = "tool output"

func (s *sharedNode) serveModel(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a truncated body has no task
	input, text := taskInput.FindStringSubmatch(string(body)), string(body)
	delta, reason := `"content":"done"`, "stop"
	switch {
	case input == nil:
		http.Error(w, "the request names no task", http.StatusBadRequest)
		return
	case input[1] == "wait":
		signal(s.waiting)
		select {
		case <-s.proceed:
		case <-r.Context().Done():
		}
	case input[1] == "reply", strings.Contains(text, toolOutput):
		if arrival, ok := s.arrivals.LoadAndDelete(input[0]); ok {
			arrival.(chan time.Time) <- time.Now()
		}
	case !strings.Contains(text, `"tool_call_id"`):
		delta, reason = `"tool_calls":[{"index":0,"id":"c","type":"function","function":{"name":"s__`+input[1]+`","arguments":"{}"}}]`, "tool_calls"
	default:
		http.Error(w, "the call failed", http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	fmt.Fprintf(w, `data: {"choices":[{"index":0,"delta":{"role":"assistant",%s},"finish_reason":%q}],`+
		`"usage":{"prompt_tokens":%d,"completion_tokens":1}}`+"\n\ndata: [DONE]\n\n", delta, reason, len(body)/4)
}

func signal(to chan<- struct{}) {
	select {
	case to <- struct{}{}:
	default:
	}
}

func (s *sharedNode) toolHandler() http.Handler {
	server, tools := newStub(), `{"name":"write","inputSchema":{"type":"object"}}`
	results := map[string]string{}
	for name, size := range map[string]int{"small": 100, "large": 1_000_000, "stall": 5_000_000} {
		tools += `,{"name":"` + name + `","inputSchema":{"type":"object"},"annotations":{"readOnlyHint":true}}`
		results[name] = `{"resultType":"complete","content":[{"type":"text","text":"` + toolOutput + strings.Repeat(" 123456789", size/10) + `"}]}`
	}
	server.lists["/tools"] = listOf(tools, "private")
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var call struct{ ID json.RawMessage }
		switch name := r.Header.Get("Mcp-Name"); {
		case r.Header.Get("Mcp-Method") != "tools/call":
			server.ServeHTTP(w, r)
		case json.NewDecoder(r.Body).Decode(&call) != nil:
			w.WriteHeader(http.StatusBadRequest)
		case name == "stall":
			signal(s.stalled)
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s`, call.ID, results[name][:len(results[name])-100])
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		default:
			server.respond(w, call.ID, results[name])
		}
	})
}
