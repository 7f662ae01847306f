package models_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const (
	pagesSchema = `{"type":"object","properties":{"pages":{"type":"integer"}},"required":["pages"],"additionalProperties":false}`
	pagesOutput = `{"pages":2}`
)

func withPagesSchema(s *spec.Spec) { s.OutputSchema = pagesSchema }

// wantFailure checks the ending of a Run, and that psych.Output does not return its output.
func wantFailure(t *testing.T, run *psych.Run, kind failure.Kind, text string, output journal.JSON) error {
	t.Helper()
	result, err := run.Wait(t.Context())
	if failure.KindOf(err) != kind || result.State != journal.StateFailed || result.Text != text || result.Output != output {
		t.Errorf("the Run ended with %+v, %v", result, err)
	}
	if value, err := psych.Output[map[string]int](result); failure.KindOf(err) != failure.KindInvalidArguments || value != nil {
		t.Errorf("Output returned %v, %v", value, err)
	}
	return err
}

func TestWrapUp_GivesAStructuredReport(t *testing.T) {
	t.Parallel()
	for api, connect := range map[string]func(*mcptest.Model) psych.Model{
		"chat completions": func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.URL()}.OpenAI() },
		"responses":        func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.URL()}.OpenAIResponses() },
		"messages":         func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.AnthropicURL()}.Anthropic() },
	} {
		t.Run(api, func(t *testing.T) {
			const report = "```json\n{\"pages\": 2}\n```"
			endpoint := endlessModel(t, mcptest.Say(report).And(nextPage))
			store := harness.NewStore(t)
			runtime := harness.Start(t, psych.Options{Model: connect(endpoint), MCP: &psych.MCP{}, Store: store})
			run := must(runtime.Start(t.Context(), harness.Acme, wrappingAgent(t, withPagesSchema), "read"))
			wantFailure(t, run, failure.KindTurnLimit, report, pagesOutput)

			sent := last(last(endpoint.Requests()).Messages).Content
			shown := must(rebuild.Request(t.Context(), store, run.ID(), rebuild.Last))
			if len(endpoint.Requests()) != 3 || !strings.Contains(sent, "only a JSON value") || last(shown.Messages).Text != sent {
				t.Errorf("of %d requests, the last ends with %q, and is shown as %+v", len(endpoint.Requests()), sent, shown)
			}
		})
	}
}

func TestWrapUp_InvalidReportIsOnlyText(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ text, finish, reason string }{
		{turnReport, "stop", "its report does not match the output schema"},
		{`{"pages":"two"}`, "stop", "its report does not match the output schema"},
		{"", "stop", "its report is empty"},
		{pagesOutput, "length", "its report is incomplete"},
	} {
		endpoint := endlessModel(t, mcptest.Say(test.text).Finishes(test.finish))
		runtime := harness.Start(t, psych.Options{Model: psych.Endpoint{BaseURL: endpoint.URL()}.OpenAI(), MCP: &psych.MCP{}, Store: harness.NewStore(t)})
		agent := wrappingAgent(t, withPagesSchema)
		run := must(runtime.Start(t.Context(), harness.Acme, agent, "read"))
		contains(t, wantFailure(t, run, failure.KindTurnLimit, test.text, "").Error(), "limit of 2 turns", test.reason)

		// A retry continues the task. If it were asked to correct the report, it would complete with that.
		go runtime.Serve(t.Context())
		ann := runtime.As(harness.Acme)
		ann.Wait(t.Context(), must(ann.Retry(t.Context(), run.ID(), agent)))
		if retry := endpoint.Requests()[3]; last(retry.Messages).Role != "tool" {
			t.Errorf("the retry sent %s", retry.Body)
		}
	}
}

