package models_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/ratelimited"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var (
	batchUser   = psych.Scope{Tenant: "acme", Principal: "batch"}
	sameTenant  = psych.Scope{Tenant: "acme", Principal: "ann"}
	otherTenant = psych.Scope{Tenant: "beta", Principal: "bob"}
)

const withFallback = "model: {model: m, fallback: [{endpoint: other, model: f}]}\n"

// rejectionsToStart is about how many rejections it takes until a queue delays requests.
const rejectionsToStart = 35

func perSecond(requests float64) *ratelimited.Provider {
	return &ratelimited.Provider{Style: ratelimited.Seconds, PerSecond: requests, Burst: requests}
}

func serveModel(t testing.TB, handler http.Handler) psych.Model {
	server := nettest.NewServer(t, handler)
	t.Cleanup(server.Close)
	return psych.Endpoint{BaseURL: server.URL, FirstByteTimeout: time.Second}.OpenAI()
}

// rejecting responds with an error, and counts its requests.
type rejecting struct {
	status           int
	retryAfter, body string
	requests         atomic.Int64
}

func (r *rejecting) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	r.requests.Add(1)
	w.Header().Set("Retry-After", r.retryAfter)
	http.Error(w, r.body, r.status)
}

// limitedRuntime is a runtime whose default model has a rate limit.
type limitedRuntime struct {
	*psych.Runtime
	t testing.TB
}

func newLimitedRuntime(t testing.TB, provider http.Handler, options psych.Options) limitedRuntime {
	options.Model = serveModel(t, provider)
	options.Approvals = approval.Rules{Selectors: []string{}}
	return limitedRuntime{harness.Start(t, options), t}
}

// eachStore runs a test with a durable store and without one.
func eachStore(t *testing.T, test func(testing.TB, psych.Options)) {
	t.Parallel()
	t.Run("durable", func(t *testing.T) {
		harness.Virtual(t, func(t testing.TB) { test(t, psych.Options{Store: harness.NewStore(t)}) })
	})
	t.Run("in memory", func(t *testing.T) {
		harness.Virtual(t, func(t testing.TB) { test(t, psych.Options{}) })
	})
}

func (r limitedRuntime) start(user psych.Scope, fields, input string) *psych.Run {
	return must(r.Start(r.t.Context(), user, must(spec.Parse("spec.yaml", []byte("name: a\n"+fields))), input))
}

// batch starts Runs at 100 per second.
func (r limitedRuntime) batch(count int, fields string) (runs []*psych.Run) {
	for range count {
		runs = append(runs, r.start(batchUser, fields, "go"))
		time.Sleep(10 * time.Millisecond)
	}
	return runs
}

// startQueue starts Runs until the provider has rejected so many that the next one has to wait. It cancels them all.
func (r limitedRuntime) startQueue() {
	r.t.Helper()
	var runs []*psych.Run
	for r.queued() == 0 {
		if len(runs) == 100 {
			r.t.Fatal("no Run waits in a queue")
		}
		runs = append(runs, r.batch(1, plain)...)
	}
	for _, run := range runs {
		run.Cancel()
	}
	time.Sleep(100 * time.Millisecond)
}

// chat returns how long a Run takes to complete.
func (r limitedRuntime) chat(user psych.Scope, fields string) time.Duration {
	r.t.Helper()
	started := time.Now()
	completed(r.t, r.start(user, fields, "hello"))
	return time.Since(started)
}

func (r limitedRuntime) queued() int { return bridge.Engine(r.Runtime).Budgets.RateLimits.Waiting() }

// retries returns the retries that the Runs have recorded so far.
func (r limitedRuntime) retries(runs ...*psych.Run) (found []journal.RetryScheduled) {
	for _, run := range runs {
		for _, record := range must(r.Runs().Records(r.t.Context(), run.ID(), 0)) {
			if retry, ok := record.Entry.(journal.RetryScheduled); ok {
				found = append(found, retry)
			}
		}
	}
	return found
}

func completeAll(t testing.TB, runs []*psych.Run) {
	t.Helper()
	for _, run := range runs {
		completed(t, run)
	}
}

// The batch takes 40 s, far longer than the first-byte timeout and than six attempts.
func TestRateLimit_BatchDoesNotStallChats(t *testing.T) {
	eachStore(t, func(t testing.TB, options psych.Options) {
		provider := perSecond(2)
		r := newLimitedRuntime(t, provider, options)
		runs := r.batch(80, plain)
		time.Sleep(10 * time.Second)
		for _, user := range []psych.Scope{otherTenant, sameTenant, batchUser} {
			if took := r.chat(user, plain); took > 7*time.Second {
				t.Errorf("the chat of %v took %v", user, took)
			}
		}
		if r.queued() < 20 {
			t.Errorf("only %d Runs are in the queue", r.queued())
		}
		completeAll(t, runs)
		if served, rejected := provider.Counts(); served != 83 || rejected > 40+rejectionsToStart {
			t.Errorf("the provider served %d requests and rejected %d", served, rejected)
		}
	})
}

