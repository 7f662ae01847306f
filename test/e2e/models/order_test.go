package models_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	conversations "github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// writtenSchema and shuffledSchema are equal, and neither is sorted.
const (
	writtenSchema  = `{"type":"object","properties":{"reasoning":{"type":"string"},"answer":{"enum":["low","medium","high"]}},"required":["reasoning","answer"]}`
	shuffledSchema = `{"required":["answer","reasoning"],"type":"object","properties":{"answer":{"enum":["medium","high","low"]},"reasoning":{"type":"string"}}}`
	gradedAnswer   = `{"reasoning":"r","answer":"low"}`
)

type grade struct {
	Reasoning string `json:"reasoning"`
	Answer    string `json:"answer"`
}

// grader is a model whose every request is answered with gradedAnswer, after one call of the tool that the user's latest
// message names, if it has the form "call NAME".
func grader(t *testing.T) *mcptest.Model {
	m := mcptest.NewModel(t)
	m.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		last := request.Messages[len(request.Messages)-1]
		name, isCall := strings.CutPrefix(last.Content, "call ")
		if !isCall {
			return mcptest.Say(gradedAnswer)
		}
		arguments := gradedAnswer
		if name == "helper" {
			arguments = `{"task":"grade"}`
		}
		return mcptest.Ask(mcptest.ModelCall{ID: fmt.Sprint("c", len(request.Messages)), Name: name, Arguments: arguments})
	})
	return m
}

func lastRequest(m *mcptest.Model) mcptest.ModelRequest {
	requests := m.Requests()
	return requests[len(requests)-1]
}

func schemaOf(request mcptest.ModelRequest, name string) string {
	at := slices.IndexFunc(request.Tools, func(tool mcptest.ModelTool) bool { return tool.Name == name })
	if at < 0 {
		return "no tool " + name
	}
	return string(request.Tools[at].Parameters)
}

func waitUntilCompleted(t testing.TB, run *psych.Run, err error) string {
	t.Helper()
	testfail.On(t, err)
	result, err := run.Wait(t.Context())
	testfail.On(t, err)
	if result.State != journal.StateCompleted {
		t.Fatalf("the Run is %s", result.State)
	}
	return run.ID()
}

func runToEnd(t testing.TB, runtime *psych.Runtime, version spec.Version, input string, options ...psych.StartOption) string {
	t.Helper()
	run, err := runtime.Start(t.Context(), harness.Acme, version, input, options...)
	return waitUntilCompleted(t, run, err)
}

func TestOrder_EveryAPIReceivesWhatTheAuthorWrote(t *testing.T) {
	apis := map[string]func(*mcptest.Model) psych.Model{
		"chat completions": func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.URL()}.OpenAI() },
		"responses":        func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.URL()}.OpenAIResponses() },
		"messages":         func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.AnthropicURL()}.Anthropic() },
	}
	for api, connect := range apis {
		t.Run(api, func(t *testing.T) {
			server := mcptest.NewServer(t, mcptest.Tools(
				mcptest.Tool{Name: "z", InputSchema: strings.ReplaceAll(writtenSchema, ",", ", ")},
				mcptest.Tool{Name: "a", InputSchema: `{"type":"object","properties":{"z":{"type":"array"},"a":{}}}`},
			))
			host := psych.NewTool("grade", "Grades.", func(context.Context, psych.Scope, grade) (string, error) { return "", nil })
			m := grader(t)
			runtime := harness.Start(t, psych.Options{Model: connect(m), MCP: &psych.MCP{}, Tools: []psych.HostTool{host}})

			runToEnd(t, runtime, harness.Agent(t, func(s *spec.Spec) { s.Tools = []string{"grade"} }, harness.ServerSpec(server)), "hi")
			request := lastRequest(m)
			if request.Tools[0].Name != "crm__a" || request.Tools[1].Name != "crm__z" {
				t.Errorf("the tools are not sorted by name: %s", request.Body)
			}
			for name, want := range map[string]string{
				"crm__z": writtenSchema,
				"crm__a": `{"z":{"type":"array","items":{}},"a":{}}`,
				"grade":  `{"reasoning":{"type":"string"},"answer":{"type":"string"}}`,
			} {
				if got := schemaOf(request, name); !strings.Contains(got, want) {
					t.Errorf("%s has the schema %s, want %s", name, got, want)
				}
			}

			derived, err := psych.OutputSchema[grade]()
			testfail.On(t, err)
			runToEnd(t, runtime, harness.Agent(t, func(s *spec.Spec) { s.OutputSchema = derived }), "hi")
			const properties = `"properties":{"reasoning":{"type":"string"},"answer":{"type":"string"}}`
			request = lastRequest(m)
			if !strings.Contains(string(request.Body), properties) || !strings.Contains(request.Messages[0].Content, properties) {
				t.Errorf("the native format or the instructions lack the struct's order: %s", request.Body)
			}
		})
	}
}

