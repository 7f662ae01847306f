package models_test

import (
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const turnReport = "Two pages are read; the third is missing."

var nextPage = mcptest.ModelCall{Name: "crm__page", Arguments: `{}`}

// endlessModel returns an endpoint that keeps calling a tool, and gives last to a request that forbids calls.
func endlessModel(t *testing.T, last mcptest.ModelAnswer) *mcptest.Model {
	endpoint := mcptest.NewModel(t)
	endpoint.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		switch {
		case strings.Contains(gjson.GetBytes(request.Body, "tool_choice").Raw, `"none"`):
			return last
		case request.Messages[len(request.Messages)-1].Content == "thanks":
			return mcptest.Say("You are welcome.")
		default:
			return mcptest.Say("Reading.").And(nextPage)
		}
	})
	return endpoint
}

func wrappingAgent(t *testing.T, change func(*spec.Spec)) spec.Version {
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("page", nil)))
	return harness.Agent(t, func(s *spec.Spec) {
		s.Limits = spec.Limits{MaxTurns: 2, WrapUp: true}
		change(s)
	}, harness.ServerSpec(server))
}

func TestWrapUp_ReportsAndStillFails(t *testing.T) {
	for api, connect := range map[string]func(*mcptest.Model) psych.Model{
		"chat completions": func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.URL()}.OpenAI() },
		"responses":        func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.URL()}.OpenAIResponses() },
		"messages":         func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.AnthropicURL()}.Anthropic() },
	} {
		t.Run(api, func(t *testing.T) {
			endpoint := endlessModel(t, mcptest.Say(turnReport).And(nextPage)) // the server ignores tool_choice
			store := harness.NewStore(t)
			runtime := harness.Start(t, psych.Options{Model: connect(endpoint), MCP: &psych.MCP{}, Store: store})
			agent := wrappingAgent(t, func(s *spec.Spec) { s.Model.ExtraBody = `{"tool_choice":"auto"}` })
			run := must(runtime.Start(t.Context(), harness.Acme, agent, "read"))
			got := harness.Follow(t, run)
			if got.End.State != journal.StateFailed || got.End.Error.Kind != failure.KindTurnLimit || got.End.Text != turnReport || len(got.Started) != 2 {
				t.Fatalf("the Run ended with %+v after %d calls", got.End, len(got.Started))
			}
			requests := endpoint.Requests()
			before, last := requests[1], requests[len(requests)-1]
			if len(requests) != 3 || !reflect.DeepEqual(last.Tools, before.Tools) || !reflect.DeepEqual(last.Messages[:len(before.Messages)], before.Messages) {
				t.Errorf("of %d requests, the last does not extend the one before: %s", len(requests), last.Body)
			}
			instruction := last.Messages[len(last.Messages)-1].Content
			shown := must(rebuild.Request(t.Context(), store, run.ID(), rebuild.Last))
			if shown.Settings.ToolChoice != "none" || shown.Messages[len(shown.Messages)-1].Text != instruction {
				t.Errorf("the request is shown as %+v", shown)
			}

			harness.Follow(t, must(runtime.Start(t.Context(), harness.Acme, agent, "thanks", psych.Following(run.ID()))))
			if body := string(endpoint.Requests()[3].Body); !strings.Contains(body, turnReport) || strings.Contains(body, "no more tools") {
				t.Errorf("the follow-up sent %s", body)
			}
		})
	}
}

func TestWrapUp_EndsWithoutTextIfThereIsNoReport(t *testing.T) {
	unchanged := func(*spec.Spec) {}
	for name, test := range map[string]struct {
		last     mcptest.ModelAnswer
		change   func(*spec.Spec)
		requests int
	}{
		"rejected":      {mcptest.ModelFailure(http.StatusNotFound, "no such model"), unchanged, 3},
		"unavailable":   {mcptest.ModelFailure(http.StatusServiceUnavailable, "overloaded"), unchanged, 3},
		"only a call":   {mcptest.Ask(nextPage), unchanged, 3},
		"call as text":  {mcptest.Say(`<tool_call>{"name":"crm__page","arguments":{}}</tool_call>`), unchanged, 3},
		"empty":         {mcptest.Say(""), unchanged, 3},
		"not asked for": {mcptest.Say(turnReport), func(s *spec.Spec) { s.Limits.WrapUp = false }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			endpoint := endlessModel(t, test.last)
			runtime := harness.Start(t, psych.Options{Model: psych.Endpoint{BaseURL: endpoint.URL()}.OpenAI(), MCP: &psych.MCP{}, Store: harness.NewStore(t)})
			end := harness.RunAgent(t, runtime, wrappingAgent(t, test.change)).End
			if end.Error == nil || end.Error.Kind != failure.KindTurnLimit || end.Text != "" || len(endpoint.Requests()) != test.requests {
				t.Errorf("the Run ended with %+v after %d requests", end, len(endpoint.Requests()))
			}
		})
	}
}

