package runs_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var smallBudget = spec.Limits{MaxTokens: 30_000, WrapUp: true}

// reportWriter is a [researcher] whose reports have the text that the function returns.
type reportWriter func(context.Context, model.Request) (string, error)

func (write reportWriter) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	response, err := researcher{}.Generate(ctx, request, onText)
	if err == nil && request.NoToolCalls {
		response.Text, err = write(ctx, request)
	}
	return response, err
}

// hangingReports returns a model that never finishes a report, and keeps the number of such requests in open.
func hangingReports(open *atomic.Int32) reportWriter {
	return func(ctx context.Context, _ model.Request) (string, error) {
		open.Add(1)
		defer open.Add(-1)
		<-ctx.Done()
		return "", ctx.Err()
	}
}

// otherProcess returns another runtime with the same server.
func (f institute) otherProcess(port model.Port, options psych.Options) institute {
	options.Model = psych.UseModel(port)
	options.MCP = &psych.MCP{}
	options.Approvals = harness.NoApprovals
	f.Runtime = harness.Start(f.t, options)
	return f
}

func TestWrapUp_EarlyReportIsTheOutputIfItMatchesTheSchema(t *testing.T) {
	for kind, limits := range map[failure.Kind]spec.Limits{
		failure.KindDeadlineExceeded: {Deadline: 41 * time.Second, WrapUp: true},
		failure.KindBudgetExceeded:   smallBudget,
	} {
		for name, test := range map[string]struct{ report, output, problem string }{
			"valid":   {`{"found":2}`, `{"found":2}`, "limits."},
			"invalid": {`{"lost":2}`, "", "does not match the output schema"},
		} {
			inInstitute(t, string(kind)+"/"+name, false, func(t testing.TB, f institute) {
				var reports atomic.Int32
				write := func(_ context.Context, request model.Request) (string, error) {
					reports.Add(1)
					if last := request.Messages[len(request.Messages)-1].Text; !strings.Contains(last, "only a JSON value") {
						t.Errorf("the request ends with %.200s", last)
					}
					return test.report, nil
				}
				f = f.otherProcess(reportWriter(write), psych.Options{Store: harness.NewStore(t)})
				f.version = harness.Agent(t, func(agent *spec.Spec) {
					agent.Limits = limits
					agent.OutputSchema = `{"type":"object","required":["found"]}`
				}, harness.ServerSpec(f.library))

				result, err := f.start(endlessStudy.String()).Wait(t.Context())
				if failure.KindOf(err) != kind || !strings.Contains(err.Error(), test.problem) {
					t.Errorf("the Run ended with %v", err)
				}
				if result.Text != test.report || string(result.Output) != test.output || reports.Load() != 1 {
					t.Errorf("after %d reports, the text is %q and the output %q", reports.Load(), result.Text, result.Output)
				}
			})
		}
	}
}

// The read starts so late that its usual timeout would leave too little time for a report.
func TestWrapUp_ReportsWhileAHostToolHangs(t *testing.T) {
	for name, obeysContext := range map[string]bool{"obeys its context": true, "ignores its context": false} {
		inInstitute(t, name, false, func(t testing.TB, f institute) {
			type page struct {
				N    int   `json:"n"`
				Page int   `json:"page"`
				Wait int64 `json:"wait"`
			}
			start := time.Now()
			lookup := psych.NewTool("lookup", "Reads a page.", func(ctx context.Context, _ psych.Scope, _ page) (string, error) {
				if time.Since(start) < 83*time.Second {
					return "page", nil
				}
				if !obeysContext {
					ctx = t.Context()
				}
				<-ctx.Done()
				return "", ctx.Err()
			})
			quoteResult := func(_ context.Context, request model.Request) (string, error) {
				return request.Messages[len(request.Messages)-2].Text, nil
			}
			f = f.otherProcess(reportWriter(quoteResult), psych.Options{Tools: []psych.HostTool{lookup.ReadOnly()}})
			f.version = harness.Agent(t, func(agent *spec.Spec) {
				agent.Limits = shortTime
				agent.Tools = []string{"lookup"}
			})
			result, err := f.start(study{Turns: 99, Tool: "lookup", Pace: 4 * time.Second}.String()).Wait(t.Context())
			if failure.KindOf(err) != failure.KindDeadlineExceeded || !strings.Contains(result.Text, "timed out") {
				t.Errorf("after %s, the Run ended with %q (%v)", time.Since(start), result.Text, err)
			}
		})
	}
}