func TestWrapUp_DoesNotCallAnUncheckedReportAMismatch(t *testing.T) {
	t.Parallel()
	deep := strings.Repeat(`{"next":`, 300) + "{}" + strings.Repeat("}", 300)
	endpoint := endlessModel(t, mcptest.Say(deep))
	runtime := harness.Start(t, psych.Options{Model: psych.Endpoint{BaseURL: endpoint.URL()}.OpenAI(), MCP: &psych.MCP{}})
	agent := wrappingAgent(t, func(s *spec.Spec) { s.OutputSchema = `{"type":"object","properties":{"next":{"$ref":"#"}}}` })
	run := must(runtime.Start(t.Context(), harness.Acme, agent, "read"))
	contains(t, wantFailure(t, run, failure.KindTurnLimit, deep, "").Error(), "its report was not checked", "too complex to check")
}

// costly makes a response use 100 tokens.
func costly(response model.Response) model.Response {
	response.Usage = model.Usage{Input: new(int64(90)), Output: new(int64(10))}
	return response
}

func TestLimits_KeepTheAnswerThatCrossesThem(t *testing.T) {
	t.Parallel()
	withCall := harness.Ask(harness.Call("c", "missing", "{}"))
	withCall.Text = "Let me look."
	for name, test := range map[string]struct {
		response model.Response
		schema   spec.JSON
		text     string
		output   journal.JSON
	}{
		"text":           {harness.Say("Done."), "", "Done.", ""},
		"output":         {harness.Say(`{"pages": 2}`), pagesSchema, `{"pages": 2}`, pagesOutput},
		"invalid output": {harness.Say(`{"pages":"two"}`), pagesSchema, "", ""},
		"truncated":      {model.Response{Text: "Do", Cut: "the output limit was reached"}, "", "", ""},
		"not final":      {withCall, "", "", ""},
	} {
		for _, limits := range []spec.Limits{{MaxTokens: 99}, {MaxCost: 0.5}} {
			t.Run(name, func(t *testing.T) {
				runtime := harness.Start(t, psych.Options{
					Model:  psych.UseModel(harness.Play(costly(test.response))),
					Prices: map[string]model.Prices{"default": {"m": {Input: 10_000, Output: 10_000}}},
				})
				agent := harness.Agent(t, func(s *spec.Spec) {
					s.Limits = limits
					s.OutputSchema = test.schema
				})
				wantFailure(t, must(runtime.Start(t.Context(), harness.Acme, agent, "read")), failure.KindBudgetExceeded, test.text, test.output)
			})
		}
	}
}

func TestWrapUp_ReportThatCrossesTheBudgetIsStillValidated(t *testing.T) {
	t.Parallel()
	for report, output := range map[string]journal.JSON{pagesOutput: pagesOutput, turnReport: ""} {
		port := harness.Play(costly(harness.Ask(harness.Call("c", "missing", "{}"))), costly(harness.Say(report)))
		runtime := harness.Start(t, psych.Options{Model: psych.UseModel(port)})
		agent := harness.Agent(t, func(s *spec.Spec) {
			s.Limits = spec.Limits{MaxTurns: 1, WrapUp: true, MaxTokens: 150}
			s.OutputSchema = pagesSchema
		})
		wantFailure(t, must(runtime.Start(t.Context(), harness.Acme, agent, "read")), failure.KindTurnLimit, report, output)
	}
}

func TestLimits_ParentGetsAnErrorWithTheOutput(t *testing.T) {
	t.Parallel()
	for want, limits := range map[string]spec.Limits{
		"Its report of what was done and what is missing:\n": {MaxTurns: 1, WrapUp: true},
		"Its final response, which crossed that limit:\n":    {MaxTokens: 150},
	} {
		// Both agents play these responses. The sub-agent's call is refused, and the parent has no limit.
		port := harness.Play(costly(harness.Ask(harness.Call("c", "reader", `{"task":"read"}`))), costly(harness.Say(pagesOutput)))
		runtime := harness.Start(t, psych.Options{Model: psych.UseModel(port), Store: harness.NewStore(t)})
		call := harness.RunAgent(t, runtime, harness.Agent(t, func(s *spec.Spec) {
			child := spec.Spec{Name: "reader", Model: s.Model, Limits: limits, OutputSchema: pagesSchema}
			s.Agents = []spec.Agent{{Name: "reader", Description: "Reads.", Spec: &child}}
		})).Finished["c"]
		if call.Outcome != journal.OutcomeError || call.Structured != nil || !strings.HasSuffix(call.Result, want+pagesOutput) {
			t.Errorf("the call ended with %+v", call)
		}
	}
}

