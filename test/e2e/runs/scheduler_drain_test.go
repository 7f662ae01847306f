package runs_test

import (
	"cmp"
	"context"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// pacedModel takes some time for each response. It calls a tool in each of its first turns, and then answers.
type pacedModel struct {
	takes time.Duration
	turns int
	// delegates makes the calls go to a sub-agent, which answers in one turn.
	delegates bool
	requests  atomic.Int32
}

func (m *pacedModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	m.requests.Add(1)
	onText("Hello")
	if err := backoff.Sleep(ctx, m.takes); err != nil {
		return model.Response{}, err
	}
	if turn := len(request.Messages) / 2; turn < m.turns-1 && request.Model != "child" {
		call := harness.Call(string(rune('a'+turn)), "crm__find", `{"q":"`+string(rune('a'+turn))+`"}`)
		if m.delegates {
			call = harness.Call(call.ID, "helper", `{"task":"`+call.ID+`"}`)
		}
		return model.Response{Text: "Hello", ToolCalls: []model.ToolCall{call}}, nil
	}
	return harness.Say("Hello"), nil
}

// The process is closed one second into the first response, with 30 seconds to drain.
func TestClose_FinishesAnswersWithinDrainTime(t *testing.T) {
	for name, test := range map[string]struct {
		takes                       time.Duration
		turns                       int
		watched, another, delegates bool
		// timeout is that of Close's context, if it differs from the 30 seconds.
		timeout time.Duration
		// These describe the moment at which Close returns.
		completed bool
		requests  int32
		closeTook time.Duration
	}{
		"an answer":                            {takes: 10 * time.Second, turns: 1, watched: true, completed: true, requests: 1, closeTook: 9 * time.Second},
		"an answer that nobody watches":        {takes: 20 * time.Second, turns: 1, completed: true, requests: 1, closeTook: 19 * time.Second},
		"an answer after tool calls":           {takes: 4 * time.Second, turns: 3, watched: true, completed: true, requests: 3, closeTook: 11 * time.Second},
		"an answer after sub-agents":           {takes: 4 * time.Second, turns: 3, watched: true, delegates: true, completed: true, requests: 5, closeTook: 19 * time.Second},
		"a background Run starts no sub-agent": {takes: 4 * time.Second, turns: 3, delegates: true, requests: 1, closeTook: 3 * time.Second},
		"a background Run is released":         {takes: 4 * time.Second, turns: 3, requests: 1, closeTook: 3 * time.Second},
		"a model that is too slow":             {takes: 50 * time.Second, turns: 1, watched: true, requests: 1, closeTook: 27 * time.Second},
		"another process ends the answer":      {takes: 1200 * time.Millisecond, turns: 22, watched: true, another: true, completed: true, requests: 22, closeTook: 25 * time.Second},
		"a long answer of a lone process":      {takes: 3 * time.Second, turns: 9, watched: true, completed: true, requests: 9, closeTook: 26 * time.Second},
		"no process could end a longer one":    {takes: 1800 * time.Millisecond, turns: 17, watched: true, requests: 14, closeTook: 24 * time.Second},
		"a longer context adds no time":        {takes: 50 * time.Second, turns: 1, watched: true, timeout: time.Minute, requests: 1, closeTook: 27 * time.Second},
		"an answer within a shorter context":   {takes: 9 * time.Second, turns: 1, timeout: 10 * time.Second, completed: true, requests: 1, closeTook: 8 * time.Second},
		"no step late in a shorter context":    {takes: 1050 * time.Millisecond, turns: 17, watched: true, timeout: 10 * time.Second, requests: 9, closeTook: 8 * time.Second},
		"a watcher outlasts a shorter context": {takes: 3 * time.Second, turns: 9, watched: true, another: true, timeout: 10 * time.Second, requests: 4, closeTook: 9 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "psych.db"))
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = store.Close() })
				port := &pacedModel{takes: test.takes, turns: test.turns, delegates: test.delegates}
				server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
				options := psych.Options{Store: store, Model: psych.UseModel(port), MCP: &psych.MCP{}}
				other := harness.Start(t, options)
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				if test.another {
					go func() { _ = other.Serve(ctx) }()
				} else if err := other.Close(ctx); err != nil {
					t.Fatal(err)
				}
				options.DrainTime = 30 * time.Second
				runtime := harness.Start(t, options)
				agent := harness.Agent(t, func(s *spec.Spec) {
					s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &spec.Spec{Model: spec.Model{Model: "child"}}}}
				}, harness.ServerSpec(server))
				run, err := runtime.Start(ctx, harness.Acme, agent, "hi")
				if err != nil {
					t.Fatal(err)
				}
				var sawEnd atomic.Bool
				if test.watched {
					go func() {
						for event := range runtime.Events(ctx, run.ID(), 0) {
							sawEnd.Store(event.Type == journal.TypeRunFinished)
						}
					}()
				}
				time.Sleep(time.Second)
				start := time.Now()
				timeout := cmp.Or(test.timeout, options.DrainTime)
				if err := runtime.Close(harness.Timeout(t, timeout)); err != nil {
					t.Fatal(err)
				}
				took := time.Since(start)
				if took >= timeout {
					t.Errorf("Close used all of its %v, which leaves none for closing the connections", timeout)
				}
				found, err := store.Runs(ctx, journal.Query{RunID: run.ID()})
				if err != nil || (found[0].Status == journal.Status(journal.StateCompleted)) != test.completed || sawEnd.Load() != (test.completed && test.watched) ||
					port.requests.Load() != test.requests || took < test.closeTook || took > test.closeTook+2*time.Second {
					t.Errorf("after %v and %d requests, the Run is %+v (%v); its watcher saw the end: %v", took, port.requests.Load(), found, err, sawEnd.Load())
				}
			})
		})
	}
}

// After three takeovers without progress, a Run fails. Deployments must not add up to that, however little time each gives.
func TestClose_ReleasesASlowRunBeforeAShortContextEnds(t *testing.T) {
	t.Parallel()
	for _, timeout := range []time.Duration{5 * time.Second, 250 * time.Millisecond} {
		harness.Virtual(t, func(t testing.TB) {
			port := &pacedModel{takes: 20 * time.Second, turns: 1}
			options := psych.Options{Store: harness.NewStore(t), Model: psych.UseModel(port), DrainTime: 30 * time.Second}
			last := harness.Start(t, options)
			id, err := last.As(harness.Acme).Admit(t.Context(), harness.Agent(t, nil), "hi")
			check(t, err)
			for deployment := range int32(5) {
				runtime := harness.Start(t, options)
				go runtime.Serve(t.Context())
				for start := time.Now(); port.requests.Load() == deployment; time.Sleep(time.Second) {
					if time.Since(start) > time.Minute {
						t.Fatalf("deployment %d did not continue the Run", deployment)
					}
				}
				check(t, runtime.Close(harness.Timeout(t, timeout)))
			}
			go last.Serve(t.Context())
			for event, err := range last.As(harness.Acme).Events(t.Context(), id, 0) {
				check(t, err)
				if takeover, _ := event.Record.Entry.(journal.TakeoverStarted); takeover.Attempt > 1 {
					t.Errorf("a Close within %v counted as a crash", timeout)
				}
			}
			_, err = last.As(harness.Acme).Wait(t.Context(), id)
			check(t, err)
		})
	}
}