func TestOrder_AConversationKeepsItsSpelling(t *testing.T) {
	stores := map[string]func(testing.TB) journal.Store{
		"sqlite": harness.NewStore,
		"memory": func(testing.TB) journal.Store { return journalmemory.New(0) },
	}
	for kind, newStore := range stores {
		t.Run(kind, func(t *testing.T) { checkSpellingIsKept(t, newStore(t)) })
	}
}

func checkSpellingIsKept(t *testing.T, store journal.Store) {
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "grade", InputSchema: writtenSchema}))
	version := harness.Agent(t, nil, harness.ServerSpec(server))
	m := grader(t)
	newNode := func() *psych.Runtime {
		return harness.Start(t, psych.Options{Model: psych.Endpoint{BaseURL: m.URL()}.OpenAI(), MCP: &psych.MCP{}, Store: store})
	}
	expect := func(what, runID, want string) {
		t.Helper()
		if got := schemaOf(lastRequest(m), "crm__grade"); got != want {
			t.Errorf("%s sent %s, want %s", what, got, want)
		}
		turn, err := rebuild.Request(t.Context(), store, runID, rebuild.Last)
		testfail.On(t, err)
		at := slices.IndexFunc(turn.Tools, func(tool rebuild.Tool) bool { return tool.Name == "crm__grade" })
		if got := string(turn.Tools[at].InputSchema); got != want {
			t.Errorf("%s is shown with %s, want %s", what, got, want)
		}
	}
	first := runToEnd(t, newNode(), version, "hi")

	server.SetTools(mcptest.Tool{Name: "grade", InputSchema: shuffledSchema}, harness.Tool("added", nil))
	node := newNode()
	second := runToEnd(t, node, version, "call crm__added", psych.Following(first))
	expect("the second turn of a follow-up on another node", second, writtenSchema)
	other := runToEnd(t, node, version, "hi")
	expect("a new conversation", other, shuffledSchema)

	moved := harness.Agent(t, nil, spec.Server{Name: "before", URL: mcptest.NewServer(t).URL()}, harness.ServerSpec(server))
	third := runToEnd(t, node, moved, "hi", psych.Following(second))
	expect("a follow-up whose Spec has a new first server", third, writtenSchema)

	changed := strings.Replace(shuffledSchema, `"low"`, `"none"`, 1)
	server.SetTools(mcptest.Tool{Name: "grade", InputSchema: changed})
	fourth := runToEnd(t, newNode(), version, "hi", psych.Following(third))
	expect("a follow-up after a real change", fourth, changed)
}

