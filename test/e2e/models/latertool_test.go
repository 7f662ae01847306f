package models_test

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

const (
	claudeID = "claude-sonnet-5-6"
	gptID    = "gpt-6.2-sol"
)

var (
	chatAPI      = dialects[0]
	responsesAPI = dialects[1]
	messagesAPI  = dialects[4]

	askForLookup = mcptest.Ask(modelCall("lookup", "{}"))
)

func largeResult() string { return strings.Repeat("a long line\n", 4000) }

func agentWithLookup(id string) string { return "{name: a, tools: [lookup], model: " + id + "}" }

func declaredNames(request mcptest.ModelRequest) (names []string) {
	for _, tool := range request.Tools {
		names = append(names, tool.Name)
	}
	return names
}

// checkSameTools checks that all requests declare the same tools, which end with read_tool_output.
func checkSameTools(t *testing.T, requests []mcptest.ModelRequest) {
	t.Helper()
	for i, request := range requests {
		names := declaredNames(request)
		if slices.Index(names, narrow.ReadToolOutput) != len(names)-1 || !reflect.DeepEqual(request.Tools, requests[0].Tools) {
			t.Errorf("request %d declares %q, and the first %q", i, names, declaredNames(requests[0]))
		}
	}
}

func TestLargeResult_KeepsToolsAndThinking(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		dialect dialect
		id      string
	}{
		{messagesAPI, claudeID},
		{responsesAPI, gptID},
		{responsesAPI, "gpt-5.6"},
		{chatAPI, gptID},
		{chatAPI, "anthropic/" + claudeID},
	} {
		t.Run(test.dialect.name+"/"+test.id, func(t *testing.T) {
			t.Parallel()
			fetch := mcptest.Ask(mcptest.ModelCall{ID: "big", Name: "lookup", Arguments: "{}"})
			read := mcptest.Ask(modelCall(narrow.ReadToolOutput, `{"handle":"big","offset":12000,"limit":11}`))
			mock := test.dialect.start(t, fetch, read, mcptest.Say("Done."))
			rt := newModelRuntime(t, psych.Options{Model: test.dialect.model(mock), Tools: lookupTool(largeResult), Egress: loopback})
			_, err := run(t, rt, modelAcme, agentWithLookup(test.id), "Go.")
			check(t, err)
			checkSameTools(t, mock.Requests())
			final := last(mock.Requests())
			contains(t, last(final.Messages).Content, "a long line")
			if test.dialect.reasons && final.Reasoning != 2 {
				t.Errorf("the reasoning of %d responses was sent back, want 2", final.Reasoning)
			}
		})
	}
}

func TestLaterTool_IsDeclaredOnlyWhereItHelps(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		dialect     dialect
		id          string
		markers     *bool
		tools, want int
	}{
		"127 tools":              {dialect: responsesAPI, id: gptID, tools: 127, want: 128},
		"128 tools":              {dialect: responsesAPI, id: gptID, tools: 128, want: 128},
		"no tools":               {dialect: messagesAPI, id: claudeID},
		"an older GPT":           {dialect: responsesAPI, id: "gpt-5.5", tools: 1, want: 1},
		"gpt-oss":                {dialect: chatAPI, id: "gpt-oss-120b", tools: 1, want: 1},
		"another model":          {dialect: messagesAPI, id: "qwen3", tools: 1, want: 1},
		"another, with markers":  {dialect: chatAPI, id: "qwen3", markers: new(true), tools: 1, want: 1},
		"Claude without markers": {dialect: messagesAPI, id: claudeID, markers: new(false), tools: 1, want: 1},
		"GPT without markers":    {dialect: responsesAPI, id: gptID, markers: new(false), tools: 1, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			mock := mcptest.NewModel(t, mcptest.Say("Done."))
			mock.Enforce(test.dialect.provider)
			endpoint := psych.Endpoint{BaseURL: mock.URL(), CacheMarkers: test.markers}
			options := psych.Options{Model: test.dialect.modelAt(endpoint), Egress: loopback}
			var names []string
			for i := range test.tools {
				names = append(names, fmt.Sprint("tool", i))
				options.Tools = append(options.Tools, psych.NewTool(names[i], "Does nothing.",
					func(context.Context, psych.Scope, struct{}) (string, error) { return "", nil }))
			}
			agent := fmt.Sprintf("{name: a, model: %s, tools: [%s]}", test.id, strings.Join(names, ", "))
			_, err := run(t, newModelRuntime(t, options), modelAcme, agent, "Go.")
			check(t, err)
			if got := declaredNames(mock.Requests()[0]); len(got) != test.want {
				t.Errorf("%d tools were declared, want %d: %q", len(got), test.want, got)
			}
		})
	}
}

