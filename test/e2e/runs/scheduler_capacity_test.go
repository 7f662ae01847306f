package runs_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestPool_RunsOfManyUsersWaitTheirTurn(t *testing.T) {
	t.Parallel()
	const users, concurrent = 900, 12
	harness.Virtual(t, func(t testing.TB) {
		var calls atomic.Int64
		version := agent(t, newServer(t, func() { calls.Add(1) }))
		runtime := newSchedulerRuntime(t, writesOnce, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{MaxConnections: 20}})
		var workers sync.WaitGroup
		for first := range concurrent {
			workers.Go(func() {
				for user := first; user < users; user += concurrent {
					run, err := runtime.Start(t.Context(), messages.Scope{Tenant: "acme", Principal: fmt.Sprint("user", user)}, version, "go")
					if err == nil {
						_, err = run.Wait(t.Context())
					}
					if err != nil {
						t.Errorf("user %d: %v", user, err)
						return
					}
				}
			})
		}
		if workers.Wait(); calls.Load() != users {
			t.Errorf("the server got %d calls, want %d", calls.Load(), users)
		}
	})
}

// The pool stays full for longer than a request waits in it.
func TestPool_FullPoolFailsNoRunAndNoCall(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{true, false} {
		t.Run(fmt.Sprint("durable=", durable), func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				options := psych.Options{MCP: &psych.MCP{MaxConnections: 1}}
				if durable {
					options.Store = harness.NewStore(t)
				}
				optional, another := newServer(t, func() {}), newServer(t, func() {})
				optional.Optional, another.Optional = true, true
				runtime, calling, proceed := startPaused(t, options, optional)
				var occupied atomic.Bool
				_, err := runtime.Start(t.Context(), acme, agent(t, newServer(t, func() { occupied.Store(true); time.Sleep(25 * time.Second) })), "go")
				check(t, err)
				harness.WaitUntil(t, "another run occupies the pool", occupied.Load)
				proceed()
				starting, err := runtime.Start(t.Context(), acme, agent(t, newServer(t, func() {})), "go")
				check(t, err)
				startingOptional, err := runtime.Start(t.Context(), acme, agent(t, another), "go")
				check(t, err)
				wantWritten(t, startingOptional)
				wantWritten(t, calling)
				wantWritten(t, starting)
			})
		})
	}
}

func TestParent_WritesNothingWhileChildRuns(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		gate, finish := context.WithCancel(t.Context())
		defer finish()
		runtime := newSchedulerRuntime(t, func(request model.Request, onText func(string)) (model.Response, error) {
			if request.Messages[0].Text == "work" {
				<-gate.Done()
			} else if len(request.Messages) == 1 {
				return model.Response{ToolCalls: []model.ToolCall{{ID: "1", Name: "helper", Arguments: `{"task":"work"}`}}}, nil
			}
			return done(request, onText)
		}, psych.Options{Store: harness.NewStore(t)})
		run, err := runtime.Start(t.Context(), acme, harness.Agent(t, func(s *spec.Spec) {
			s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: new(agent(t).Spec())}}
		}), "go")
		check(t, err)
		time.Sleep(90 * time.Second)
		finish()
		wantState(t, run, journal.StateCompleted)
		if waits := entries[journal.RetryScheduled](run); len(waits) != 1 {
			t.Errorf("the parent recorded %d waits, want 1: %+v", len(waits), waits)
		}
	})
}