// The second message is queued while the first waits for the client's tool, so it receives its history later.
func TestOrder_AClientsToolKeepsItsSpelling(t *testing.T) {
	ctx := t.Context()
	m := grader(t)
	runtime := harness.Start(t, psych.Options{
		Model:     psych.Endpoint{BaseURL: m.URL()}.OpenAI(),
		Store:     harness.NewStore(t),
		Approvals: approval.Rules{Selectors: []string{}},
	})
	go func() { _ = runtime.Serve(ctx) }()
	version := harness.Agent(t, func(s *spec.Spec) { s.ClientTools = true })
	send := func(conversationID, input, schema string) string {
		delivered, err := bridge.Engine(runtime).Conversations.Send(ctx, conversations.Message{
			Conversation: conversationID,
			Request: admission.Request{
				Scope:       harness.Acme,
				Version:     version,
				Input:       input,
				ClientTools: []journal.ClientTool{{Name: "grade", InputSchema: json.RawMessage(schema)}},
			},
		})
		testfail.On(t, err)
		return delivered.RunID
	}
	first := send("", "call client__grade", writtenSchema)
	waiting, err := runtime.Wait(ctx, first)
	testfail.On(t, err)
	send(first, "hi", shuffledSchema)
	returned := agentrun.Decision{Action: waitkind.Return, CallID: waiting.Waits[0].CallID, Result: "ok"}
	testfail.On(t, agentrun.RunsOf(bridge.Engine(runtime)).Recorder("ann").Record(ctx, first, returned))
	for i, request := range m.WaitFor(3) {
		if got := schemaOf(request, "client__grade"); got != writtenSchema {
			t.Errorf("request %d has %s, want %s", i+1, got, writtenSchema)
		}
	}
}

const orderedSpec = `name: agent
model: {model: m}
output_schema: &schema
  type: object
  properties:
    reasoning: {type: string}
    answer: {enum: [low, medium, high]}
  required: [reasoning, answer]
agents:
  - {name: helper, description: Helps., spec: {name: helper, model: {model: m}, output_schema: *schema}}
`

// otherOrder returns the Spec of orderedSpec with the properties of its schemas swapped.
func otherOrder(t *testing.T) (version spec.Version, schema string) {
	const reasoning, answer = "    reasoning: {type: string}\n", "    answer: {enum: [low, medium, high]}\n"
	version, err := psych.ParseSpec("agent.yaml", []byte(strings.Replace(orderedSpec, reasoning+answer, answer+reasoning, 1)))
	testfail.On(t, err)
	return version, `{"type":"object","properties":{"answer":{"enum":["low","medium","high"]},"reasoning":{"type":"string"}},"required":["reasoning","answer"]}`
}

func expectOutputSchema(t *testing.T, what string, requests []mcptest.ModelRequest, count int, want string) {
	t.Helper()
	if len(requests) != count {
		t.Errorf("%s made %d requests, want %d", what, len(requests), count)
	}
	for _, request := range requests {
		if instructions := request.Messages[0].Content; !strings.Contains(instructions, want) {
			t.Errorf("%s sent %s, want %s", what, instructions, want)
		}
	}
}

// Two Specs with one Version share a store, and each Run executes on a node that has only its journal.
func TestOrder_OutputSchemaSurvivesTheJournal(t *testing.T) {
	written, err := psych.ParseSpec("agent.yaml", []byte(orderedSpec))
	testfail.On(t, err)
	swapped, swappedSchema := otherOrder(t)
	if written.Hash() != swapped.Hash() {
		t.Fatal("the order changed the Version")
	}
	store := harness.NewStore(t)
	failing := mcptest.NewModel(t)
	failing.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
		return mcptest.ModelFailure(http.StatusUnauthorized, "no")
	})
	first := harness.Start(t, psych.Options{Model: psych.Endpoint{BaseURL: failing.URL()}.OpenAI(), Store: store})
	m := grader(t)
	second := harness.Start(t, psych.Options{Model: psych.Endpoint{BaseURL: m.URL()}.OpenAI(), Store: store})

	for schema, version := range map[string]spec.Version{writtenSchema: written, swappedSchema: swapped} {
		before := len(m.Requests())
		id, err := first.Admit(t.Context(), harness.Acme, version, "call helper")
		testfail.On(t, err)
		run, err := second.Resume(t.Context(), id)
		waitUntilCompleted(t, run, err)
		expectOutputSchema(t, "a resumed Run and its sub-agent", m.Requests()[before:], 3, schema)

		turn, err := rebuild.Request(t.Context(), store, id, 1)
		testfail.On(t, err)
		if string(turn.Settings.OutputSchema) != schema {
			t.Errorf("the request is shown with %s, want %s", turn.Settings.OutputSchema, schema)
		}

		failed, err := first.Start(t.Context(), harness.Acme, version, "hi")
		testfail.On(t, err)
		harness.Follow(t, failed)
		before = len(m.Requests())
		run, err = second.Retry(t.Context(), failed.ID(), spec.Version{})
		waitUntilCompleted(t, run, err)
		expectOutputSchema(t, "a retry", m.Requests()[before:], 1, schema)
	}
}

