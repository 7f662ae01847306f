package runs_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// servingWorker returns a runtime that serves store, with a tool refund that needs approval.
func servingWorker(t testing.TB, store journal.Store, port model.Port) *psych.Runtime {
	tool := refundTool(func(context.Context) (any, error) { return "refunded", nil })
	runtime := harness.Start(t, psych.Options{Store: store, Model: psych.UseModel(port), Tools: []psych.HostTool{tool}})
	go runtime.Serve(t.Context())
	return runtime
}

func askRefunds(ids ...string) model.Response {
	response := model.Response{Text: "One moment."}
	for _, id := range ids {
		response.ToolCalls = append(response.ToolCalls, harness.Call(id, "refund", "{}"))
	}
	return response
}

// streamed describes the updates of a stream, and calls decide for each wait.
func streamed(ctx context.Context, runtime *psych.Runtime, id string, decide func(psych.Update)) (steps []string, last error) {
	for update, err := range runtime.Stream(ctx, id) {
		last = err
		switch {
		case update.Wait != nil:
			steps = append(steps, "wait "+update.Wait.Name)
			decide(update)
		case update.Result != nil:
			steps = append(steps, string(update.Result.State))
		case update.Reset:
			steps = append(steps, "reset")
		case update.Text != "":
			steps = append(steps, fmt.Sprint(update.Turn, " ", update.Text))
		}
	}
	return steps, last
}

func wantSteps(t testing.TB, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("the updates are %q, want %q", got, want)
	}
}

func TestStream_YieldsEachWaitOnceAndTheTextAfterIt(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		runtime := servingWorker(t, store, harness.Play(askRefunds("a", "b"), askRefunds("c"), harness.Say("Done.")))
		id, err := runtime.Admit(t.Context(), acme, refundAgent(t), "go")
		check(t, err)
		// The decisions come from outside the runtime, seconds apart, so the Run suspends again between them.
		delay := time.Duration(0)
		steps, err := streamed(t.Context(), runtime, id, func(update psych.Update) {
			delay += 5 * time.Second
			time.AfterFunc(delay, func() {
				if err := psych.NewRuns(store).Approve(t.Context(), id, update.Wait.CallID, "bob", psych.Seen(update.Seq)); err != nil {
					t.Error(err)
				}
			})
		})
		check(t, err)
		wantSteps(t, steps, "1 One moment.", "wait refund", "wait refund", "2 One moment.", "wait refund", "3 Done.", "completed")

		steps, err = streamed(t.Context(), runtime, id, func(psych.Update) {})
		check(t, err)
		wantSteps(t, steps, "1 One moment.", "2 One moment.", "3 Done.", "completed")
	})
}

func TestStream_YieldsTheWaitsOfASubAgent(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		parent := harness.Play(harness.Ask(harness.Call("p", "clerk", `{"task":"refund"}`)), harness.Say("Done."))
		child := harness.Play(askRefunds("a", "b"), askRefunds("c"), harness.Say("Refunded."))
		route := modelFunc(func(request model.Request, onText func(string)) (model.Response, error) {
			if request.Model == "child" {
				return child.Generate(t.Context(), request, onText)
			}
			return parent.Generate(t.Context(), request, onText)
		})
		runtime := servingWorker(t, harness.NewStore(t), route)
		id, err := runtime.Admit(t.Context(), acme, harness.Agent(t, func(s *spec.Spec) {
			clerk := spec.Spec{Model: spec.Model{Model: "child"}, Tools: []string{"refund"}}
			s.Agents = []spec.Agent{{Name: "clerk", Description: "Refunds.", Spec: &clerk}}
		}), "go")
		check(t, err)
		steps, err := streamed(t.Context(), runtime, id, func(update psych.Update) {
			check(t, runtime.Runs().Approve(t.Context(), id, update.Wait.CallID, "bob", psych.Seen(update.Seq)))
		})
		check(t, err)
		wantSteps(t, steps, "wait refund", "wait refund", "wait refund", "2 Done.", "completed")
	})
}

