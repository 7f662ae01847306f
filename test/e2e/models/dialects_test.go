package models_test

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/testutil/everything"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

const lookupAgent = "{name: agent, model: {model: m}, tools: [lookup]}"

var loopback = egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, AllowHTTP: true}

// One process starts the Run, a second approves, a third resumes, and the test's own
// process adds the follow-up.
func TestDialects_ParallelCallsApprovalResumeFollowUp(t *testing.T) {
	t.Parallel()
	agent := fmt.Sprintf("{name: agent, instructions: Use the tools., model: {model: m, endpoint: main, max_output_tokens: 2000}, "+
		"mcp_servers: [{name: every, url: %q, preload: true}]}", everything.Start(t, everything.StreamableHTTP))
	eachDialect(t, func(t *testing.T, d dialect) {
		mock := d.start(t,
			mcptest.Say("Looking.").And(modelCall("every__get-tiny-image", "{}"), modelCall("every__get-sum", `{"a":2,"b":3}`)),
			mcptest.Ask(modelCall("every__echo", `{"message":"<approved>"}`), modelCall("every__get-sum", `{"a":4,"b":5}`)),
			mcptest.Say("First answer."),
			mcptest.Ask(modelCall("every__get-sum", `{"a":6,"b":7}`)),
			mcptest.Say("Second answer."))
		cli := deploy(t, "models: {main: "+d.yaml(mock)+`}
store: sqlite:runs.db
approvals: {selectors: [], always: [every__echo]}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}`)
		cli.write("agent.yaml", agent)

		output := cli.command(3, "run", "agent.yaml", "--scope", "acme", "--input", "First question.")
		id := regexp.MustCompile(`run_\w{10,}`).FindString(output)
		cli.command(0, "runs", "approve", id, "--by", "operator")
		contains(t, cli.command(0, "runs", "resume", id), "First answer.")

		store, err := sqlite.Open(t.Context(), filepath.Join(cli.dir, "runs.db"))
		check(t, err)
		t.Cleanup(func() { _ = store.Close() })
		options := psych.Options{
			Models: map[string]psych.Model{"main": d.model(mock)}, Store: store, MCP: &psych.MCP{},
			Egress: loopback,
		}
		options.Approvals.Selectors = []string{}
		result, err := run(t, newModelRuntime(t, options), modelAcme, agent, "Second question.", psych.Following(id))
		check(t, err)
		if result.Text != "Second answer." || result.Usage.Output == nil || *result.Usage.Output != 60 {
			t.Errorf("follow-up = %+v, want the second answer and 60 output tokens", result)
		}

		requests := accepted(mock)
		contains(t, fmt.Sprint(last(requests).Messages),
			"First question.", "2 and 3 is 5", "Echo: <approved>", "4 and 5 is 9", "First answer.", "Second question.", "6 and 7 is 13")
		for turn, request := range requests {
			images, reasoning := min(turn, 1), turn
			if d.textOnly {
				images = 0
			}
			if !d.reasons {
				reasoning = 0
			} else if d.provider == mcptest.Gemini && turn > 2 { // only calls are signed
				reasoning--
			}
			if request.Images != images || request.Reasoning != reasoning || request.MaxTokens != 2000 {
				t.Errorf("request %d has %d images, %d reasoning states and limit %d; want %d, %d and 2000",
					turn, request.Images, request.Reasoning, request.MaxTokens, images, reasoning)
			}
		}
	})
}

func TestDialects_RecoverFromOversizedResult(t *testing.T) {
	testenv.Bulky(t)
	t.Parallel()
	eachDialect(t, func(t *testing.T, d dialect) {
		lookup := mcptest.Ask(modelCall("lookup", "{}"))
		mock := d.start(t, lookup, lookup, lookup, mcptest.Say("Done."))
		mock.SetContextWindow(6000)
		rt := newModelRuntime(t, psych.Options{
			Model: d.model(mock), Tools: lookupTool(func() string { return "Heading. " + strings.Repeat("row ", 8000) }),
		})
		result, err := run(t, rt, modelAcme, "{name: agent, model: {model: m, max_output_tokens: 2000}, tools: [lookup]}", "The task.")
		check(t, err)
		contains(t, result.Text, "Done.")
		final := last(accepted(mock)).Messages
		contains(t, fmt.Sprint(final), "The task.")
		contains(t, last(final).Content, "Heading. "+strings.Repeat("row ", 100))
	})
}

