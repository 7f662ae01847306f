package bench_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// The tenants of a distantNode. Each one's token is its name.
const (
	freeTenant     = "free"
	budgetedTenant = "budgeted"
)

// distantNode is a runtime with its HTTP API, whose PostgreSQL server is behind a relay.
type distantNode struct {
	t      testing.TB
	relay  *nettest.PostgresRelay
	origin string
	// full selects the sizes of a real measurement.
	full bool
	// respond is the model of the current sample.
	respond atomic.Pointer[func(model.Request) model.Response]
}

// Generate implements [model.Port].
func (n *distantNode) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	response := (*n.respond.Load())(request)
	response.Usage = model.Usage{Input: new(int64(100)), Output: new(int64(10))}
	return response, nil
}

func startDistantNode(t testing.TB) *distantNode {
	n := &distantNode{t: t, relay: nettest.NewPostgresRelay(t, postgrestest.Start(t).Database())}
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	store, err := postgres.Open(ctx, n.relay.URL)
	must(t, err)
	runtime, err := psych.New(psych.Options{
		Store: store, Model: psych.UseModel(n), Approvals: approval.Rules{Selectors: []string{}},
		Tools:   []psych.HostTool{psych.NewTool("tick", "", func(context.Context, psych.Scope, struct{}) (string, error) { return "", nil })},
		Tenants: map[string]psych.Tenant{budgetedTenant: {Budget: model.Budget{Daily: model.Allowance{MaxTokens: new(int64(1e12))}}}},
	})
	must(t, err)
	free, specs := psych.Scope{Tenant: freeTenant, Principal: "ann"}, distantSpecs(t)
	_, err = runtime.AgentMemory(free, "notes").Replace(ctx, "MEMORY.md", []byte("Ann prefers tea."), psych.MemoryOptions{})
	must(t, err)
	server := httptest.NewServer(httpapi.New(httpapi.Options{
		Runtime: runtime, Specs: func() map[string]spec.Version { return specs }, Rate: 1 << 20, Burst: 1 << 20,
		Access: access.Known{freeTenant: {Scope: free}, budgetedTenant: {Scope: psych.Scope{Tenant: budgetedTenant, Principal: "ann"}}},
	}))
	var serving sync.WaitGroup
	serving.Go(func() { _ = runtime.Serve(ctx) })
	t.Cleanup(func() {
		server.Close()
		stop()
		serving.Wait()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = runtime.Close(ctx)
		_ = store.Close()
	})
	n.origin = server.URL
	return n
}

func distantSpecs(t testing.TB) map[string]spec.Version {
	none, versions := spec.Model{Model: "none"}, map[string]spec.Version{}
	for _, definition := range []spec.Spec{
		{Name: "plain", Tools: []string{"tick"}},
		{Name: "featured", Tools: []string{"tick"}, Memory: &spec.Memory{Name: "notes"}, Skills: unusedSkills(10), Context: []string{"time", "user", "metadata"}},
		{Name: "lead", Agents: []spec.Agent{{Name: "worker", Description: "Works.", Spec: &spec.Spec{Name: "worker", Model: none}}}},
	} {
		definition.Model = none
		version, err := spec.New(definition)
		must(t, err)
		versions[definition.Name] = version
	}
	return versions
}

// post sends a request, and returns the response, which must contain want.
func (n *distantNode) post(tenant, path, thread, body, want string) string {
	request, _ := http.NewRequestWithContext(n.t.Context(), http.MethodPost, n.origin+path, strings.NewReader(body))
	request.Header = http.Header{
		"Authorization": {"Bearer " + tenant}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}, "Psych-Thread": {thread},
	}
	response, err := (&http.Client{Timeout: 2 * time.Minute}).Do(request)
	if err != nil {
		n.t.Error(err)
		return ""
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || !strings.Contains(string(text), want) {
		n.t.Errorf("%s: the Run did not complete: %s %s, %v", path, response.Status, text, err)
	}
	return string(text)
}

// run starts a Run, waits until it has completed, and returns its ID.
func (n *distantNode) run(tenant, name string) string {
	return gjson.Get(n.post(tenant, "/v1/runs", "", fmt.Sprintf(`{"spec":%q,"input":"go","wait":true}`, name), `"completed"`), "run_id").String()
}

// untilRequest returns the interval from the call of send to the model request, which must have the given number of
// user messages.
func (n *distantNode) untilRequest(messages int, send func()) interval {
	var requested atomic.Pointer[time.Time]
	n.respond.Store(new(func(request model.Request) model.Response {
		requested.Store(new(time.Now()))
		users := slices.DeleteFunc(slices.Clone(request.Messages), func(m model.Message) bool { return m.Role != model.RoleUser })
		if len(users) < messages {
			n.t.Errorf("the model request has %d user messages, want %d", len(users), messages)
		}
		return model.Response{Text: "ok"}
	}))
	from := time.Now()
	if send(); requested.Load() == nil {
		n.t.Fatal("the model received no request")
	}
	return interval{from, *requested.Load()}
}

// selectOne is exactly one round trip.
func (n *distantNode) selectOne() func() interval {
	connection, err := pgx.Connect(n.t.Context(), n.relay.URL)
	must(n.t, err)
	n.t.Cleanup(func() { _ = connection.Close(context.Background()) })
	return func() interval {
		from := time.Now()
		_, err := connection.Exec(n.t.Context(), "SELECT 1")
		must(n.t, err)
		return interval{from, time.Now()}
	}
}

func (n *distantNode) start(name string) func() interval {
	return func() interval { return n.untilRequest(1, func() { n.run(freeTenant, name) }) }
}

