package policy_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func must[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// difference describes the first line in which two values differ as indented JSON, or returns "". It ignores the
// digests of parts, which a model does not receive.
func difference(want, got any) string {
	lines := func(value any) []string {
		encoded, _ := json.MarshalIndent(value, "", " ")
		return strings.Split(partDigest.ReplaceAllString(string(encoded), ""), "\n")
	}
	a, b := append(lines(want), "the end"), append(lines(got), "the end")
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Sprintf("%s\n-%.500s\n+%.500s", strings.Join(a[max(i-5, 0):i], "\n"), a[i], b[i])
		}
	}
	return ""
}

var partDigest = regexp.MustCompile(`,\s*"digest": "part-\w+"`)

// complete runs an agent to completion and returns the Run's ID.
func complete(t testing.TB, runtime *psych.Runtime, scope psych.Scope, version spec.Version, input string, options ...psych.StartOption) string {
	t.Helper()
	run := must(runtime.Start(t.Context(), scope, version, input, options...))(t)
	if result := must(run.Wait(t.Context()))(t); result.State != journal.StateCompleted {
		t.Fatalf("the Run is %s", result.State)
	}
	return run.ID()
}

// wireRequest is the part of a request that all APIs can express.
type wireRequest struct {
	Model    string
	Messages []mcptest.ModelMessage
	Tools    []mcptest.ModelTool
}

func asReceived(turn *rebuild.Turn) wireRequest {
	wire := wireRequest{Model: turn.Model, Messages: []mcptest.ModelMessage{{Role: "system", Content: turn.Instructions}}}
	for _, message := range turn.Messages {
		one := mcptest.ModelMessage{Role: string(message.Role), Content: message.Text, ToolCallID: message.CallID}
		for _, call := range message.ToolCalls {
			one.ToolCalls = append(one.ToolCalls, mcptest.ModelCall(call))
		}
		wire.Messages = append(wire.Messages, one)
	}
	for _, tool := range turn.Tools {
		wire.Tools = append(wire.Tools, mcptest.ModelTool{Name: tool.Name, Description: tool.Description, Parameters: tool.InputSchema})
	}
	return wire
}

func TestRequest_EqualsWhatTheModelReceived(t *testing.T) {
	apis := map[string]func(*mcptest.Model) psych.Model{
		"chat completions": func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.URL()}.OpenAI() },
		"responses":        func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.URL()}.OpenAIResponses() },
		"messages":         func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.AnthropicURL()}.Anthropic() },
	}
	stores := map[string]func(testing.TB) journal.Store{"sqlite": harness.NewStore, "memory": func(testing.TB) journal.Store { return journalmemory.New(0) }}
	for api, connect := range apis {
		for kind, newStore := range stores {
			t.Run(api+"/"+kind, func(t *testing.T) { checkRebuild(t, connect, newStore(t)) })
		}
	}
}

