package models_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	turnhistory "github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func (c *longChat) changeSpec(change func(*spec.Spec)) {
	definition := c.version.Spec()
	change(&definition)
	version, err := spec.New(definition)
	check(c.t, err)
	c.version = version
}

func (c *longChat) hasSent(kind func(mcptest.ModelRequest) bool) bool {
	return slices.ContainsFunc(c.mock.Requests(), kind)
}

// wordyTurn returns a response with a long text and a call whose result is short. Only a summary can shorten such turns.
func wordyTurn(number int) mcptest.ModelAnswer {
	note := modelCall("write_file", fmt.Sprintf(`{"path":"/memory/%d.md","content":"x"}`, number))
	return mcptest.Say(strings.Repeat("text ", 1000)).And(note)
}

func TestSummary_OfASubAgentReadsTheCache(t *testing.T) {
	t.Parallel()
	c := newLongChat(t, dialects[4], taggedSummary)
	auditor := c.version.Spec()
	c.changeSpec(func(root *spec.Spec) {
		root.Agents = []spec.Agent{{Name: "auditor", Description: "Audits.", Spec: &auditor}}
		root.Limits.MaxTokens = 1_000_000 // the child's requests then pass the tree's check
	})
	steps := slices.Insert(readPages(longTurns), 0, mcptest.Ask(modelCall("auditor", `{"task":"Never refund."}`)))
	if sent := c.finish(c.start("Delegate.", steps...)); strings.Contains(sent, "From the cache.") || c.hasSent(isTranscript) {
		t.Errorf("a transcript was sent, or the parent has read the summary: %s", sent)
	}
	contains(t, fmt.Sprint(c.fromSummary()[1].Messages), "From the cache.", "Never refund.")
}

func TestSummary_ReadsTheCacheInAnotherProcessOnPostgres(t *testing.T) {
	t.Parallel()
	database := postgrestest.Start(t).Database()
	release := make(chan struct{})
	c := newLongChat(t, dialects[4], taggedSummary.Held(release))
	restart := func() {
		check(t, c.rt.Close(t.Context()))
		store, err := postgres.Open(t.Context(), database)
		check(t, err)
		t.Cleanup(func() { _ = store.Close() })
		c.options.Store = store
		c.rt = harness.Start(t, c.options)
	}
	restart()
	c.remember("Likes tea.")
	c.finish(c.start("Never refund."))
	c.start("Yes.", readPages(longTurns)...)
	harness.WaitUntil(t, "the request for a summary", func() bool { return c.hasSent(continuesForSummary) })
	restart()
	close(release)
	resumed, err := c.rt.Resume(t.Context(), c.lastRun)
	check(t, err)
	c.finish(resumed)
	if sent := c.fromSummary(); !slices.Equal(sent[0].Body, sent[1].Body) {
		t.Errorf("the other process changed the request to %.2000s", sent[1].Body)
	}
	restart()
	contains(t, c.finish(c.start("Thanks.")), "From the cache.", "Likes tea.", "Never refund.")
}

// windowFiller is a model with a prompt cache. It reads small pages until its request has the given share of its window, and
// then a page that overflows the window. It ends by quoting its first message, which has the summary.
type windowFiller struct{ share float64 }

const fillerWindow = 20_000 // bytes

func (f windowFiller) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	size := int64(turnhistory.FixedSize(request) + turnhistory.Size(request.Messages...))
	switch {
	case len(request.Tools) == 0:
		return harness.Say("From the transcript."), nil
	case strings.Contains(last(request.Messages).Text, "Summarize this part"):
		return harness.Say("<summary>From the cache.</summary>"), nil
	case size > fillerWindow:
		return model.Response{}, &model.ContextOverflow{Limit: fillerWindow / 4, Tokens: size / 4}
	case strings.Contains(request.Messages[0].Text, "</summary>"):
		return harness.Say(request.Messages[0].Text), nil
	}
	page := fillerWindow / 25
	if float64(size) > f.share*fillerWindow {
		page = fillerWindow / 2
	}
	response := harness.Ask(harness.Call(fmt.Sprint("c", size), "read", fmt.Sprintf(`{"page":%d}`, page+len(request.Messages))))
	response.Usage.CacheRead = new(size / 4)
	return response, nil
}