// conversation starts a conversation. Each sample is a further message.
func (n *distantNode) conversation(name string) func() interval {
	id, sent := "", 1
	n.untilRequest(sent, func() { id = n.run(freeTenant, name) })
	return func() interval {
		sent++
		return n.untilRequest(sent, func() {
			n.post(freeTenant, "/v1/conversations/"+id+"/messages", "", `{"input":"more","wait":true}`, `"completed"`)
		})
	}
}

// threadProtocol is a protocol in which a client continues a thread.
type threadProtocol struct {
	name, path string
	// body has the placeholders THREAD, UNIQUE and MESSAGES, and message has ID, ROLE and TEXT.
	body, message, completed string
}

var threadProtocols = []threadProtocol{
	{"OpenAI", "/v1/chat/completions", `{"model":"plain","stream":true,"messages":MESSAGES}`, `{"role":"ROLE","content":"TEXT"}`, `"finish_reason":"stop"`},
	{"AG-UI", "/v1/specs/plain/ag-ui", `{"threadId":"THREAD","runId":"UNIQUE","messages":MESSAGES}`, `{"id":"ID","role":"ROLE","content":"TEXT"}`, `"type":"success"`},
	{
		"AI SDK", "/v1/specs/plain/ai-sdk", `{"id":"THREAD","messages":MESSAGES}`,
		`{"id":"ID","role":"ROLE","parts":[{"type":"text","text":"TEXT"}]}`, `"finishReason":"stop"`,
	},
	{
		"A2A", "/a2a/plain",
		`{"jsonrpc":"2.0","id":1,"method":"SendStreamingMessage","params":{"message":{"messageId":"UNIQUE","contextId":"THREAD","role":"ROLE_USER","parts":[{"text":"go"}]}}}`,
		`{}`, "TASK_STATE_COMPLETED",
	},
}

// thread starts a thread. Each sample is a further message, which the client sends with its history.
func (n *distantNode) thread(p threadProtocol) func() interval {
	thread, history := rand.Text(), []json.RawMessage{}
	add := func(role, text string) {
		history = append(history, json.RawMessage(strings.NewReplacer("ID", fmt.Sprint("m", len(history)), "ROLE", role, "TEXT", text).Replace(p.message)))
	}
	send := func() interval {
		add("user", fmt.Sprint("message ", len(history)))
		messages, err := json.Marshal(history)
		must(n.t, err)
		add("assistant", "ok")
		body := strings.NewReplacer("THREAD", thread, "UNIQUE", rand.Text(), "MESSAGES", string(messages)).Replace(p.body)
		return n.untilRequest(len(history)/2, func() { n.post(freeTenant, p.path, thread, body, p.completed) })
	}
	send()
	return send
}

// betweenRequests executes a Run whose model makes one call. It returns the interval from the last response before
// the call's result to the request that has the result. A sub-agent's model takes childTime.
func (n *distantNode) betweenRequests(tenant, name string, call model.ToolCall, childTime time.Duration) interval {
	var from, to atomic.Pointer[time.Time]
	n.respond.Store(new(func(request model.Request) model.Response {
		switch last := request.Messages[len(request.Messages)-1]; {
		case last.Role == model.RoleTool:
			if to.Store(new(time.Now())); last.Failed {
				n.t.Errorf("the call failed: %s", last.Text)
			}
			return model.Response{Text: "ok"}
		case strings.Contains(last.Text, "subtask"):
			time.Sleep(childTime)
			from.Store(new(time.Now()))
			return model.Response{Text: "done"}
		}
		from.Store(new(time.Now()))
		return model.Response{ToolCalls: []model.ToolCall{call}}
	}))
	if n.run(tenant, name); to.Load() == nil {
		n.t.Fatal("the model received no result")
	}
	return interval{*from.Load(), *to.Load()}
}

func (n *distantNode) toolTurn(tenant string) func() interval {
	return func() interval {
		return n.betweenRequests(tenant, "plain", model.ToolCall{ID: "1", Name: "tick", Arguments: "{}"}, 0)
	}
}

func (n *distantNode) childEnd(childTime time.Duration) func() interval {
	return func() interval {
		return n.betweenRequests(freeTenant, "lead", model.ToolCall{ID: "1", Name: "worker", Arguments: `{"task":"subtask"}`}, childTime)
	}
}

// burst starts Runs simultaneously. The model responds once it has the requests of all.
func (n *distantNode) burst() func() interval {
	runs := int64(3)
	if n.full {
		runs = 32
	}
	return func() interval {
		var requests atomic.Int64
		sample, all := interval{from: time.Now()}, make(chan struct{})
		n.respond.Store(new(func(model.Request) model.Response {
			if requests.Add(1) == runs {
				sample.to = time.Now()
				close(all)
			}
			select {
			case <-all:
			case <-n.t.Context().Done():
			}
			return model.Response{Text: "ok"}
		}))
		var clients sync.WaitGroup
		for range runs {
			clients.Go(func() { n.run(budgetedTenant, "plain") })
		}
		if clients.Wait(); requests.Load() != runs {
			n.t.Fatalf("the model received %d requests, want %d", requests.Load(), runs)
		}
		<-all
		return sample
	}
}

// unusedSkills returns skills with a description of 250 bytes, 8 KB of instructions and one other file.
func unusedSkills(count int) (skills []spec.Skill) {
	for i := range count {
		skills = append(skills, spec.Skill{Files: map[string]spec.SkillFile{
			"SKILL.md": {Text: fmt.Sprintf("---\nname: procedure-%d\ndescription: %s\n---\n%s",
				i, strings.Repeat("Use it for such a task. ", 10)+"Not else.", strings.Repeat("Do this step. ", 570))},
			"references/notes.md": {Text: strings.Repeat(fmt.Sprint("note ", i), 1000)},
		}})
	}
	return skills
}