// checkRebuild runs a conversation with guard notes, large results, compactions, a sub-agent and a follow-up.
func checkRebuild(t *testing.T, connect func(*mcptest.Model) psych.Model, store journal.Store) {
	server := mcptest.NewServer(t, mcptest.Tools(
		harness.Tool("same", nil),
		harness.Tool("page", func(call mcptest.Call) mcptest.Result {
			return mcptest.Text(strings.Repeat(string(call.Arguments), 500))
		}),
		harness.Tool("huge", func(mcptest.Call) mcptest.Result { return mcptest.Text(strings.Repeat("a line\n", 20_000)) }),
	))
	var script []mcptest.ModelAnswer
	ask := func(name, arguments string) {
		script = append(script, mcptest.Ask(mcptest.ModelCall{ID: fmt.Sprint("call_", len(script)), Name: name, Arguments: arguments}))
	}
	for range 4 {
		ask("crm__same", `{}`)
	}
	ask("helper", `{"task":"look"}`)
	ask("crm__same", `{}`)
	script = append(script, mcptest.Say("looked"))
	for i := range 8 {
		ask("crm__page", fmt.Sprintf(`{"q":"%d"}`, i))
	}
	ask("crm__huge", `{}`)
	script = append(script, mcptest.Say("done"))
	ask("clock", `{}`)
	script = append(script, mcptest.Say("done again"))

	var mu sync.Mutex
	var received []wireRequest
	endpoint := mcptest.NewModel(t)
	endpoint.SetContextWindow(8000)
	endpoint.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if len(request.Tools) == 0 {
			return mcptest.Say("a summary")
		}
		mu.Lock()
		defer mu.Unlock()
		for i, message := range request.Messages {
			if message.Content == "null" { // how Chat Completions encodes a response without text
				request.Messages[i].Content = ""
			}
		}
		received = append(received, wireRequest{request.Model, request.Messages, request.Tools})
		return script[len(received)-1]
	})
	clock := psych.NewTool("clock", "Tells the <time>.", func(context.Context, psych.Scope, struct{}) (string, error) { return "noon", nil }).ReadOnly()
	runtime := harness.Start(t, psych.Options{Model: connect(endpoint), MCP: &psych.MCP{}, Store: store, Tools: []psych.HostTool{clock}})
	deferred := harness.ServerSpec(server)
	deferred.Name, deferred.Preload = "archive", new(false)
	version := harness.Agent(t, func(s *spec.Spec) {
		s.Instructions, s.AcceptInstructions, s.Tools = "Be brief.", true, []string{"clock"}
		s.Agents = []spec.Agent{{Name: "helper", Description: "Looks.", Spec: &spec.Spec{
			Name: "helper", Instructions: "Help.", Model: spec.Model{Model: "small"}, MCPServers: s.MCPServers[:1],
		}}}
	}, harness.ServerSpec(server), deferred)
	first := complete(t, runtime, harness.Acme, version, "start", psych.Instructions("Speak French."))
	second := complete(t, runtime, harness.Acme, version, "continue", psych.Following(first))

	var rebuilt []wireRequest
	var turns []*rebuild.Turn
	var collect func(id string)
	collect = func(id string) {
		for _, record := range must(store.Read(t.Context(), id, 0))(t) {
			switch entry := record.Entry.(type) {
			case journal.TurnStarted:
				turn := must(rebuild.Request(t.Context(), store, id, entry.Turn))(t)
				if rebuilt, turns = append(rebuilt, asReceived(turn)), append(turns, turn); len(turn.Missing) > 0 {
					t.Errorf("turn %d lacks: %q", entry.Turn, turn.Missing)
				}
			case journal.ChildFinished:
				collect(entry.Child)
			}
		}
	}
	collect(first)
	collect(second)
	if diff := difference(received, rebuilt); diff != "" || len(received) != len(script) {
		t.Errorf("%d requests were received (-) and rebuilt (+):\n%.4000s", len(received), diff)
	}
	for what, happened := range map[string]func(*rebuild.Turn) bool{
		"a guard's note": func(turn *rebuild.Turn) bool {
			return strings.HasPrefix(turn.Messages[len(turn.Messages)-1].Text, "ok\n\n")
		},
		"a compaction that adds read_tool_output": func(turn *rebuild.Turn) bool {
			return turn.Change != nil && turn.Change.RemovedMessages > 0 && slices.Equal(turn.Change.AddedTools, []string{"read_tool_output"})
		},
		"the Run's instructions": func(turn *rebuild.Turn) bool { return strings.Contains(turn.Instructions, "Speak French.") },
	} {
		if !slices.ContainsFunc(turns, happened) {
			t.Errorf("no turn had %s", what)
		}
	}
}

// portFunc is a model that is implemented by a function.
type portFunc func(model.Request) (model.Response, error)

func (f portFunc) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	return f(request)
}