// The model's own text fills the window, so shortening tool results cannot help.
func TestDialects_RecoverBySummarizing(t *testing.T) {
	t.Parallel()
	eachDialect(t, func(t *testing.T, d dialect) {
		var calls atomic.Int32
		mock := d.start(t)
		mock.SetContextWindow(2000)
		mock.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
			switch {
			case len(request.Tools) == 0:
				return mcptest.Say("Summary of earlier steps.")
			case calls.Load() < 12:
				return mcptest.Say(strings.Repeat("note ", 200)).And(modelCall("lookup", "{}"))
			default:
				return mcptest.Say("Done.")
			}
		})
		rt := newModelRuntime(t, psych.Options{
			Model: d.model(mock), Tools: lookupTool(func() string { return fmt.Sprint("result ", calls.Add(1)) }),
		})
		result, err := run(t, rt, modelAcme, lookupAgent, "The task.")
		check(t, err)
		contains(t, result.Text, "Done.")
		contains(t, fmt.Sprint(last(accepted(mock)).Messages), "The task.", "Summary of earlier steps.", "result 12")
	})
}

// The primary fails in the middle of a tool loop. The fallback must accept a history with
// foreign call IDs and without its own signatures, and must not see the primary's state.
func TestFallback_BetweenAllProviders(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	eachDialect(t, func(t *testing.T, from dialect) {
		eachDialect(t, func(t *testing.T, to dialect) {
			lookups := mcptest.Ask(modelCall("lookup", "{}"), modelCall("lookup", "{}"))
			primary, backup := from.start(t), to.start(t, lookups, mcptest.Say("Done."))
			var calls atomic.Int32
			primary.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
				if calls.Load() == 0 {
					return lookups
				}
				return mcptest.ModelFailure(503, "Overloaded")
			})
			rt := newModelRuntime(t, psych.Options{
				Model: from.model(primary), Models: map[string]psych.Model{"backup": to.model(backup)},
				Tools: lookupTool(func() string { return fmt.Sprint("result ", calls.Add(1)) }),
			})
			result, err := run(t, rt, modelAcme, "{name: agent, model: {model: m, fallback: [{endpoint: backup, model: other}]}, tools: [lookup]}", "Go.")
			check(t, err)
			final := last(accepted(backup))
			contains(t, fmt.Sprint(final.Messages), "result 1", "result 2", "result 3", "result 4")
			if result.Text != "Done." || final.Model != "other" || (final.Reasoning == 1) != to.reasons {
				t.Errorf("got %q from model %q with %d reasoning states", result.Text, final.Model, final.Reasoning)
			}
			for _, request := range append(primary.Requests(), backup.Requests()...) {
				if strings.Contains(request.Rejected, "did not issue") {
					t.Errorf("reasoning state reached another endpoint: %s", request.Body)
				}
			}
		})
	})
}

func TestDialects_ReportPermanentErrorAfterProbes(t *testing.T) {
	t.Parallel()
	eachDialect(t, func(t *testing.T, d dialect) {
		mock := d.start(t, mcptest.ModelFailure(400, "This model is retired"))
		_, err := run(t, newModelRuntime(t, psych.Options{Model: d.model(mock)}), modelAcme, "{name: agent, model: {model: m}}", "Go.")
		contains(t, fmt.Sprint(err), "This model is retired")
		if n := len(accepted(mock)); n != 3 {
			t.Errorf("%d requests, want the full one and two probes", n)
		}
	})
}