// Each recorded retry doubles a durable Run's delay. The chat is rejected only because the batch uses up the limit.
func TestRateLimit_ChatBesideABatchRetriesWithoutBackingOff(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		limited := perSecond(2)
		unlimited := perSecond(1000)
		full := &rejecting{status: http.StatusTooManyRequests}
		r := newLimitedRuntime(t, http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			body := must(io.ReadAll(request.Body))
			request.Body = io.NopCloser(bytes.NewReader(body))
			switch {
			case !bytes.Contains(body, []byte("hello")):
				limited.ServeHTTP(w, request)
			case full.requests.Load() < 2:
				full.ServeHTTP(w, request)
			default:
				unlimited.ServeHTTP(w, request)
			}
		}), psych.Options{Store: harness.NewStore(t)})
		runs := r.batch(80, plain)
		time.Sleep(10 * time.Second)
		chat := r.start(otherTenant, plain, "hello")
		completed(t, chat)
		if retries := r.retries(chat); len(retries) > 0 || full.requests.Load() != 2 {
			t.Errorf("after %d rejections, the chat has recorded the retries %+v", full.requests.Load(), retries)
		}
		completeAll(t, runs)
	})
}

func TestRateLimit_QueuedRunShowsItsWaitAndCanEnd(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		provider := perSecond(1)
		r := newLimitedRuntime(t, provider, psych.Options{Store: harness.NewStore(t)})
		r.batch(55, plain)
		cancelled := r.start(batchUser, plain, "go")
		late := r.start(batchUser, plain+"limits: {deadline: 8s}", "go")
		time.Sleep(time.Millisecond)
		r.batch(15, plain)
		time.Sleep(6 * time.Second)
		listed := must(r.Runs().List(t.Context(), journal.Query{RunID: cancelled.ID(), Limit: 1}))[0]
		retries := r.retries(cancelled)
		if listed.WaitsFor != journal.DependencyModel || len(retries) != 1 || !retries[0].RateLimited || !strings.Contains(retries[0].Because, "rate limit") {
			t.Errorf("the Run waits for %q, with the retries %+v", listed.WaitsFor, retries)
		}
		started := time.Now()
		if err := r.Runs().Cancel(t.Context(), cancelled.ID(), "ann"); err != nil {
			t.Fatal(err)
		}
		if _, err := cancelled.Wait(t.Context()); failure.KindOf(err) != failure.KindCancelled || time.Since(started) > time.Second {
			t.Errorf("the cancelled Run ended after %v with %v", time.Since(started), err)
		}
		if _, err := late.Wait(t.Context()); failure.KindOf(err) != failure.KindDeadlineExceeded || !strings.Contains(err.Error(), "rate limit") {
			t.Errorf("the Run with a deadline ended with %v", err)
		}
		time.Sleep(2 * time.Minute)
		if served, _ := provider.Counts(); served != 70 || r.queued() != 0 {
			t.Errorf("the provider served %d requests, and %d still wait", served, r.queued())
		}
	})
}

func TestRateLimit_DoesNotDelayADrain(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	for name, test := range map[string]struct {
		after, within time.Duration
		watched       bool
	}{
		"at the start of the wait": {after: 500 * time.Millisecond, within: time.Second / 2},
		"in a recorded wait":       {after: 5 * time.Second, within: time.Second / 2},
		"with watchers":            {after: 5 * time.Second, within: 10 * time.Second, watched: true},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				provider := perSecond(1)
				options := psych.Options{Store: harness.NewStore(t), DrainTime: 30 * time.Second}
				r := newLimitedRuntime(t, provider, options)
				r.startQueue()
				runs := r.batch(20, plain)
				var background sync.WaitGroup
				t.Cleanup(background.Wait)
				watching, stopWatching := context.WithCancel(t.Context())
				defer stopWatching()
				for _, run := range runs {
					if test.watched {
						background.Go(func() { _, _ = r.Wait(watching, run.ID()) })
					}
				}
				time.Sleep(test.after)
				started := time.Now()
				// A watched Run may still complete if its turn comes within seconds.
				if err := r.Drain(t.Context()); err != nil || time.Since(started) > test.within {
					t.Fatalf("the drain returned %v after %v", err, time.Since(started))
				}
				harness.Eventually(t, "the queue is empty", func() bool { return r.queued() == 0 })
				stopWatching()
				if err := r.Close(t.Context()); err != nil {
					t.Fatal(err)
				}
				next := newLimitedRuntime(t, provider, options)
				background.Go(func() { _ = next.Serve(t.Context()) })
				for _, run := range runs {
					if result := must(next.Wait(t.Context(), run.ID())); result.State != journal.StateCompleted {
						t.Errorf("a Run ended as %s", result.State)
					}
				}
			})
		})
	}
}