func TestWrapUp_ErasureDuringTheReportLeavesNothing(t *testing.T) {
	for name, s := range map[string]study{"run": endlessStudy, "child": above(endlessStudy)} {
		inInstitute(t, name, false, func(t testing.TB, f institute) {
			shared := psych.Options{Store: harness.NewStore(t)}
			eraser := f.otherProcess(researcher{}, shared)
			var open atomic.Int32
			f = f.otherProcess(hangingReports(&open), shared)
			f.version = f.agent(smallBudget, s)
			run := f.start(s.String())
			harness.WaitUntil(t, "the report", func() bool { return open.Load() == 1 })

			testfail.On(t, eraser.Admin().Erase(harness.Timeout(t, time.Minute), harness.Acme))
			result, err := run.Wait(harness.Timeout(t, time.Minute))
			if err == nil || errors.Is(err, context.DeadlineExceeded) || result.Text != "" {
				t.Errorf("the erased Run ended with %q (%v)", result.Text, err)
			}
			time.Sleep(5 * time.Second)
			if left := f.statuses(); len(left) > 0 || open.Load() != 0 {
				t.Errorf("the Runs %v and %d requests remain", left, open.Load())
			}
		})
	}
}

func TestWrapUp_DrainTimeLetsTheReportFinish(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		second := newInstitute(t, store)
		first := second.otherProcess(researcher{}, psych.Options{Store: store, DrainTime: 30 * time.Second})
		first.version = first.agent(spec.Limits{MaxTokens: 1000, WrapUp: true}, endlessStudy)
		run := first.start(endlessStudy.String())
		time.Sleep(3 * time.Second) // the second turn is the report
		testfail.On(t, first.Close(t.Context()))

		got, err := second.Wait(harness.Timeout(t, time.Second), run.ID())
		if failure.KindOf(err) != failure.KindBudgetExceeded || got.Text != "report()" {
			t.Errorf("the Run ended with %q (%v)", got.Text, err)
		}
	})
}

// Unlike a crash, Close records the estimated usage of the request that it cancels. The limit is hard, so the next process
// must not pay for the report a second time.
func TestWrapUp_ReportThatCloseCancelsCountsTowardTheLimit(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		second := newInstitute(t, store)
		var open atomic.Int32
		first := second.otherProcess(hangingReports(&open), psych.Options{Store: store})
		first.version = first.agent(smallBudget, endlessStudy)
		run := first.start(endlessStudy.String())
		harness.WaitUntil(t, "the report", func() bool { return open.Load() == 1 })
		testfail.On(t, first.Close(t.Context()))

		got := second.resume(run.ID(), journal.StateFailed)
		if got.Text != "" || got.Usage.Tokens() < smallBudget.MaxTokens {
			t.Errorf("the Run ended with %q after %d tokens", got.Text, got.Usage.Tokens())
		}
	})
}

func TestWrapUp_AnotherProcessReportsAfterACrashOnPostgres(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	reader := study{Turns: 99, Page: 4000}
	for name, test := range map[string]struct {
		study study
		kind  failure.Kind
		codes []string
	}{
		"run":   {study: reader, kind: failure.KindBudgetExceeded},
		"child": {study: study{Turns: 2, Parts: []study{reader}}, codes: []string{"agent_cut_short"}},
	} {
		t.Run(name, func(t *testing.T) {
			database := server.Database()
			t.Parallel()
			connect := func() journal.Store {
				store, err := postgres.Open(t.Context(), database)
				testfail.On(t, err)
				t.Cleanup(func() { _ = store.Close() })
				return store
			}
			second := newInstitute(t, connect())
			var open atomic.Int32
			store := &crashing{Store: connect(), left: 1 << 20}
			first := second.otherProcess(hangingReports(&open), psych.Options{Store: searchable{store}, Lease: 5 * time.Second})
			first.version = first.agent(smallBudget, test.study)
			run := first.start(test.study.String())
			harness.WaitUntil(t, "the report", func() bool { return open.Load() == 1 })
			store.mu.Lock()
			store.left = 0
			store.mu.Unlock()
			_ = first.Close(harness.Timeout(t, time.Second)) // it cannot release its Runs

			second.claimRuns()
			got, err := second.Wait(harness.Timeout(t, testenv.HangTimeout), run.ID())
			if failure.KindOf(err) != test.kind || !strings.Contains(got.Text, "report()") {
				t.Errorf("the Run ended with %q (%v)", got.Text, err)
			}
			if !slices.Equal(warning.Codes(got.WarningDetails), test.codes) {
				t.Errorf("the warnings are %q", got.Warnings)
			}
			if undisturbed := second.conduct(smallBudget, test.study); got.Usage.Tokens() != undisturbed.Usage.Tokens() {
				t.Errorf("the Run used %d tokens, and in one process it is %v", got.Usage.Tokens(), undisturbed)
			}
		})
	}
}