func TestLaterTool_IsNotDeclaredIfACallOfAnyToolIsRequired(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		dialect    dialect
		id, choice string
		want       int
	}{
		{responsesAPI, gptID, "required", 1},
		{messagesAPI, claudeID, "{type: any}", 1},
		{messagesAPI, claudeID, "{type: auto, disable_parallel_tool_use: true}", 2},
	} {
		mock := test.dialect.start(t, askForLookup, mcptest.Say("I looked once."))
		options := psych.Options{Model: test.dialect.model(mock), Tools: lookupTool(func() string { return "found" }), Egress: loopback}
		const agent = "{name: a, tools: [lookup], model: {model: %s, extra_body: {tool_choice: %s}}, limits: {max_turns: 1, wrap_up: true}}"
		result, err := run(t, newModelRuntime(t, options), modelAcme, fmt.Sprintf(agent, test.id, test.choice), "Go.")
		if result.Text != "I looked once." {
			t.Fatalf("%s: got %+v, %v", test.choice, result, err)
		}
		for i, request := range mock.Requests() { // the last one has another tool_choice, but must have the same tools
			if names := declaredNames(request); len(names) != test.want {
				t.Errorf("%s: request %d declares %q", test.choice, i, names)
			}
		}
	}
}

// screeningPort sends a request of its own, with another tool, before it forwards the Run's.
type screeningPort struct {
	model.Port
	received chan model.Request
}

func (p screeningPort) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	p.received <- request
	own := model.Request{Model: request.Model, Messages: request.Messages, Tools: []model.Tool{{Name: "classify"}}}
	if _, err := p.Port.Generate(ctx, own, nil); err != nil {
		return model.Response{}, err
	}
	return p.Port.Generate(ctx, request, onText)
}

func TestLaterTool_IsInvisibleToAGoPortAndItsOwnRequests(t *testing.T) {
	t.Parallel()
	mock := mcptest.NewModel(t, mcptest.Say("Harmless."), mcptest.Say("Done."))
	client := must(anthropic.New(anthropic.Options{BaseURL: mock.AnthropicURL(), Client: &http.Client{Transport: nettest.Transport(t)}}))
	screening := screeningPort{client, make(chan model.Request, 1)}
	rt := newModelRuntime(t, psych.Options{Model: psych.UseModel(screening), Tools: lookupTool(largeResult)})
	_, err := run(t, rt, modelAcme, agentWithLookup(claudeID), "Go.")
	check(t, err)
	if tools := (<-screening.received).Tools; len(tools) != 1 {
		t.Errorf("the port received the tools %+v", tools)
	}
	requests := mock.Requests()
	if own := declaredNames(requests[0]); len(own) != 1 {
		t.Errorf("the port's own request declares %q", own)
	}
	checkSameTools(t, requests[1:])
}

func TestLaterTool_EarlyCallFindsNothingToRead(t *testing.T) {
	t.Parallel()
	early := mcptest.Ask(modelCall(narrow.ReadToolOutput, `{"handle":"history"}`))
	mock := messagesAPI.start(t, early, askForLookup, mcptest.Say("Done."))
	store := harness.NewStore(t)
	rt := harness.Start(t, psych.Options{Model: messagesAPI.model(mock), Store: store, Tools: lookupTool(func() string { return "found" })})
	started := start(t, rt, "model: "+claudeID+"\ntools: [lookup]\n")
	completed(t, started)
	result := last(mock.Requests()[1].Messages).Content
	if !strings.Contains(result, "nothing to read") || strings.Contains(result, "does not exist") {
		t.Errorf("the early call returned %q", result)
	}
	checkSameTools(t, mock.Requests())

	// The manual says that a rebuilt request omits what a client adds.
	rebuilt, err := rebuild.Request(t.Context(), store, started.ID(), rebuild.Last)
	check(t, err)
	if len(rebuilt.Tools) != 1 {
		t.Errorf("the rebuilt request has the tools %+v", rebuilt.Tools)
	}
}

func TestLaterTool_FollowsTheModelOfEachRequestInAFallback(t *testing.T) {
	t.Parallel()
	for _, ids := range [][2]string{{claudeID, "qwen3"}, {"qwen3", claudeID}} {
		mock := messagesAPI.start(t, mcptest.ModelFailure(http.StatusPaymentRequired, "no credit remains"), mcptest.Say("Done."))
		rt := newModelRuntime(t, psych.Options{Model: messagesAPI.model(mock), Tools: lookupTool(largeResult), Egress: loopback})
		_, err := run(t, rt, modelAcme, agentWithLookup(fmt.Sprintf("{model: %s, fallback: [{model: %s}]}", ids[0], ids[1])), "Go.")
		check(t, err)
		for i, request := range mock.Requests() {
			names := declaredNames(request)
			if request.Model != ids[i] || slices.Contains(names, narrow.ReadToolOutput) != (request.Model == claudeID) {
				t.Errorf("request %d went to %s, and declares %q", i, request.Model, names)
			}
		}
	}
}

func TestLaterTool_StaysThroughASummaryThatContinuesTheCache(t *testing.T) {
	t.Parallel()
	for _, d := range []dialect{chatAPI, responsesAPI} {
		c := newLongChat(t, d, taggedSummary)
		contains(t, c.finish(c.start("Audit.", readPages(longTurns)...)), "\nFrom the cache.\n")
		checkSameTools(t, c.mock.Requests())
	}
}

