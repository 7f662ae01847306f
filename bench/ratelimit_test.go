package bench_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/ratelimited"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/spec"
)

var _ = registerGroup("ratelimit", measureRateLimit)

var batchUser = psych.Scope{Tenant: "a", Principal: "batch"}

// sharedLimit is the result of a batch and of a user's chats that share a provider's rate limit.
type sharedLimit struct {
	// wait is the 95th percentile of the time that the chats lost.
	wait             time.Duration
	took, ideal      time.Duration
	chats            int
	served, rejected int
	failed           int64
}

// measureRateLimit runs in virtual time, so its figures do not depend on the machine.
func measureRateLimit(tb testing.TB, _ effort) []row {
	t := tb.(*testing.T)
	var waits, batches, rejections []row
	var failed int64
	for i, style := range ratelimited.Styles {
		for j, chatUser := range []psych.Scope{{Tenant: "b", Principal: "chat"}, {Tenant: batchUser.Tenant, Principal: "chat"}} {
			if !*measuring && j != i%2 {
				continue
			}
			name := fmt.Sprint(style, ", ", []string{"another tenant", "another user"}[j])
			var got sharedLimit
			nettest.Virtual(t, func(t testing.TB) { got = shareLimit(t, style, chatUser, sized(30, 400)) })
			if got.failed > 0 && !*measuring {
				t.Errorf("%s: %d Runs failed", name, got.failed)
			}
			waits = append(waits, atMost(name, got.wait.Seconds(), 4, "s").with("%d chats", got.chats))
			batches = append(batches, atMost(name, got.took.Seconds()/got.ideal.Seconds(), 1.3, times).
				with("%.0f s against %.0f", got.took.Seconds(), got.ideal.Seconds()))
			rejections = append(rejections, atMost(name, float64(got.rejected)/float64(got.served), 0.6, "requests").
				with("%d for %d", got.rejected, got.served))
			failed += got.failed
		}
	}
	return slices.Concat(
		worstOf("A chat's p95 wait for a model's rate limit, beside a batch", waits...),
		worstOf("Duration of that batch, against the ideal", batches...),
		worstOf("Rejected requests for each one served", rejections...),
		[]row{{measure: "Runs that failed under that limit", value: float64(failed), unit: "in all", target: "0", load: float64(1 + failed)}})
}

// shareLimit starts a batch of Runs with three turns. Until they have finished, chatUser sends a message each second.
func shareLimit(t testing.TB, style ratelimited.Style, chatUser psych.Scope, runs int) (result sharedLimit) {
	provider := &ratelimited.Provider{Style: style, PerSecond: 10, Burst: 10}
	runtime := startVirtualRuntime(t, provider)
	batchAgent, err := spec.New(spec.Spec{Name: "batch", Model: spec.Model{Model: "m"}, Tools: []string{"work"}})
	must(t, err)
	chatAgent, err := spec.New(spec.Spec{Name: "chat", Model: spec.Model{Model: "m"}})
	must(t, err)
	var failed atomic.Int64
	execute := func(user psych.Scope, agent spec.Version) (firstText time.Duration) {
		started := time.Now()
		run, err := runtime.Start(t.Context(), user, agent, "go", psych.OnText(func(string) { firstText = time.Since(started) }))
		if err == nil {
			_, err = run.Wait(t.Context())
		}
		if err != nil {
			failed.Add(1)
			t.Log(err)
		}
		return firstText
	}

	chatting, stop := context.WithCancel(t.Context())
	go func() {
		defer stop()
		started := time.Now()
		var batch sync.WaitGroup
		for range runs {
			batch.Go(func() { execute(batchUser, batchAgent) })
			time.Sleep(requestInterval)
		}
		batch.Wait()
		result.took = time.Since(started)
		result.ideal = provider.Ideal()
	}()
	var mu sync.Mutex
	var waits []time.Duration
	var chats sync.WaitGroup
	for backoff.Sleep(chatting, time.Second) == nil {
		chats.Go(func() {
			firstText := execute(chatUser, chatAgent)
			mu.Lock()
			defer mu.Unlock()
			waits = append(waits, firstText-ratelimited.ResponseTime)
		})
	}
	chats.Wait()
	slices.Sort(waits)
	result.chats = len(waits)
	result.wait = waits[(len(waits)-1)*95/100]
	result.served, result.rejected = provider.Counts()
	result.failed = failed.Load()
	return result
}

// startVirtualRuntime starts a runtime with SQLite and the host tool "work", on the test's in-memory network.
func startVirtualRuntime(t testing.TB, provider *ratelimited.Provider) *psych.Runtime {
	server := nettest.NewServer(t, provider)
	t.Cleanup(server.Close)
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "psych.db"))
	must(t, err)
	work := psych.NewTool("work", "Works.", func(context.Context, psych.Scope, struct{}) (string, error) { return "ok", nil })
	runtime, err := psych.New(testhook.With(psych.Options{
		Model:     psych.OpenAI(server.URL, nil),
		Store:     store,
		Tools:     []psych.HostTool{work},
		Approvals: approval.Rules{Selectors: []string{}},
	}, testhook.Settings{Dial: nettest.Dialer(t)}))
	must(t, err)
	t.Cleanup(func() { must(t, errors.Join(runtime.Close(context.Background()), store.Close())) })
	return runtime
}
