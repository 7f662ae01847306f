package runs_test

import (
	"context"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const readerWindow = 12_000

// pageReader is a model with a small context window and a prompt cache. It serves one Run at a time.
type pageReader struct {
	// turns is the number of its responses, including the answer. Each other one reads a page of that many bytes.
	turns, page int
	// contextTokens is the Spec's setting. Without it, only a rejection leads to a compaction.
	contextTokens int
	hidesCache    bool
	summaryTime   time.Duration
	// schema is the output schema, which only a second answer matches.
	schema spec.JSON

	library   *mcptest.Server
	responses int
	tools     []model.Tool
	cached    []model.Message
}

func (r *pageReader) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	tokens := func(messages []model.Message) int64 {
		return int64(history.FixedSize(request)+history.Size(messages...)) / 4
	}
	input := tokens(request.Messages)
	if input > readerWindow {
		return model.Response{}, &model.ContextOverflow{Limit: readerWindow, Tokens: input}
	}
	response := model.Response{Usage: model.Usage{Input: &input, Output: new(int64(40))}}
	if !r.hidesCache {
		shared := 0
		for shared < min(len(r.cached), len(request.Messages)) && reflect.DeepEqual(r.cached[shared], request.Messages[shared]) {
			shared++
		}
		read := tokens(request.Messages[:shared])
		response.Usage = model.Usage{CacheRead: &read, CacheWrite: new(input - read), Output: new(int64(40))}
	}
	if strings.Contains(request.System+request.Messages[len(request.Messages)-1].Text, "Summarize this part") {
		response.Text = "<summary>" + strings.Repeat("fact ", 800) + "</summary>"
		response.Usage.Output = new(int64(1000))
		return response, backoff.Sleep(ctx, r.summaryTime)
	}
	r.cached = request.Messages
	r.tools = request.Tools
	r.responses++
	switch {
	case request.NoToolCalls:
		response.Text = "report"
	case r.responses > r.turns:
		response.Text = "{}"
	case r.responses == r.turns && r.schema != "":
		response.Text = strings.Repeat("x", r.page)
	case r.responses == r.turns:
		response.Text = "answer"
	default:
		response.ToolCalls = []model.ToolCall{harness.Call(fmt.Sprint("c", r.responses), "crm__read", fmt.Sprintf(`{"n":%d}`, r.responses))}
	}
	return response, backoff.Sleep(ctx, time.Second)
}

func (r *pageReader) tool() mcptest.Tool {
	page := func(mcptest.Call) mcptest.Result { return mcptest.Text(strings.Repeat("x", r.page)) }
	read := harness.Tool("read", page)
	read.Annotations = `{"readOnlyHint":true}`
	return read
}

// open returns a runtime with this model. store may be nil.
func (r *pageReader) open(t testing.TB, store journal.Store) *psych.Runtime {
	if r.library == nil {
		r.library = mcptest.NewServer(t, mcptest.Tools(r.tool()))
	}
	return harness.Start(t, psych.Options{
		Model:  psych.UseModel(r),
		MCP:    &psych.MCP{},
		Store:  store,
		Prices: map[string]model.Prices{"default": {"m": {Input: 3, Output: 15, CacheRead: new(0.3), CacheWrite: new(3.75)}}},
	})
}

func (r *pageReader) agent(t testing.TB, limits spec.Limits) spec.Version {
	return harness.Agent(t, func(s *spec.Spec) {
		s.Model.ContextTokens = r.contextTokens
		s.OutputSchema = r.schema
		s.Limits = limits
		s.Limits.MaxTurns = 100
	}, harness.ServerSpec(r.library))
}

// start returns a function that executes one Run. store may be nil.
func (r *pageReader) start(t testing.TB, store journal.Store) func(turns int, limits spec.Limits) studied {
	runtime := r.open(t, store)
	return func(turns int, limits spec.Limits) studied {
		r.turns = turns
		r.responses = 0
		r.cached = nil
		run, err := runtime.Start(t.Context(), harness.Acme, r.agent(t, limits), "Read.")
		testfail.On(t, err)
		result, err := run.Wait(harness.Timeout(t, time.Hour))
		return studied{Result: result, id: run.ID(), err: err}
	}
}

func TestWrapUp_AllowsForCompaction(t *testing.T) {
	for name, reader := range map[string]pageReader{
		"truncation":               {page: 15_000, contextTokens: readerWindow},
		"truncation when rejected": {page: 15_000},
		"summary":                  {page: 4500, contextTokens: readerWindow},
		"summary when rejected":    {page: 4500},
		"transcript":               {page: 1800, hidesCache: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				read := reader.start(t, nil)
				full := readerWindow * 4 / reader.page
				for turns := max(full-2, 3); turns < full+4; turns++ {
					free := read(turns, spec.Limits{})
					tokens := func(factor float64) int64 { return int64(float64(free.Usage.Tokens())*factor) + 1 }
					got := read(turns, spec.Limits{WrapUp: true, MaxTokens: tokens(1 / 0.9), MaxCost: free.Cost / 0.9})
					// The request for a report that is then withdrawn moves the truncation of results by a few bytes.
					isSame := got.Usage.Tokens() > tokens(0.998) && got.Usage.Tokens() < tokens(1.002)
					if got.err != nil || got.Text != "answer" || !isSame {
						t.Errorf("%d turns that need 90%%:\ngot  %v\nwant %v", turns, got, free)
					}
					for _, factor := range []float64{0.72, 0.85, 0.92, 0.97, 0.995} {
						for _, limits := range []spec.Limits{{MaxTokens: tokens(factor)}, {MaxCost: free.Cost * factor}} {
							limits.WrapUp = true
							if got := read(99, limits); failure.KindOf(got.err) != failure.KindBudgetExceeded || got.Text != "report" {
								t.Errorf("with %g of what %d turns need: %v", factor, turns, got)
							}
						}
					}
				}
			})
		})
	}
}

