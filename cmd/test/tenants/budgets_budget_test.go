package tenants_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

const exceeded = failure.KindBudgetExceeded

// testOvershoot starts 18 Runs on three runtimes, with a budget for 4.5 requests. The first runtime reserves with one
// transaction per request, as earlier releases do.
func testOvershoot(t *testing.T, open opener) {
	var sent atomic.Int32
	release := make(chan struct{})
	held := func(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
		sent.Add(1)
		<-release
		return respond(ctx, request, nil)
	}
	var runtime *psych.Runtime
	var runs []*psych.Run
	for i := range 3 {
		store := open()
		if i == 0 {
			store = struct {
				journal.Store
				journal.UsageLedger
			}{store, store.(journal.UsageLedger)}
		}
		runtime = newRuntime(t, held, psych.Options{Store: store, Tenants: monthly(model.Allowance{MaxCost: new(0.45)})})
		for range 6 {
			runs = append(runs, start(t, runtime, acme, "model: {model: m, max_output_tokens: 500}"))
		}
	}
	harness.Eventually(t, "three requests are in flight", func() bool { return sent.Load() >= 3 })
	close(release)
	kinds := map[failure.Kind]int{}
	for _, run := range runs {
		_, err := run.Wait(t.Context())
		kinds[failure.KindOf(err)]++
	}
	if cost := total(t, open(), "acme").Cost; sent.Load() != 5 || kinds[""] != 5 || kinds[exceeded] != 13 || cost != 0.5 {
		t.Errorf("%d requests cost %v, with results %v; want 5 requests", sent.Load(), cost, kinds)
	}
	budgetWait(t, start(t, runtime, budgetGlobex, plain), "")
	check(t, runtime.SetTenants(monthly(model.Allowance{MaxCost: new(0.6)})))
	budgetWait(t, start(t, runtime, acme, plain), "")
	budgetWait(t, start(t, runtime, acme, plain), exceeded)
}

func TestRunLimits_StopTheRun(t *testing.T) {
	t.Parallel()
	runtime := newRuntime(t, func(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
		switch request.Model {
		case "cheap-broken":
			return model.Response{}, errors.New("broken")
		case "silent":
			return model.Response{Text: strings.Repeat("word", 50)}, nil
		}
		return respond(ctx, request, nil)
	}, psych.Options{})
	for name, test := range map[string]struct {
		fields string
		kind   failure.Kind
		tokens int64
		cost   float64
	}{
		"exactly enough":    {plain + "limits: {max_tokens: 1000, max_cost: 0.1}", "", 1000, 0.1},
		"final response":    {plain + "limits: {max_tokens: 999}", exceeded, 1000, 0.1},
		"tokens":            {plain + "tools: [look]\nlimits: {max_tokens: 1500}", exceeded, 2000, 0.2},
		"cost":              {plain + "tools: [look]\nlimits: {max_cost: 0.3}", exceeded, 3000, 0.3},
		"no price":          {"model: {model: x}\nlimits: {max_cost: 9}", exceeded, 0, 0},
		"no usage":          {"model: {model: silent}\nlimits: {max_tokens: 40}", exceeded, 53, 0},
		"fallback":          {"model: {model: cheap-broken, fallback: [{model: m}]}", "", 1000, 0.1},
		"unpriced fallback": {"model: {model: cheap-broken, fallback: [{model: x}]}\nlimits: {max_cost: 9}", failure.KindModelError, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			if got := budgetWait(t, start(t, runtime, acme, test.fields), test.kind); got.Usage.Tokens() != test.tokens || got.Cost != test.cost {
				t.Errorf("used %d tokens for %v, want %d for %v", got.Usage.Tokens(), got.Cost, test.tokens, test.cost)
			}
		})
	}
}

func TestRunLimits_CoverCompaction(t *testing.T) {
	t.Parallel()
	var summaries atomic.Int64
	runtime := newRuntime(t, func(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
		if strings.HasPrefix(request.System, "Summarize") {
			summaries.Add(1)
		} else if request.Model == "long" {
			return model.Response{Text: strings.Repeat("word ", 2000)}, nil
		}
		request.Tools = nil
		return respond(ctx, request, nil)
	}, psych.Options{})
	last := ""
	for range 3 {
		run := start(t, runtime, acme, "model: {model: long}", psych.Following(last))
		budgetWait(t, run, "")
		last = run.ID()
	}
	const small = "model: {model: m, context_tokens: 2048}\n"
	result := budgetWait(t, start(t, runtime, acme, small, psych.Following(last)), "")
	if n := summaries.Swap(0); n < 3 || result.Cost != float64(n+1)/10 {
		t.Errorf("%d summary requests and a response cost %v", n, result.Cost)
	}
	result = budgetWait(t, start(t, runtime, acme, small+"limits: {max_cost: 0.15}", psych.Following(last)), exceeded)
	if n := summaries.Load(); n != 2 || result.Cost != 0.2 {
		t.Errorf("%d summary requests cost %v, want 2 and 0.2", n, result.Cost)
	}
}