func TestStream_ShutdownLeavesTheRunForTheNextProcess(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		stalls := harness.Play(askRefunds("a")) // it blocks in the second turn
		first := servingWorker(t, store, stalls)
		signal, terminate := context.WithCancel(t.Context())
		defer terminate()
		id, err := first.Admit(signal, acme, refundAgent(t), "go")
		check(t, err)
		steps, err := streamed(signal, first, id, func(psych.Update) { terminate() })
		wantSteps(t, steps, "1 One moment.", "wait refund")
		if !errors.Is(err, context.Canceled) {
			t.Errorf("after the signal, the error is %v", err)
		}

		steps, err = streamed(t.Context(), first, id, func(update psych.Update) {
			check(t, first.Runs().Approve(t.Context(), id, update.Wait.CallID, "bob"))
			<-stalls.Requests
			<-stalls.Requests
			check(t, first.Close(t.Context()))
		})
		wantSteps(t, steps, "1 One moment.", "wait refund")
		if failure.KindOf(err) != failure.KindCancelled {
			t.Errorf("after Close, the error is %v", err)
		}

		second := servingWorker(t, store, harness.Play(askRefunds("a"), harness.Say("Done.")))
		steps, err = streamed(t.Context(), second, id, func(psych.Update) {})
		check(t, err)
		wantSteps(t, steps, "1 One moment.", "2 Done.", "completed")
	})
}

func TestStream_EndsWithAnError(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		runtime := servingWorker(t, harness.NewStore(t), harness.Play(askRefunds("a")))
		if steps, err := streamed(t.Context(), runtime, "run_unknown", nil); len(steps) > 0 || failure.KindOf(err) != failure.KindInvalidArguments {
			t.Errorf("an unknown Run gives %q and %v", steps, err)
		}
		id, err := runtime.Admit(t.Context(), acme, refundAgent(t), "go")
		check(t, err)
		steps, err := streamed(t.Context(), runtime, id, func(psych.Update) { check(t, runtime.Runs().Cancel(t.Context(), id, "bob")) })
		wantSteps(t, steps, "1 One moment.", "wait refund", "aborted")
		if failure.KindOf(err) != failure.KindCancelled || errors.Is(err, context.Canceled) {
			t.Errorf("a Run that a user cancelled gives %v", err)
		}
	})
}

func TestContext_ThatEndsARunIsInItsError(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		runtime := servingWorker(t, harness.NewStore(t), harness.Play())
		errorOf := func(ctx context.Context, then func(*psych.Run)) error {
			run, err := runtime.Start(ctx, acme, refundAgent(t), "go")
			check(t, err)
			then(run)
			_, err = run.Wait(t.Context())
			if failure.KindOf(err) != failure.KindCancelled {
				t.Fatalf("the Run ended with %v", err)
			}
			return err
		}
		why := errors.New("the client left")
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		if err := errorOf(ctx, func(*psych.Run) { cancel(why) }); !errors.Is(err, context.Canceled) || !errors.Is(err, why) {
			t.Error("the error of a cancelled context, or its cause, is missing")
		}
		if err := errorOf(harness.Timeout(t, time.Second), func(*psych.Run) {}); !errors.Is(err, context.DeadlineExceeded) {
			t.Error("the error of an expired context is missing")
		}
		if err := errorOf(t.Context(), (*psych.Run).Cancel); errors.Is(err, context.Canceled) {
			t.Error("Run.Cancel is reported as a cancelled context")
		}
	})
}

func TestContext_ThatEndsACallIsNotBlamedOnTheJournal(t *testing.T) {
	t.Parallel()
	runtime := servingWorker(t, harness.NewStore(t), harness.Play())
	agent := refundAgent(t)
	id, err := runtime.Admit(t.Context(), acme, agent, "go")
	check(t, err)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	expired, cancel := context.WithDeadline(t.Context(), time.Unix(0, 0))
	defer cancel()
	for _, ctx := range []context.Context{cancelled, expired} {
		failures := map[string]error{}
		_, failures["Wait"] = runtime.Wait(ctx, id)
		_, failures["Stream"] = streamed(ctx, runtime, id, nil)
		_, failures["Send"] = runtime.Send(ctx, acme, id, agent, "go")
		_, failures["Get"] = runtime.Runs().Get(ctx, id)
		_, failures["List"] = runtime.Runs().List(ctx, journal.Query{})
		failures["Approve"] = runtime.Runs().Approve(ctx, id, "", "bob")
		for method, err := range failures {
			if !errors.Is(err, ctx.Err()) || strings.Contains(err.Error(), "journal") {
				t.Errorf("%s after %q: %v", method, ctx.Err(), err)
			}
		}
	}
}
