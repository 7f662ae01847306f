package models_test

import (
	"context"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// longTurns is enough turns for one summary.
const longTurns = 12

var taggedSummary = mcptest.Say("<summary>From the cache.</summary>")

// longChat is a conversation with a model that reports most of each request as cached.
type longChat struct {
	t       *testing.T
	mock    *mcptest.Model
	options psych.Options
	rt      *psych.Runtime
	version spec.Version
	// continued is the response to a request for a summary that continues an earlier request.
	continued mcptest.ModelAnswer
	lastRun   string
	reads     atomic.Int64
}

type pageInput struct {
	Page int `json:"page"`
}

func newLongChat(t *testing.T, d dialect, continued mcptest.ModelAnswer) *longChat {
	const agent = `{name: a, instructions: Audit., tools: [read], memory: true, show_reasoning: true, limits: {max_turns: 100},
  model: {model: gpt-6.2-sol, context_tokens: 8000, max_output_tokens: 500}}`
	version, err := spec.Parse("agent.yaml", []byte(agent))
	check(t, err)
	c := &longChat{t: t, mock: d.start(t), version: version, continued: continued}
	read := psych.NewTool("read", "Reads a page.", func(context.Context, psych.Scope, pageInput) (string, error) {
		c.reads.Add(1)
		return strings.Repeat("word ", 600), nil
	})
	c.options = psych.Options{
		Model:     d.model(c.mock),
		Store:     harness.NewStore(t),
		Tools:     []psych.HostTool{read.ReadOnly()},
		Approvals: harness.NoApprovals,
	}
	c.rt = harness.Start(t, c.options)
	return c
}

func readPages(n int) (steps []mcptest.ModelAnswer) {
	for page := range n {
		steps = append(steps, mcptest.Ask(modelCall("read", fmt.Sprintf(`{"page":%d}`, page))))
	}
	return steps
}

func continuesForSummary(request mcptest.ModelRequest) bool {
	return strings.Contains(last(request.Messages).Content, "Summarize this part")
}

func isTranscript(request mcptest.ModelRequest) bool { return len(request.Tools) == 0 }

// play makes the model respond with steps, and then with "Done.".
func (c *longChat) play(steps ...mcptest.ModelAnswer) {
	var played atomic.Int64
	c.mock.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if continuesForSummary(request) {
			return c.continued.Costs(mcptest.ModelUsage{Prompt: 1, Completion: 100})
		}
		if isTranscript(request) {
			return mcptest.Say("From the transcript.")
		}
		number := int(played.Add(1))
		if number > len(steps) {
			return mcptest.Say("Done.")
		}
		tokens := len(fmt.Sprint(request.Messages)) / 4
		return steps[number-1].Costs(mcptest.ModelUsage{Prompt: tokens, Completion: 1, Cached: new(tokens * 9 / 10)})
	})
}

func (c *longChat) start(input string, steps ...mcptest.ModelAnswer) *psych.Run {
	c.play(steps...)
	var options []psych.StartOption
	if c.lastRun != "" {
		options = append(options, psych.Following(c.lastRun))
	}
	started, err := c.rt.Start(c.t.Context(), harness.Acme, c.version, input, options...)
	check(c.t, err)
	c.lastRun = started.ID()
	return started
}

// finish checks that a Run streams only its answer and has no warning. It returns the messages of the last request.
func (c *longChat) finish(started *psych.Run) string {
	c.t.Helper()
	var streamed string
	for event, err := range c.rt.Events(c.t.Context(), started.ID(), 0) {
		check(c.t, err)
		if event.Type == psych.EventTextDelta {
			streamed += event.Text
		}
	}
	result, err := started.Wait(c.t.Context())
	if err != nil || streamed != "Done." || len(result.Warnings) > 0 {
		c.t.Fatalf("streamed %q, and got %+v, %v", streamed, result, err)
	}
	return fmt.Sprint(last(c.mock.Requests()).Messages)
}