func TestSummary_ContinuesOnlyARequestThatLeavesRoomForIt(t *testing.T) {
	t.Parallel()
	read := psych.NewTool("read", "Reads a page.", func(_ context.Context, _ psych.Scope, in pageInput) (string, error) {
		return strings.Repeat("x", in.Page), nil
	})
	for share, want := range map[float64]string{0.7: "From the cache.", 0.94: "From the transcript."} {
		rt := harness.Start(t, psych.Options{Model: psych.UseModel(windowFiller{share}), Tools: []psych.HostTool{read.ReadOnly()}})
		agent := harness.Agent(t, func(s *spec.Spec) { s.Tools = []string{"read"} })
		started, err := rt.Start(t.Context(), harness.Acme, agent, "Audit.")
		check(t, err)
		result, err := started.Wait(t.Context())
		check(t, err)
		contains(t, result.Text, want)
	}
}

func TestSummary_ThatIsOptionalIsSkippedInAnOutage(t *testing.T) {
	t.Parallel()
	c := newLongChat(t, dialects[1], mcptest.ModelFailure(503, "unavailable"))
	c.finish(c.start("Audit.", readPages(longTurns)...))
	if c.hasSent(isTranscript) || continuesForSummary(c.fromSummary()[1]) {
		t.Error("the Run requested the summary again")
	}
}

func TestSummary_ThatIsNeededReadsTheCacheAfterAnOutage(t *testing.T) {
	t.Parallel()
	c := newLongChat(t, dialects[1], mcptest.ModelFailure(503, "unavailable"))
	var steps []mcptest.ModelAnswer
	for number := range longTurns {
		steps = append(steps, wordyTurn(number))
	}
	started := c.start("Audit.", steps...)
	for record, err := range c.rt.Runs().Follow(t.Context(), started.ID(), 0) {
		check(t, err)
		if record.Entry.Type() == journal.TypeRetryScheduled {
			recovered := longChat{mock: c.mock, continued: taggedSummary}
			recovered.play()
		}
	}
	_, err := started.Wait(t.Context())
	check(t, err)
	if summary := c.firstCompaction().Summary; !strings.HasSuffix(summary, "From the cache.") || c.hasSent(isTranscript) {
		t.Errorf("the summary is %q, or a transcript was sent", summary)
	}
}

func (c *longChat) remember(text string) {
	_, err := c.rt.AgentMemory(harness.Acme, "a").Replace(c.t.Context(), "MEMORY.md", []byte(text), psych.MemoryOptions{})
	check(c.t, err)
}

// A long text of the user postpones a summary. An old version of MEMORY.md must not count as one.
func TestSummary_ReplacesOutdatedMemory(t *testing.T) {
	t.Parallel()
	c := newLongChat(t, dialects[1], taggedSummary)
	c.remember(strings.Repeat("Likes tea. ", 400))
	c.finish(c.start("Hello."))
	c.remember("Likes coffee.")
	sent := c.finish(c.start("Audit.", readPages(longTurns)...))
	if c.firstCompaction().Summarized == 0 || strings.Contains(sent, "Likes tea.") {
		t.Error("the first compaction made no summary, or the old version is still sent")
	}
	contains(t, sent, "Likes coffee.")
}

func TestSummary_MarksMemoryWhoseChangeItReplaces(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]bool{"/memory/MEMORY.md": true, "/memory/drinks.md": false} {
		c := newLongChat(t, dialects[1], taggedSummary)
		c.remember("Likes tea.")
		write := mcptest.Ask(modelCall("write_file", fmt.Sprintf(`{"path":%q,"content":"Likes coffee."}`, path)))
		sent := c.finish(c.start("Audit.", slices.Insert(readPages(longTurns), 0, write)...))
		contains(t, sent, "From the cache.", "Likes tea.")
		if strings.Contains(sent, "You may have changed this file") != want {
			t.Errorf("after a write of %s, the request is %.2000s", path, sent)
		}
	}
}