func TestWrapUp_KeepsTheReportBeforeACallAsText(t *testing.T) {
	endpoint := endlessModel(t, mcptest.Say(turnReport+"\n"+`<tool_call>{"name":"crm__page","arguments":{}}</tool_call>`))
	runtime := harness.Start(t, psych.Options{Model: psych.Endpoint{BaseURL: endpoint.URL()}.OpenAI(), MCP: &psych.MCP{}})
	got := harness.RunAgent(t, runtime, wrappingAgent(t, func(*spec.Spec) {}))
	if got.End.Error == nil || got.End.Error.Kind != failure.KindTurnLimit || got.End.Text != turnReport || len(got.Started) != 2 {
		t.Errorf("the Run ended with %+v after %d calls", got.End, len(got.Started))
	}
}

func TestWrapUp_CanBeCancelledButNotSteered(t *testing.T) {
	reporting := make(chan struct{})
	endpoint := mcptest.NewModel(t)
	endpoint.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		switch {
		case gjson.GetBytes(request.Body, "tool_choice").Str == "none":
			close(reporting)
			<-t.Context().Done()
			return mcptest.Say(turnReport)
		case request.Messages[len(request.Messages)-1].Content == "thanks":
			return mcptest.Say("You are welcome.")
		default:
			return mcptest.Ask(nextPage)
		}
	})
	runtime := harness.Start(t, psych.Options{Model: psych.Endpoint{BaseURL: endpoint.URL()}.OpenAI(), MCP: &psych.MCP{}, Store: harness.NewStore(t)})
	agent := wrappingAgent(t, func(*spec.Spec) {})
	run := must(runtime.Start(t.Context(), harness.Acme, agent, "read"))
	<-reporting
	next := must(runtime.Send(t.Context(), harness.Acme, run.ID(), agent, "thanks", psych.Steer()))
	if next == run.ID() {
		t.Fatal("the message went to the Run that has no turn left")
	}
	run.Cancel()
	if end := harness.Follow(t, run).End; end.State != journal.StateAborted || end.Text != "" {
		t.Errorf("the cancelled Run ended with %+v", end)
	}
	if result := must(runtime.Wait(t.Context(), next)); result.Text != "You are welcome." {
		t.Errorf("the follow-up ended with %+v", result)
	}
}

func TestListFiles_NeedsNoPath(t *testing.T) {
	endpoint := mcptest.NewModel(t)
	endpoint.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if last := request.Messages[len(request.Messages)-1]; last.Role == "tool" {
			return mcptest.Say(last.Content)
		}
		return mcptest.Ask(mcptest.ModelCall{Name: "list_files", Arguments: `{}`})
	})
	runtime := harness.Start(t, psych.Options{Model: psych.Endpoint{BaseURL: endpoint.URL()}.OpenAI(), Store: harness.NewStore(t)})
	got := harness.RunAgent(t, runtime, harness.Agent(t, func(s *spec.Spec) { s.Files = true }))
	if len(got.Started) != 1 {
		t.Errorf("the call was not made: %s", got.End.Text)
	}
}

func TestWrapUp_ObeysBudgetAndDeadline(t *testing.T) {
	call := harness.Ask(harness.Call("c", "missing", `{}`))
	call.Usage = model.Usage{Input: new(int64(100))}
	for kind, limits := range map[failure.Kind]spec.Limits{
		failure.KindBudgetExceeded: {MaxTurns: 1, WrapUp: true, MaxTokens: 50},
		failure.KindTurnLimit:      {MaxTurns: 1, WrapUp: true, Deadline: time.Minute},
	} {
		harness.Virtual(t, func(t testing.TB) {
			runtime := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(call))}) // it never sends a report
			end := harness.RunAgent(t, runtime, harness.Agent(t, func(s *spec.Spec) { s.Limits = limits })).End
			if end.Error == nil || end.Error.Kind != kind || end.Text != "" {
				t.Errorf("the Run ended with %+v, want %s", end, kind)
			}
		})
	}
}

func TestWrapUp_ParentReadsTheReport(t *testing.T) {
	endpoint := mcptest.NewModel(t)
	endpoint.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		switch last := request.Messages[len(request.Messages)-1]; {
		case gjson.GetBytes(request.Body, "tool_choice").Str == "none":
			return mcptest.Say(turnReport)
		case request.Model == "small":
			return mcptest.Ask(nextPage)
		case last.Role == "tool":
			return mcptest.Say(last.Content)
		default:
			return mcptest.Ask(mcptest.ModelCall{Name: "reader", Arguments: `{"task":"read"}`})
		}
	})
	runtime := harness.Start(t, psych.Options{Model: psych.Endpoint{BaseURL: endpoint.URL()}.OpenAI(), MCP: &psych.MCP{}, Store: harness.NewStore(t)})
	end := harness.RunAgent(t, runtime, wrappingAgent(t, func(s *spec.Spec) {
		child := spec.Spec{Name: "reader", Model: spec.Model{Model: "small"}, MCPServers: s.MCPServers, Limits: s.Limits}
		s.Agents = []spec.Agent{{Name: "reader", Description: "Reads.", Spec: &child}}
	})).End
	if end.State != journal.StateCompleted || !strings.Contains(end.Text, "did not finish its task") || strings.Count(end.Text, turnReport) != 1 {
		t.Errorf("the parent ended with %+v", end)
	}
}