// The tenant has 8 slots, so 3 Runs of the batch fit in the queue.
func TestRateLimit_FurtherRunsWaitInTheStore(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		provider := perSecond(1)
		r := newLimitedRuntime(t, provider, psych.Options{Store: harness.NewStore(t), MaxRunsPerTenant: 8})
		var serving sync.WaitGroup
		t.Cleanup(serving.Wait)
		serving.Go(func() { _ = r.Serve(t.Context()) })
		agent := harness.Agent(t, nil)
		var ids []string
		for range 50 {
			ids = append(ids, must(r.Admit(t.Context(), batchUser, agent, "go")))
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(10 * time.Second)
		if r.queued() > 3 {
			t.Errorf("%d Runs are in the queue", r.queued())
		}
		started := time.Now()
		must(r.Wait(t.Context(), must(r.Admit(t.Context(), sameTenant, agent, "hello"))))
		if took := time.Since(started); took > 15*time.Second {
			t.Errorf("another user's chat took %v", took)
		}
		for _, id := range ids {
			must(r.Wait(t.Context(), id))
		}
		if served, rejected := provider.Counts(); served != 51 || rejected > 2*served {
			t.Errorf("the provider served %d requests and rejected %d", served, rejected)
		}
	})
}

// A newer Run takes the slot of one that has already recorded its wait in the queue.
func TestRateLimit_DisplacedRunMovesToTheStore(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		r := newLimitedRuntime(t, &rejecting{status: http.StatusTooManyRequests, retryAfter: "600"}, psych.Options{Store: harness.NewStore(t), MaxRunsPerTenant: 12})
		r.startQueue()
		runs := r.batch(5, plain)
		time.Sleep(4 * time.Second) // the oldest has tested the limit
		runs = append(runs, r.batch(2, plain)...)
		time.Sleep(100 * time.Millisecond)
		retries := r.retries(runs[3])
		if len(retries) != 2 || retries[0].Owner == "" || retries[1].Owner != "" || !retries[1].RateLimited || r.queued() != 5 {
			t.Errorf("%d Runs are in the queue, and the one in the middle has recorded %+v", r.queued(), retries)
		}
	})
}

// The tenant's histories may take 8 MiB, of which queued Runs must leave 5 before the last one is added.
func TestRateLimit_QueuedRunsLeaveMemoryForOtherUsers(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		r := newLimitedRuntime(t, &rejecting{status: http.StatusTooManyRequests, retryAfter: "600"}, psych.Options{Store: harness.NewStore(t), MemoryBytes: 32 << 20})
		r.startQueue()
		for range 24 {
			r.start(batchUser, plain, strings.Repeat("word ", 40_000))
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(4 * time.Second)
		if used := r.Memory().Histories; used > 3<<20+250_000 || r.queued() == 0 {
			t.Errorf("%d Runs are in the queue, and their histories take %d bytes", r.queued(), used)
		}
	})
}

// Each request reserves the tenant's whole budget, so the chat is sent only if the rejected request has released it.
// Because of its fallback, that request waits for its Retry-After without a record, which would end the reservation too.
func TestRateLimit_WaitingRequestHoldsNoReservation(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		// SQLite drops a reservation whose owner's lease has expired by the real clock, so the virtual clock must be ahead of that.
		time.Sleep(100 * 365 * 24 * time.Hour)
		options := psych.Options{Store: harness.NewStore(t)}
		options.Tenants = map[string]psych.Tenant{"acme": {Budget: model.Budget{Daily: model.Allowance{MaxTokens: new(int64(1000))}}}}
		options.Models = map[string]psych.Model{"other": serveModel(t, perSecond(100))}
		r := newLimitedRuntime(t, &rejecting{status: http.StatusTooManyRequests, retryAfter: "2"}, options)
		r.start(batchUser, "model: {model: m, max_output_tokens: 2000, fallback: [{model: f}]}", "go")
		time.Sleep(100 * time.Millisecond)
		if took := r.chat(sameTenant, "model: {endpoint: other, model: f}"); took > time.Second {
			t.Errorf("the chat waited %v for the budget", took)
		}
	})
}