func TestRequest_ShowsFallbackOmittedAndChangedTools(t *testing.T) {
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("kept", nil), harness.Tool("odd", nil), harness.Tool("old", nil)))
	store := harness.NewStore(t)
	var runtime *psych.Runtime
	runtime = harness.Start(t, psych.Options{MCP: &psych.MCP{}, Store: store, Model: psych.UseModel(portFunc(func(request model.Request) (model.Response, error) {
		switch {
		case len(request.Messages) == 1:
			response := harness.Ask(harness.Call("1", "crm__kept", "{}"))
			response.Parts = []model.Part{{Type: model.PartState, State: json.RawMessage(`"signed reasoning"`)}, {Type: model.PartToolCall}}
			return response, runtime.SetTenants(map[string]psych.Tenant{"acme": {
				Allow: map[string][]string{"crm": {"kept", "odd"}}, Describe: map[string]string{"crm": "Customers."},
			}})
		case request.Model == "m":
			return model.Response{}, errors.New("broken")
		default:
			return model.Response{Text: "done", OmittedTools: []model.OmittedTool{{Name: "crm__odd", Reason: "its schema"}}}, nil
		}
	}))})
	version := harness.Agent(t, func(s *spec.Spec) {
		s.Model.Fallback, s.Model.ExtraBody = &[]spec.Fallback{{Model: "backup"}}, `{"vendor_key":"hunter2"}`
	}, harness.ServerSpec(server))
	id := complete(t, runtime, harness.Acme, version, "start")

	turn := must(rebuild.Request(t.Context(), store, id, rebuild.Last))(t)
	want := &rebuild.Change{KeptMessages: 1, PreviousModel: "m", PreviousInstructions: new("Tool servers:\n- crm"), RemovedTools: []string{"crm__odd", "crm__old"}}
	if diff := difference(want, turn.Change); diff != "" || turn.Model != "backup" || len(turn.OmittedTools) != 1 {
		t.Errorf("turn = %+v; change (-want +got):\n%s", turn, diff)
	}
	if encoded := string(must(json.Marshal(turn))(t)); strings.Contains(encoded, "hunter2") || strings.Contains(encoded, "signed reasoning") {
		t.Errorf("the request reveals extra_body or provider state: %s", encoded)
	}
	for _, n := range []int{0, 3} {
		if _, err := rebuild.Request(t.Context(), store, id, n); !errors.Is(err, rebuild.ErrNoTurn) {
			t.Errorf("turn %d: err = %v", n, err)
		}
	}
}

// olderStore records turns as versions without definitions did.
type olderStore struct{ journal.Store }

func (s olderStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	records = slices.Clone(records)
	for i, record := range records {
		if turn, ok := record.Entry.(journal.TurnStarted); ok {
			records[i].Entry = journal.TurnStarted{Turn: turn.Turn, Tools: turn.Tools, Servers: turn.Servers}
		}
	}
	return s.Store.Append(ctx, id, expected, records)
}

func TestRequest_OlderRunShowsWhatIsKnown(t *testing.T) {
	store := harness.NewStore(t)
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Store: olderStore{store}, Model: psych.UseModel(harness.Play(harness.Say("hi")))})
	version := harness.Agent(t, func(s *spec.Spec) { s.Instructions = "Be brief." }, harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))))
	turn := must(rebuild.Request(t.Context(), store, complete(t, runtime, harness.Acme, version, "start"), 1))(t)
	if turn.Instructions != "Be brief." || turn.Messages[0].Text != "start" || len(turn.Missing) != 2 || !reflect.DeepEqual(turn.Tools, []rebuild.Tool{{Name: "crm__find"}}) {
		t.Errorf("turn = %+v", turn)
	}
}

func TestRequest_SaysThatAnOldRunMayLackNotes(t *testing.T) {
	for version, want := range map[int]bool{behaviour.CountsRepeats: true, behaviour.CountsCalls: false} {
		store := harness.NewStore(t)
		poll := func(id string) model.Response { return harness.Ask(harness.Call(id, "missing", "{}")) }
		port := psych.UseModel(harness.Play(poll("a"), poll("b"), poll("c"), harness.Say("done")))
		runtime := harness.Start(t, psych.Options{Store: earlierReleaseStore{forgetfulStore{store}, version}, Model: port})
		id := complete(t, runtime, harness.Acme, harness.Agent(t, nil), "start")
		for turn, lacksNotes := range map[int]bool{3: false, 4: want} {
			missing := must(rebuild.Request(t.Context(), store, id, turn))(t).Missing
			if strings.Contains(strings.Join(missing, " "), "may lack notes") != lacksNotes {
				t.Errorf("version %d, turn %d: missing is %q", version, turn, missing)
			}
		}
	}
}
