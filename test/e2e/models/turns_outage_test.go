package models_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
)

func TestModelOutage_EndsOnlyAtDeadline(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		down := &port{respond: func(int, model.Request, func(string)) (model.Response, error) {
			return model.Response{}, &model.Unavailable{RetryAfter: time.Hour, Err: errors.New("overloaded")}
		}}
		_, err := start(t, newTurnRuntime(t, down, psych.Options{Store: openStore(t)}), plain+"limits: {deadline: 4s}").Wait(t.Context())
		if failure.KindOf(err) != failure.KindDeadlineExceeded || !strings.Contains(err.Error(), "overloaded") || len(down.requests) != 1 {
			t.Errorf("durable run, after %d requests: %v", len(down.requests), err)
		}
		if _, err := start(t, newTurnRuntime(t, down, psych.Options{}), plain).Wait(t.Context()); failure.KindOf(err) != failure.KindModelError {
			t.Errorf("in-memory run: %v", err)
		}
	})
}

func TestApprovedCall_WaitsForItsServer(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"optional: false", "optional: true", "session: run"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "pay"}))
				runtime := newTurnRuntime(t, calling("s__pay"), psych.Options{Store: openStore(t)})
				run := start(t, runtime, using(server, setting))
				must(run.Wait(t.Context()))
				server.Stop()
				if err := runtime.Runs().Approve(t.Context(), run.ID(), "", "bob"); err != nil {
					t.Fatal(err)
				}
				run = must(runtime.Resume(t.Context(), run.ID()))
				if wait := first[journal.RetryScheduled](t, run); wait.Dependency != journal.DependencyMCPServer || wait.Name != "s" {
					t.Errorf("wait = %+v", wait)
				}
				server.Start()
				if got, calls := completed(t, run).Text, len(server.Requests("tools/call")); got != "ok" || calls != 1 {
					t.Errorf("result %q after %d calls", got, calls)
				}
			})
		})
	}
}

func TestRateLimitedCall_HonoursRetryAfterWithStableID(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find"}))
		server.On("tools/call", mcptest.TooMany("2").Once())
		run := start(t, newTurnRuntime(t, calling("s__find"), psych.Options{Store: openStore(t)}), using(server, ""))
		if got, wait := completed(t, run).Text, first[journal.RetryScheduled](t, run); got != "ok" || wait.Owner != "" {
			t.Fatalf("result %q after wait %+v", got, wait)
		}
		calls := server.Requests("tools/call")
		if len(calls) != 2 || calls[1].At.Sub(calls[0].At) < 2*time.Second {
			t.Fatalf("calls = %+v", calls)
		}
		for _, call := range calls {
			if !strings.Contains(string(call.Params), `"psych/callId":"`+run.ID()+`/c"`) {
				t.Errorf("params = %s", call.Params)
			}
		}
	})
}

func TestFailedCall_DoesNotWaitIfRejectedOrSent(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		for want, behaviour := range map[journal.Outcome]mcptest.Behaviour{
			journal.OutcomeError: mcptest.Unauthorized("Bearer"), journal.OutcomeUnknown: mcptest.Hang(),
		} {
			server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find"}))
			server.On("tools/call", behaviour)
			run := start(t, newTurnRuntime(t, calling("s__find"), psych.Options{Store: openStore(t)}), using(server, "timeout: 1s"))
			completed(t, run)
			if got := first[journal.ToolCallFinished](t, run).Outcome; got != want || len(server.Requests("tools/call")) != 1 {
				t.Errorf("%s: outcome %s, want %s", behaviour, got, want)
			}
		}
	})
}

// hookedStore lets a test intercept appends and fail lease renewals.
type hookedStore struct {
	journal.Store
	append  func(entry journal.Entry, write func() error) error
	stalled atomic.Bool
}

var errDown = errors.New("database is down")

func (s *hookedStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	return s.append(records[0].Entry, func() error { return s.Store.Append(ctx, id, expected, records) })
}

func (s *hookedStore) Renew(ctx context.Context, owner string, lease time.Duration) ([]string, error) {
	if s.stalled.Load() {
		return nil, errDown
	}
	return s.Store.Renew(ctx, owner, lease)
}

func TestStoreOutage_KeepsResult(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		attempts := 0
		store := &hookedStore{Store: openStore(t), append: func(entry journal.Entry, write func() error) error {
			if entry.Type() != journal.TypeToolCallFinished {
				return write()
			}
			switch attempts++; attempts {
			case 1:
				return errDown
			case 2: // committed, but the acknowledgement is lost
				return errors.Join(write(), errDown)
			default:
				return write()
			}
		}}
		server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find"}))
		if got := completed(t, start(t, newTurnRuntime(t, calling("s__find"), psych.Options{Store: store}), using(server, ""))).Text; got != "ok" || attempts != 3 {
			t.Errorf("result %q after %d attempts", got, attempts)
		}
	})
}

// slowToken blocks credential lookups from the moment a call is recorded until release closes.
type slowToken struct {
	armed, blocked atomic.Bool
	release        chan struct{}
}

func (s *slowToken) Resolve(ctx context.Context, _ messages.Scope, _ string) (secret.Credential, error) {
	if s.armed.Load() {
		s.blocked.Store(true)
		select {
		case <-s.release:
		case <-ctx.Done():
		}
	}
	return secret.Credential{Identity: "v1"}, ctx.Err()
}

func TestCallWaitingForToken_IsNotSentIfRunIsLostOrCancelled(t *testing.T) {
	t.Parallel()
	for event, wantCalls := range map[string]int{"run claimed": 0, "lease lapses": 1, "run cancelled": 0} {
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "write"}), mcptest.WithoutListChanged())
				token := &slowToken{release: make(chan struct{})}
				store := &hookedStore{Store: openStore(t), append: func(entry journal.Entry, write func() error) error {
					token.armed.Store(entry.Type() == journal.TypeModelCallFinished) // the same append starts the call
					return write()
				}}
				runtime := newTurnRuntime(t, calling("s__write"), psych.Options{Store: store, Lease: time.Second, MCP: &psych.MCP{Secrets: token}})
				run := start(t, runtime, using(server, "credential: token"))
				owner := first[journal.RunStarted](t, run).Owner
				living := func() bool { return must(store.Living(t.Context(), owner)) }
				harness.Eventually(t, "the call waits for its token", token.blocked.Load)
				store.stalled.Store(true)
				harness.Eventually(t, "the lease expires", func() bool { return !living() })
				switch event {
				case "run claimed":
					other := newTurnRuntime(t, calling("s__write"), psych.Options{Store: store.Store, MCP: &psych.MCP{Secrets: &slowToken{}}})
					completed(t, must(other.Resume(t.Context(), run.ID())))
				case "run cancelled":
					run.Cancel()
					if got := first[journal.ToolCallFinished](t, run); got.Outcome != journal.OutcomeError {
						t.Errorf("unsent call was recorded as %+v", got)
					}
				}
				store.stalled.Store(false) // a renewed lease must not allow the call to be sent
				harness.Eventually(t, "the lease is renewed", living)
				close(token.release)
				result, err := run.Wait(t.Context())
				if calls := len(server.Requests("tools/call")); calls != wantCalls {
					t.Errorf("%d calls, want %d; run ended %+v, %v", calls, wantCalls, result, err)
				}
			})
		})
	}
}