func TestWrapUp_ReportsAfterASlowSummary(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		reader := pageReader{page: 4500, contextTokens: readerWindow, summaryTime: 30 * time.Second}
		// Ten responses precede the summary, and only one more fits after it.
		got := reader.start(t, store)(99, spec.Limits{WrapUp: true, Deadline: 41500 * time.Millisecond})
		if failure.KindOf(got.err) != failure.KindDeadlineExceeded || got.Text != "report" {
			t.Fatal(got)
		}
		shown, err := rebuild.Request(t.Context(), store, got.id, rebuild.Last)
		testfail.On(t, err)
		if last := shown.Messages[len(shown.Messages)-1].Text; shown.Turn != 11 || !strings.Contains(last, "the limit of time") {
			t.Errorf("the request of turn %d ends with %.200s", shown.Turn, last)
		}
	})
}

func TestWrapUp_WithdrawnReportListsTheToolsAgain(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		reader := pageReader{page: 15_000, contextTokens: readerWindow}
		read := reader.start(t, store)
		// This happens during the third response. The fourth request fits the budget only once it has been compacted.
		time.AfterFunc(2500*time.Millisecond, func() {
			reader.library.SetTools(reader.tool(), harness.Tool("added", nil))
			reader.library.NotifyToolsChanged()
		})
		got := read(4, spec.Limits{WrapUp: true, MaxTokens: 20_000})
		isAdded := func(tool model.Tool) bool { return tool.Name == "crm__added" }
		if got.err != nil || !slices.ContainsFunc(reader.tools, isAdded) {
			t.Errorf("%v, with %d tools", got, len(reader.tools))
		}
		shown, err := rebuild.Request(t.Context(), store, got.id, rebuild.Last)
		testfail.On(t, err)
		if !strings.Contains(strings.Join(shown.Missing, " "), "listed its tools again") {
			t.Errorf("the rebuilt request has the notices %q", shown.Missing)
		}
		summary, err := runlog.Summarize(t.Context(), store, got.id)
		testfail.On(t, err)
		if !summary.WasNearLimit || summary.WrapUp != "" {
			t.Errorf("WasNearLimit is %t, and WrapUp is %q", summary.WasNearLimit, summary.WrapUp)
		}
	})
}

func TestWrapUp_RepairStaysAnAnswerAfterASlowSummary(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		// The Runs get longer, until the invalid answer is what fills the window.
		reader := pageReader{page: 2000, contextTokens: readerWindow, summaryTime: 30 * time.Second, schema: `{"type":"object"}`}
		read := reader.start(t, nil)
		for turns := 19; turns < 24; turns++ {
			start := time.Now()
			testfail.On(t, read(turns, spec.Limits{}).err)
			if took := time.Since(start); took > reader.summaryTime {
				testfail.On(t, read(turns, spec.Limits{WrapUp: true, Deadline: took + time.Second/2}).err)
				return
			}
		}
		t.Error("no repair needed a summary")
	})
}

// crashingAtDecision is a store whose process crashes once it has stored a compaction that starts or withdraws a report.
type crashingAtDecision struct{ crashing }

func (c *crashingAtDecision) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	for _, record := range records {
		if compacted, ok := record.Entry.(journal.ContextCompacted); ok && compacted.WrapUp != nil {
			c.mu.Lock()
			c.left = min(c.left, 1)
			c.mu.Unlock()
		}
	}
	return c.crashing.Append(ctx, id, expected, records)
}

func TestWrapUp_DecisionOfACompactionSurvivesACrash(t *testing.T) {
	for want, test := range map[string]struct {
		turns  int
		limits spec.Limits
		state  journal.RunState
	}{
		"answer": {4, spec.Limits{WrapUp: true, MaxTokens: 20_000}, journal.StateCompleted},
		"report": {99, spec.Limits{WrapUp: true, MaxCost: 0.093}, journal.StateFailed},
	} {
		harness.Virtual(t, func(t testing.TB) {
			shared := harness.NewStore(t)
			store := &crashingAtDecision{crashing{Store: shared, left: math.MaxInt}}
			reader := pageReader{turns: test.turns, page: 15_000, contextTokens: readerWindow}
			first := reader.open(t, store)
			run, err := first.Start(t.Context(), harness.Acme, reader.agent(t, test.limits), "Read.")
			testfail.On(t, err)
			time.Sleep(20 * time.Second)
			if !store.crashed() {
				t.Fatalf("no compaction decided on the %s", want)
			}
			_ = first.Close(harness.Timeout(t, time.Second)) // it cannot release its Runs

			second := treeFixture{Runtime: reader.open(t, shared), t: t}
			second.claimRuns()
			result, err := second.Wait(harness.Timeout(t, time.Hour), run.ID())
			if result.State != test.state || result.Text != want {
				t.Errorf("the Run is %s with %q, want the %s (%v)", result.State, result.Text, want, err)
			}
		})
	}
}