// fromSummary returns the first request that continues another for a summary, and those after it.
func (c *longChat) fromSummary() []mcptest.ModelRequest {
	c.t.Helper()
	requests := c.mock.Requests()
	at := slices.IndexFunc(requests, continuesForSummary)
	if at < 0 {
		c.t.Fatal("no request was continued for a summary")
	}
	return requests[at:]
}

func (c *longChat) firstCompaction() journal.ContextCompacted {
	records, err := c.options.Store.Read(c.t.Context(), c.lastRun, 0)
	check(c.t, err)
	for _, record := range records {
		if compacted, ok := record.Entry.(journal.ContextCompacted); ok {
			return compacted
		}
	}
	c.t.Fatal("the history was not compacted")
	return journal.ContextCompacted{}
}

var requestedLength = regexp.MustCompile(`at most (\d+) characters`)

func checkLengthFits(t *testing.T, request mcptest.ModelRequest) {
	t.Helper()
	characters, err := strconv.Atoi(string(requestedLength.FindSubmatch(request.Body)[1]))
	if err != nil || characters > 3*request.MaxTokens {
		t.Errorf("%d characters were requested in %d tokens: %v", characters, request.MaxTokens, err)
	}
}

func TestSummary_ContinuesACachedRequest(t *testing.T) {
	t.Parallel()
	eachAPI(t, func(t *testing.T, d dialect) {
		c := newLongChat(t, d, taggedSummary)
		contains(t, c.finish(c.start("Audit.", readPages(longTurns)...)), "\nFrom the cache.\n")
		summary := c.fromSummary()[0]
		checkLengthFits(t, summary)
		isContinued := func(request mcptest.ModelRequest) bool {
			return reflect.DeepEqual(request.Messages, summary.Messages[:len(summary.Messages)-1]) && reflect.DeepEqual(request.Tools, summary.Tools)
		}
		if !slices.ContainsFunc(c.mock.Requests(), isContinued) || slices.ContainsFunc(c.mock.Requests(), isTranscript) {
			t.Errorf("the summary's request continues none, or a transcript was sent too: %.2000s", summary.Body)
		}
		if tokens := c.firstCompaction().Usage.Tokens(); tokens != 101 {
			t.Errorf("%d tokens were recorded for the summary", tokens)
		}
	})
}

func TestSummary_FallsBackToATranscriptAfterOneRequest(t *testing.T) {
	t.Parallel()
	const chat, responses, messages = 0, 1, 4
	for name, test := range map[string]struct {
		dialect   int
		continued mcptest.ModelAnswer
	}{
		"no tags":     {messages, mcptest.Say("I only help with orders.")},
		"quoted tags": {chat, mcptest.Say("I cannot put it between <summary> and </summary>")},
		"empty":       {chat, mcptest.Say("<summary> </summary>")},
		"too long":    {chat, mcptest.Say("<summary>" + strings.Repeat("long ", 1200) + "</summary>")},
		"a call":      {responses, taggedSummary.And(modelCall("read", `{"page":99}`))},
		"rejected":    {responses, mcptest.ModelFailure(400, "nope")},
		"status 500":  {messages, mcptest.ModelFailure(500, "oops")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newLongChat(t, dialects[test.dialect], test.continued)
			contains(t, c.finish(c.start("Audit.", readPages(longTurns)...)), "From the transcript.")
			next := c.fromSummary()[1]
			body := string(next.Body)
			contains(t, body, "Summarize this part")
			isMarked := strings.Contains(body, "cache_control") || strings.Contains(body, "prompt_cache_breakpoint")
			if !isTranscript(next) || isMarked || c.reads.Load() != longTurns {
				t.Fatalf("%d calls were made, and the next request is %.1000s", c.reads.Load(), body)
			}
			if test.dialect == responses {
				contains(t, body, `"prompt_cache_options":{"mode":"explicit"}`)
			}
			checkLengthFits(t, next)
		})
	}
}

func TestSummary_DoesNotFallBackAfterAStop(t *testing.T) {
	t.Parallel()
	c := newLongChat(t, dialects[1], stopped)
	_, err := c.start("Audit.", readPages(longTurns)...).Wait(t.Context())
	checkStopped(t, "summary", err)
	if sent := len(c.fromSummary()); sent != 1 {
		t.Errorf("%d requests followed the stop", sent-1)
	}
}

