package models_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
)

// eachAPI runs test with one dialect of each API.
func eachAPI(t *testing.T, test func(*testing.T, dialect)) {
	for _, d := range dialects {
		if slices.Contains([]string{"openai", "responses", "anthropic"}, d.name) {
			t.Run(d.name, func(t *testing.T) {
				t.Parallel()
				test(t, d)
			})
		}
	}
}

var tenTokens = mcptest.ModelUsage{Prompt: 8, Completion: 2}

func TestRun_RepeatsRequestAfterEmptyResponse(t *testing.T) {
	t.Parallel()
	eachAPI(t, func(t *testing.T, d dialect) {
		for _, second := range []string{"Done.", ""} {
			answers := []mcptest.ModelAnswer{mcptest.Ask(modelCall("lookup", "{}")), mcptest.Say("").Costs(tenTokens), mcptest.Say(second).Costs(tenTokens)}
			mock := d.start(t, append(answers, slices.Repeat([]mcptest.ModelAnswer{mcptest.Say("")}, 10)...)...)
			requests, warnings := 3, 0
			if second == "" {
				requests, warnings = 5, 1 // both probes are empty too
			}
			if second == "" && d.reasons {
				requests = 9 // the probe gets reasoning, so the full request and four simpler ones follow
			}
			rt := newModelRuntime(t, psych.Options{Model: d.model(mock), Tools: lookupTool(func() string { return "found" })})
			result, err := run(t, rt, modelAcme, "{name: a, tools: [lookup], model: {model: m}}", "hi")
			if err != nil || result.Text != second || result.Empty != (second == "") || len(accepted(mock)) != requests || len(result.Warnings) != warnings || result.Usage.Tokens() < 20 {
				t.Errorf("after %d requests and %d tokens: %+v, %v", len(accepted(mock)), result.Usage.Tokens(), result, err)
			}
		}
	})
}

// toMock is a transport that sends every request to a mock, whatever its host.
type toMock struct{ mock *url.URL }

func (to toMock) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.Clone(request.Context())
	request.URL.Scheme = to.mock.Scheme
	request.URL.Host = to.mock.Host
	request.Host = ""
	request.Close = true
	return http.DefaultTransport.RoundTrip(request)
}

// silentClaude returns a runtime for a mock of Anthropic's own API, which gives the answers and then only empty ones.
func silentClaude(t *testing.T, answers ...mcptest.ModelAnswer) (*psych.Runtime, *mcptest.Model) {
	mock := mcptest.NewModel(t, append(answers, slices.Repeat([]mcptest.ModelAnswer{mcptest.Say("")}, 10)...)...)
	address, err := url.Parse(mock.URL())
	if err != nil {
		t.Fatal(err)
	}
	port, err := anthropic.New(anthropic.Options{BaseURL: "https://api.anthropic.com", Client: &http.Client{Transport: toMock{address}}})
	if err != nil {
		t.Fatal(err)
	}
	return newModelRuntime(t, psych.Options{Model: psych.UseModel(port), Tools: lookupTool(func() string { return "found" })}), mock
}

func TestRun_AcceptsSilenceAfterResultOnAnthropicsAPI(t *testing.T) {
	t.Parallel()
	rt, mock := silentClaude(t, mcptest.Ask(modelCall("lookup", "{}")))
	result, err := run(t, rt, modelAcme, "{name: a, tools: [lookup], model: {model: m}}", "hi")
	if err != nil || !result.Empty || len(result.Warnings) != 1 || len(mock.Requests()) != 3 {
		t.Errorf("after %d requests: %+v, %v", len(mock.Requests()), result, err)
	}
}

func TestRun_DiagnosesEmptyResponseThatFollowsNoResult(t *testing.T) {
	t.Parallel()
	rt, mock := silentClaude(t)
	if _, err := run(t, rt, modelAcme, "{name: a, tools: [lookup], model: {model: m}}", "hi"); err != nil {
		t.Fatal(err)
	}
	contains(t, string(last(mock.Requests()).Body), provider.ProbeText)
}

func TestRun_FallsBackAfterRefusal(t *testing.T) {
	t.Parallel()
	eachAPI(t, func(t *testing.T, d dialect) {
		for _, prices := range []model.Prices{nil, {"first": {Input: 1e6, Output: 1e6}}} {
			mock, shown := d.start(t, mcptest.Refuse("I will not.").Costs(tenTokens), mcptest.Say("Yes.").Costs(tenTokens)), ""
			rt := newModelRuntime(t, psych.Options{Model: d.model(mock), Prices: map[string]model.Prices{"default": prices}})
			result, err := run(t, rt, modelAcme, "{name: a, model: {model: first, fallback: [{model: second}]}}", "hi",
				psych.OnText(func(text string) { shown += text }), psych.OnTextReset(func() { shown = "" }))
			if err != nil || result.Text != "Yes." || shown != "Yes." || result.Refusal != "" || result.Usage.Tokens() != 20 || result.Cost != float64(10*len(prices)) {
				t.Errorf("shown %q, %d tokens: %+v, %v", shown, result.Usage.Tokens(), result, err)
			}
			contains(t, strings.Join(result.Warnings, "\n"), `model "first" refused`)
		}
	})
}

func TestRun_ReportsRefusalIfNoModelHelps(t *testing.T) {
	t.Parallel()
	eachAPI(t, func(t *testing.T, d dialect) {
		for _, settings := range []string{
			"model: {model: m}", "model: {model: m, fallback: [{model: missing}]}", "model: {model: m}, output_schema: {type: object}",
		} {
			mock := d.start(t, mcptest.Refuse("I will not."), mcptest.ModelFailure(404, "No such model"))
			result, err := run(t, newModelRuntime(t, psych.Options{Model: d.model(mock)}), modelAcme, "{name: a, "+settings+"}", "hi")
			// Claude's refusal interrupts the response, and a refusal is never valid output.
			fails := d.api == "anthropic" || strings.Contains(settings, "output_schema")
			if result.Refusal == "" || (result.State == journal.StateFailed) != fails || fails && !strings.Contains(err.Error(), result.Refusal) {
				t.Errorf("%s: %+v, %v", settings, result, err)
			}
		}
	})
}

func TestDoctor_ChecksContextWindow(t *testing.T) {
	t.Parallel()
	mock := mcptest.NewModel(t)
	mock.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		words := len(strings.Fields(request.Messages[0].Content))
		return repeatResult(request).Costs(mcptest.ModelUsage{Prompt: min(words, 4096), Completion: 5})
	})
	cli := deploy(t, "model: "+dialects[0].yaml(mock))
	contains(t, cli.command(0, "doctor", "--model", "m"), "warning: the endpoint silently truncated", "to 4096")
	contains(t, cli.command(0, "doctor", "--model", "m", "--context-tokens", "4096"), "read a prompt of")
	contains(t, cli.command(1, "doctor", "--model", "m", "--context-tokens", "8192"), "silently truncated")
	contains(t, cli.command(2, "doctor", "--model", "m", "--context-tokens", "0"), "from 1024")
}