// earlierRulesStore stores Runs as 0.11.0 did, in which a failed Run had no output.
type earlierRulesStore struct{ journal.Store }

func (s earlierRulesStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	records = slices.Clone(records)
	if started, ok := records[0].Entry.(journal.RunStarted); ok {
		started.Guard = behaviour.ListsStoppedWrites
		records[0].Entry = started
	}
	return s.Store.Append(ctx, id, expected, records)
}

func (s earlierRulesStore) Unwrap() journal.Store { return s.Store }

func TestLimits_RunOfAnEarlierReleaseFailsWithOutputToo(t *testing.T) {
	t.Parallel()
	for _, limits := range []spec.Limits{{MaxTurns: 1, WrapUp: true}, {MaxTokens: 150}} {
		store := harness.NewStore(t)
		port := psych.UseModel(harness.Play(costly(harness.Ask(harness.Call("c", "missing", "{}"))), costly(harness.Say(pagesOutput))))
		agent := harness.Agent(t, func(s *spec.Spec) {
			s.Limits = limits
			s.OutputSchema = pagesSchema
		})
		earlier := harness.Start(t, psych.Options{Model: port, Store: earlierRulesStore{store}})
		id := must(earlier.As(harness.Acme).Admit(t.Context(), agent, "read"))
		runtime := harness.Start(t, psych.Options{Model: port, Store: store})
		go runtime.Serve(t.Context())
		if result, _ := runtime.Wait(t.Context(), id); result.State != journal.StateFailed || result.Output != pagesOutput {
			t.Errorf("the Run ended with %+v", result)
		}
	}
}

func TestSilence_IsNotRetriedWithoutTheMessageThatAskedForIt(t *testing.T) {
	t.Parallel()
	const request = "Stay out of this unless I ask."
	eachAPI(t, func(t *testing.T, d dialect) {
		var acted atomic.Bool
		c := newWindowedChat(t, d, lookingAgent, mcptest.Say(""), func(body string) mcptest.ModelAnswer {
			switch isChat := strings.Contains(body, "Bob, "); {
			case !isChat:
				return mcptest.Say("Understood.")
			case strings.Contains(body, request):
				return mcptest.Say("").Costs(tenTokens)
			default:
				acted.Store(true)
				return mcptest.Say("I have restarted it.")
			}
		})
		c.say(request)
		for range 3 {
			result, bodies := c.say("Bob, please restart the server." + strings.Repeat(" It hangs.", 600))
			if result.State != journal.StateCompleted || !result.Empty || acted.Load() {
				t.Fatalf("after %d requests: %+v", len(bodies), result)
			}
		}
	})
}

func TestSilence_WithoutTokensKeepsTheHistoryToo(t *testing.T) {
	t.Parallel()
	const request = "Stay out of this unless I ask."
	eachAPI(t, func(t *testing.T, d dialect) {
		c := newWindowedChat(t, d, lookingAgent, mcptest.Say(""), func(body string) mcptest.ModelAnswer {
			if strings.Contains(body, request) && !isProbe(body) {
				return mcptest.Say("")
			}
			return mcptest.Say("I have restarted it.")
		})
		for _, message := range []string{request, "Bob, please restart the server.", "Bob, it still hangs."} {
			if result, bodies := c.say(message); result.State != journal.StateCompleted || !result.Empty {
				t.Fatalf("%q, after %d requests: %+v", message, len(bodies), result)
			}
		}
	})
}