func TestSummary_ReadsTheCacheAfterARestart(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	c := newLongChat(t, dialects[1], taggedSummary.Held(release))
	c.start("Audit.", readPages(longTurns)...)
	harness.WaitFor(t, func() bool { return slices.ContainsFunc(c.mock.Requests(), continuesForSummary) })
	check(t, c.rt.Close(t.Context()))
	close(release)
	c.rt = harness.Start(t, c.options)
	resumed, err := c.rt.Resume(t.Context(), c.lastRun)
	check(t, err)
	contains(t, c.finish(resumed), "From the cache.")
	if sent := c.fromSummary(); !slices.Equal(sent[0].Body, sent[1].Body) {
		t.Errorf("the restart changed the request to %.2000s", sent[1].Body)
	}
}

func TestSummary_AddsNoCallToAnEvaluation(t *testing.T) {
	t.Parallel()
	for _, continued := range []mcptest.ModelAnswer{taggedSummary, mcptest.Ask(modelCall("read", `{"page":99}`))} {
		c := newLongChat(t, dialects[1], continued)
		c.finish(c.start("Audit.", readPages(longTurns)...))
		text, err := evalcase.Export(t.Context(), c.options.Store, c.lastRun)
		check(t, err)
		recorded, err := eval.Parse("case.yaml", text)
		check(t, err)
		before := len(c.mock.Requests())
		c.play(readPages(longTurns)...)
		suite := eval.Suite{Config: bridge.Config(psych.Options{Model: c.options.Model}), Version: c.version}
		trial := suite.Run(t.Context(), []*eval.Case{recorded}).Trials[0]
		if trial.Status != eval.Passed || len(trial.Details()) > 0 || !slices.ContainsFunc(c.mock.Requests()[before:], continuesForSummary) {
			t.Errorf("the trial is %s, with %q, or made no summary", trial.Status, trial.Details())
		}
	}
}

func TestSummary_KeepsTheTaskAndMemory(t *testing.T) {
	t.Parallel()
	c := newLongChat(t, dialects[4], taggedSummary)
	memory := c.rt.AgentMemory(harness.Acme, "a")
	_, err := memory.Replace(t.Context(), "MEMORY.md", []byte("Likes tea."), psych.MemoryOptions{})
	check(t, err)
	c.finish(c.start("Audit the orders. Never refund."))
	sent := c.finish(c.start("Yes.", readPages(2*longTurns)...))
	contains(t, sent, "Likes tea.", "do not repeat that work.]\nAudit the orders. Never refund.")
	contains(t, sent, "From the cache.\n\n[An earlier answer", "]\nDone.\n</summary>\n\nYes.")
	rebuilt, err := rebuild.Request(t.Context(), c.options.Store, c.lastRun, rebuild.Last)
	check(t, err)
	contains(t, fmt.Sprint(rebuilt.Messages), "Likes tea.", "Never refund.")

	// The model still sees the file, so a follow-up does not show it again, and may replace it.
	sent = c.finish(c.start("I prefer coffee.", mcptest.Ask(modelCall("write_file", `{"path":"/memory/MEMORY.md","content":"Likes coffee."}`))))
	file, err := memory.Read(t.Context(), "MEMORY.md")
	check(t, err)
	if shown := strings.Count(sent, "Likes tea."); shown != 1 || string(file.Content) != "Likes coffee." {
		t.Errorf("the file was shown %d times, and has %q", shown, file.Content)
	}
}

func TestSummary_KeepsTheDraftThatTheInputRefersTo(t *testing.T) {
	t.Parallel()
	const draft = "Dear customer, your price is 12.50."
	c := newLongChat(t, dialects[0], taggedSummary)
	_, err := c.start("Write a draft.", mcptest.Say(draft)).Wait(t.Context())
	check(t, err)
	sent := c.finish(c.start("Look up these 12 customers, and then send exactly that draft.", readPages(longTurns)...))
	contains(t, sent, "From the cache.", draft)
}