// The first Run stops at its turn limit, so the follow-up's input comes after a tool result.
// The follow-up also changes the prompt and tools that thinking blocks are bound to.
func TestDialects_FollowUpWithChangedPromptAndTools(t *testing.T) {
	t.Parallel()
	eachDialect(t, func(t *testing.T, d dialect) {
		server := mcptest.NewServer(t, mcptest.Tools(
			mcptest.Tool{Name: "tuple", InputSchema: `{"type":"object","properties":{"p":{"type":"array","items":[{"type":"number"},{"type":"string"}]}}}`},
			mcptest.Tool{Name: "either", InputSchema: `{"type":"object","anyOf":[{"required":["a"]},{"required":["b"]}]}`}))
		lookup := mcptest.Ask(modelCall("lookup", "{}"))
		mock := d.start(t, lookup, lookup, lookup, mcptest.Say("Done."))
		rt := newModelRuntime(t, psych.Options{
			Model: d.model(mock), MCP: &psych.MCP{}, Egress: loopback, Tools: lookupTool(func() string { return "ok" }),
		})
		version, err := spec.Parse("first", []byte("{name: agent, model: {model: m}, tools: [lookup], limits: {max_turns: 2}}"))
		check(t, err)
		first, err := rt.Start(t.Context(), modelAcme, version, "First question.")
		check(t, err)
		if _, err := first.Wait(t.Context()); err == nil || len(accepted(mock)) != 2 {
			t.Fatalf("first Run: %v, want it to reach its turn limit", err)
		}
		changed := fmt.Sprintf("{name: agent, instructions: Be brief., model: {model: m}, tools: [lookup], mcp_servers: [{name: s, url: %q}]}", server.URL())
		_, err = run(t, rt, modelAcme, changed, "Second question.", psych.Following(first.ID()))
		check(t, err)
		final := last(accepted(mock))
		contains(t, fmt.Sprint(final.Messages), "Be brief.", "First question.", "Second question.")
		if d.reasons && final.Reasoning == 0 {
			t.Error("the reasoning produced after the change did not come back")
		}
	})
}

func TestDialects_RetryBrokenStream(t *testing.T) {
	t.Parallel()
	eachDialect(t, func(t *testing.T, d dialect) {
		mock := d.start(t, mcptest.Say(strings.Repeat("Partial.", 9)).CutAfter(6), mcptest.Say("Done."))
		var shown strings.Builder
		result, err := run(t, newModelRuntime(t, psych.Options{Model: d.model(mock)}), modelAcme, "{name: agent, model: {model: m}}", "Go.",
			psych.OnText(func(text string) { shown.WriteString(text) }), psych.OnTextReset(shown.Reset))
		if err != nil || result.Text != "Done." || shown.String() != "Done." {
			t.Errorf("result %q, streamed %q, error %v; want only the second response", result.Text, shown.String(), err)
		}
	})
}

// Reasoning models of OpenAI and Anthropic reject a temperature, and the xAI model rejects an effort.
func TestDialects_OmitOnlyUnsupportedSettings(t *testing.T) {
	t.Parallel()
	eachDialect(t, func(t *testing.T, d dialect) {
		mock := d.start(t)
		mock.AnswerWith(lookupOnce)
		rt := newModelRuntime(t, psych.Options{Model: d.model(mock), Tools: lookupTool(func() string { return "ok" })})
		_, err := run(t, rt, modelAcme, "{name: agent, tools: [lookup], model: {model: m, temperature: 0.25, reasoning_effort: high, max_output_tokens: 4000}}", "Go.")
		check(t, err)
		body := string(last(accepted(mock)).Body)
		switch d.provider {
		case mcptest.OpenAI, mcptest.OpenAIResponses, mcptest.Azure, mcptest.Anthropic:
			contains(t, body, `tokens":4000`, `effort":"high"`)
		case mcptest.XAI:
			contains(t, body, `tokens":4000`, `"temperature":0.25`)
		default:
			contains(t, body, `tokens":4000`, `effort":"high"`, `"temperature":0.25`)
		}
	})
}