func TestRateLimit_OtherErrorsDoNotWaitInAQueue(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		provider *rejecting
		fields   string
		requests int64
		want     failure.Kind
	}{
		"an exhausted quota": {&rejecting{status: 429, body: `{"error":{"code":"insufficient_quota"}}`}, plain, 10, failure.KindModelError},
		"an outage":          {&rejecting{status: 503, body: `{"error":{"message":"rate limit service is down"}}`}, withFallback, 10, ""},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				options := psych.Options{Store: harness.NewStore(t), Models: map[string]psych.Model{"other": serveModel(t, perSecond(100))}}
				r := newLimitedRuntime(t, test.provider, options)
				started := time.Now()
				for _, run := range r.batch(10, test.fields) {
					if _, err := run.Wait(t.Context()); (err == nil) != (test.want == "") || (err != nil && failure.KindOf(err) != test.want) {
						t.Errorf("a Run ended with %v", err)
					}
				}
				if got := test.provider.requests.Load(); got != test.requests || time.Since(started) > 300*time.Millisecond {
					t.Errorf("%d requests in %v", got, time.Since(started))
				}
			})
		})
	}
}

func TestRateLimit_AlwaysRejectedRequestSlowsNoOther(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		provider := perSecond(1000)
		tooLarge := &rejecting{status: http.StatusTooManyRequests, retryAfter: "2"}
		r := newLimitedRuntime(t, http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			body := must(io.ReadAll(request.Body))
			request.Body = io.NopCloser(bytes.NewReader(body))
			if bytes.Contains(body, []byte("huge")) {
				tooLarge.ServeHTTP(w, request)
			} else {
				provider.ServeHTTP(w, request)
			}
		}), psych.Options{})
		started := time.Now()
		huge := r.start(batchUser, plain, "huge")
		for range 60 {
			if took := r.chat(batchUser, plain); took != ratelimited.ResponseTime {
				t.Fatalf("a chat took %v", took)
			}
		}
		_, err := huge.Wait(t.Context())
		if !strings.Contains(fmt.Sprint(err), "after 6 attempts") || tooLarge.requests.Load() != 6 || time.Since(started) < 10*time.Second {
			t.Errorf("the rejected Run ended after %d requests in %v, with %v", tooLarge.requests.Load(), time.Since(started), err)
		}
	})
}

func TestRateLimit_OwnKeyAndReadinessProbeBypassTheQueue(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		own := perSecond(100)
		shared := &rejecting{status: http.StatusTooManyRequests, retryAfter: "30"}
		r := newLimitedRuntime(t, http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			if request.Header.Get("Authorization") == "Bearer own" {
				own.ServeHTTP(w, request)
			} else {
				shared.ServeHTTP(w, request)
			}
		}), psych.Options{
			Tenants: map[string]psych.Tenant{"acme": {}, "beta": {ModelCredentials: map[string]string{"default": "key"}}},
			MCP:     &psych.MCP{Secrets: harness.Secrets{"beta": {"key": "own"}}},
		})
		r.startQueue()
		r.batch(7, plain)
		if took := r.chat(otherTenant, plain); took != ratelimited.ResponseTime || r.queued() != 7 {
			t.Errorf("the tenant with its own key took %v, while %d Runs were queued", took, r.queued())
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if checks := r.Checks(ctx); !slices.Contains(checks, psych.Check{What: "model"}) {
			t.Errorf("checks = %+v", checks)
		}
	})
}

// A sub-agent is newer than the whole batch. It has its root's position, in the middle, and so is served late.
func TestRateLimit_SubAgentHasThePositionOfItsRoot(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		release := make(chan struct{})
		delegating := &port{respond: func(n int, _ model.Request, _ func(string)) (model.Response, error) {
			<-release
			if n > 1 {
				return harness.Say("done"), nil
			}
			return harness.Ask(harness.Call("c", "helper", `{"task":"go"}`)), nil
		}}
		provider := perSecond(1)
		r := newLimitedRuntime(t, provider, psych.Options{Store: harness.NewStore(t), Models: map[string]psych.Model{"other": psych.UseModel(delegating)}})
		r.startQueue()
		r.batch(20, plain)
		root := r.start(batchUser, "model: {endpoint: other, model: f}\nagents: [{name: helper, description: Helps., spec: {name: helper, model: {model: m}}}]", "go")
		time.Sleep(time.Millisecond)
		r.batch(20, plain)
		close(release)
		completed(t, root)
		if served, _ := provider.Counts(); served < 15 {
			t.Errorf("the sub-agent was among the first %d of 41 requests", served)
		}
	})
}