func TestUsage_CountsInterruptedRequests(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	for _, how := range []string{"cancel", "drain", "outage", "retry"} {
		scope, streaming := acme, make(chan struct{})
		scope.Tenant = how
		var calls atomic.Int32
		runtime := newRuntime(t, func(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
			if calls.Add(1) > 1 {
				return respond(ctx, request, nil)
			}
			onText(strings.Repeat("word", 50))
			close(streaming)
			switch how {
			case "outage":
				return model.Response{}, &model.Unavailable{}
			case "retry":
				request.OnReset()
				return respond(ctx, request, nil)
			}
			<-ctx.Done()
			return model.Response{}, ctx.Err()
		}, psych.Options{Store: store, Tenants: monthly(model.Allowance{MaxTokens: new(int64(5000))})})
		ctx, cancel := context.WithCancel(t.Context())
		run, want, kind := budgetMust(runtime.Start(ctx, scope, agent(plain), "word")), int64(51), failure.KindCancelled
		<-streaming
		switch how {
		case "cancel":
			cancel()
		case "drain":
			check(t, runtime.Drain(ctx))
		default:
			want, kind = 1051, ""
		}
		budgetWait(t, run, kind)
		cancel()
		if got := total(t, store, how); got.Tokens != want || got.EstimatedRequests != 1 {
			t.Errorf("%s: got %+v, want %d tokens", how, got, want)
		}
	}
}

func TestUsage_CountsResponseThatRacesWithCancellation(t *testing.T) {
	t.Parallel()
	store, id := harness.NewStore(t), make(chan string, 1)
	run := start(t, newRuntime(t, func(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
		if err := psych.NewRuns(store).Cancel(t.Context(), <-id, "ann"); err != nil {
			return model.Response{}, err
		}
		return respond(ctx, request, nil)
	}, psych.Options{Store: store}), acme, plain)
	id <- run.ID()
	budgetWait(t, run, failure.KindCancelled)
	if got := total(t, store, "acme"); got.Requests != 1 || got.Cost == 0 {
		t.Errorf("got %+v, want one priced request", got)
	}
}

// flakyLedger fails its first two reservations.
type flakyLedger struct {
	journal.Store
	journal.UsageLedger
	attempts atomic.Int32
}

func (f *flakyLedger) ReserveUsage(ctx context.Context, r journal.Reservation, admit func(journal.Balance) bool) error {
	if f.attempts.Add(1) <= 2 {
		return errors.New("connection refused")
	}
	return f.UsageLedger.ReserveUsage(ctx, r, admit)
}

func TestBudget_RetriesDuringStoreOutage(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	flaky := &flakyLedger{Store: store, UsageLedger: store.(journal.UsageLedger)}
	runtime := newRuntime(t, respond, psych.Options{Store: flaky, Tenants: map[string]psych.Tenant{
		"acme": {Budget: model.Budget{Daily: model.Allowance{MaxCost: new(9.0)}}},
	}})
	budgetWait(t, start(t, runtime, budgetGlobex, plain), "")
	budgetWait(t, start(t, runtime, acme, "model: {model: unpriced}"), exceeded)
	if flaky.attempts.Load() != 0 {
		t.Error("a request without a budget or a price was reserved")
	}
	budgetWait(t, start(t, runtime, acme, plain), "")
	if n := flaky.attempts.Load(); n < 3 {
		t.Errorf("the request was sent after %d failed reservations", n)
	}
}

func TestStart_RejectsStoreWithoutBudgetOrWebhookSupport(t *testing.T) {
	t.Parallel()
	for feature, tenants := range map[string]map[string]psych.Tenant{
		"budgets":  monthly(model.Allowance{MaxCost: new(1.0)}),
		"webhooks": {"acme": notifying(newReceiver(t, nil).webhook())},
	} {
		_, err := newRuntime(t, respond, psych.Options{Tenants: tenants}).Start(t.Context(), acme, agent(plain), "go")
		if !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), feature) {
			t.Errorf("%s: got %v", feature, err)
		}
	}
}