func TestOrder_PublishedSpecsKeepTheirOrder(t *testing.T) {
	ctx := t.Context()
	store := harness.NewStore(t)
	newAdmin := func() admin.Client {
		return harness.Start(t, psych.Options{Model: harness.ByInput(), Store: store}).Admin()
	}
	client := newAdmin()
	put := func(version spec.Version, etag string) {
		t.Helper()
		_, err := client.PutSpec(ctx, admin.Platform, version, etag)
		testfail.On(t, err)
	}
	// expect checks the publishing node, and one that starts afterwards.
	expect := func(what, want string) {
		t.Helper()
		for _, reader := range []admin.Client{client, newAdmin()} {
			usable, _, err := reader.UsableSpecs(admin.Platform, admin.Page{})
			testfail.On(t, err)
			shown, err := reader.Spec(ctx, admin.Platform, "agent")
			testfail.On(t, err)
			version := usable[0].Version
			helper, _ := version.Agent("helper")
			if string(version.Spec().OutputSchema) != want || string(helper.Spec().OutputSchema) != want || strings.Count(string(shown.Definition), want) != 2 {
				t.Errorf("%s: Runs get %s, and the definition is %s; want %s", what, version.Spec().OutputSchema, shown.Definition, want)
			}
			if shown.Version != version.Hash() {
				t.Errorf("%s: the Version is shown as %s, want %s", what, shown.Version, version.Hash())
			}
		}
	}
	written, err := psych.ParseSpec("agent.yaml", []byte(orderedSpec))
	testfail.On(t, err)
	swapped, swappedSchema := otherOrder(t)
	sorted, err := psych.ParseSpec("agent.json", written.Canonical())
	testfail.On(t, err)
	sortedSchema := string(sorted.Spec().OutputSchema)

	put(swapped, "")
	expect("the first publication", swappedSchema)
	put(sorted, "*")
	expect("a sorted one", sortedSchema)
	put(written, "*")
	expect("a new order", writtenSchema)
	put(harness.Agent(t, nil), "*")
	_, err = client.RollbackSpec(ctx, admin.Platform, "agent", written.Hash(), "*")
	testfail.On(t, err)
	expect("a rollback", writtenSchema)

	var history []string
	for page := (admin.Page{Limit: 2}); ; {
		versions, next, err := client.SpecVersions(ctx, admin.Platform, "agent", page)
		testfail.On(t, err)
		for _, one := range versions {
			var definition struct {
				OutputSchema json.RawMessage `json:"output_schema"`
			}
			testfail.On(t, json.Unmarshal(one.Definition, &definition))
			history = append(history, string(definition.OutputSchema))
		}
		if next == "" {
			break
		}
		page.After = next
	}
	if want := []string{writtenSchema, "", writtenSchema, sortedSchema, swappedSchema}; !slices.Equal(history, want) {
		t.Errorf("the history has %q, want %q", history, want)
	}
}