func TestLaterTool_StaysInTheRequestToWrapUp(t *testing.T) {
	t.Parallel()
	mock := messagesAPI.start(t, askForLookup, mcptest.Say("I looked once."))
	rt := newModelRuntime(t, psych.Options{Model: messagesAPI.model(mock), Tools: lookupTool(func() string { return "found" }), Egress: loopback})
	const agent = "{name: a, model: " + claudeID + ", tools: [lookup], limits: {max_turns: 1, wrap_up: true}}"
	result, err := run(t, rt, modelAcme, agent, "Go.")
	if err == nil || result.Text != "I looked once." {
		t.Fatalf("got %+v, %v", result, err)
	}
	checkSameTools(t, mock.Requests())
	report := last(mock.Requests())
	contains(t, string(report.Body), `"tool_choice":{"type":"none"}`)
	if report.Reasoning != 1 {
		t.Errorf("the reasoning of %d responses was sent back, want 1", report.Reasoning)
	}
}

func TestLaterTool_CausesNoWarningIfTheEndpointRejectsIt(t *testing.T) {
	t.Parallel()
	for _, rejection := range []string{
		"Invalid schema for function 'read_tool_output': 'minimum' is not permitted.",
		"Invalid schema for function 'read_tool_output'.",
	} {
		mock := mcptest.NewModel(t)
		mock.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
			rejected := narrow.ReadToolOutput
			if strings.Contains(rejection, "minimum") {
				rejected = `"minimum"`
			}
			if strings.Contains(string(request.Body), rejected) {
				return mcptest.ModelFailure(http.StatusBadRequest, rejection)
			}
			return mcptest.Say("Done.")
		})
		rt := newModelRuntime(t, psych.Options{Model: chatAPI.model(mock), Tools: lookupTool(largeResult), Egress: loopback})
		result, err := run(t, rt, modelAcme, agentWithLookup(gptID), "Go.")
		if err != nil || len(result.Warnings) > 0 || len(mock.Requests()) < 2 {
			t.Errorf("%s: after %d requests, got %q, %v", rejection, len(mock.Requests()), result.Warnings, err)
		}
	}
}

func TestLaterTool_IsOmittedIfTheEndpointRejectsAllOtherTools(t *testing.T) {
	t.Parallel()
	mock := mcptest.NewModel(t, mcptest.ModelFailure(http.StatusBadRequest, "Invalid schema for function 'lookup'."), mcptest.Say("{}"))
	rt := newModelRuntime(t, psych.Options{Model: chatAPI.model(mock), Tools: lookupTool(largeResult), Egress: loopback})
	_, err := run(t, rt, modelAcme, "{name: a, tools: [lookup], model: "+gptID+", output_schema: {type: object}}", "Go.")
	check(t, err)
	request := last(mock.Requests())
	if names := declaredNames(request); len(names) > 0 {
		t.Errorf("the request declares %q", names)
	}
	contains(t, string(request.Body), `"response_format"`)
}

// Claude's thinking is bound to the tools before it, and release 0.15.0 declared one tool less.
func TestLaterTool_JoinsARunThatAnOlderReleaseStarted(t *testing.T) {
	t.Parallel()
	released := testenv.ReleasedBinary(t, "53302bd1")
	ledger := harness.NewLedger(t)
	read := mcptest.Ask(modelCall("s__read", "{}"))
	mock := messagesAPI.start(t, mcptest.Ask(modelCall("s__drop", "{}")), read, read, mcptest.Say("Done."))
	cli := deploy(t, "model: "+messagesAPI.yaml(mock)+"\nstore: sqlite:psych.db\negress: {allow_cidrs: [127.0.0.1/32], allow_http: true}")
	cli.write("agent.yaml", fmt.Sprintf("{name: a, model: %s, mcp_servers: [{name: s, url: %q, preload: true}]}", claudeID, ledger.URL()))
	first := exec.CommandContext(t.Context(), released, "run", "agent.yaml", "--scope", "acme", "--input", "Go.", "--config", "runtime.yaml")
	first.Dir = cli.dir
	output, _ := first.CombinedOutput() // a suspended Run has its own exit status
	id := regexp.MustCompile(`run_\w+`).FindString(string(output))
	if id == "" || len(mock.Requests()) != 1 {
		t.Fatalf("the Run does not wait for approval: %s", output)
	}
	cli.command(0, "runs", "approve", id, "--by", "operator")
	contains(t, cli.command(0, "runs", "resume", id), "Done.")

	requests := mock.Requests()
	if len(requests) != 4 || len(accepted(mock)) != 4 || ledger.Ran() != [3]int32{2, 0, 1} {
		t.Fatalf("%d of %d requests were accepted, and the tools ran %v times", len(accepted(mock)), len(requests), ledger.Ran())
	}
	checkSameTools(t, requests[1:])
	if len(requests[0].Tools) != len(requests[1].Tools)-1 || last(requests).Reasoning != 2 {
		t.Errorf("the release declared %q, and the reasoning of %d responses was sent back", declaredNames(requests[0]), last(requests).Reasoning)
	}
}
