package policy_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
)

// These tests cover what a cancellation does to a write in flight, and to its repeat.

// startAndStop starts a Run and cancels it after a time, without waiting for its end.
func (n *node) startAndStop(s *till, input string, after time.Duration) *psych.Run {
	n.t.Helper()
	run := must(n.runtime.Start(n.t.Context(), harness.Acme, s.version, input))(n.t)
	time.Sleep(after)
	check(n.t, n.runtime.As(harness.Acme).Cancel(n.t.Context(), run.ID()))
	return run
}

// awaitAborted waits until a Run has been aborted.
func (n *node) awaitAborted(run *psych.Run) {
	n.t.Helper()
	_, _ = run.Wait(n.t.Context()) // the record is checked
	if end := only[journal.RunFinished](n, run.ID()); end.State != journal.StateAborted {
		n.t.Fatalf("the Run has ended with %+v", end)
	}
}

// refundOutcomes returns the outcomes of a Run's calls of shop__refund.
func (n *node) refundOutcomes(id string) (outcomes []journal.Outcome) {
	for _, finished := range entries[journal.ToolCallFinished](n, id) {
		if finished.Name == "shop__refund" {
			outcomes = append(outcomes, finished.Outcome)
		}
	}
	return outcomes
}

func TestStop_LetsOnlyARecentExemptWriteFinish(t *testing.T) {
	const second = time.Second
	for name, test := range map[string]struct {
		tool          string
		needsApproval bool
		// These are measured from when the call is sent.
		takes, stopsAt, endsAt time.Duration
		want                   journal.Outcome
	}{
		"a quick write":     {"refund", false, 3 * second, second, 3 * second, journal.OutcomeOK},
		"a slow write":      {"refund", false, time.Minute, second, 5 * second, journal.OutcomeUnknown},
		"an old write":      {"refund", false, 7 * second, 6 * second, 6 * second, journal.OutcomeUnknown},
		"an approved write": {"refund", true, 3 * second, second, second, journal.OutcomeUnknown},
		"a read":            {"find", false, 3 * second, second, second, journal.OutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				s.server.On(mcptest.CallOf(test.tool), mcptest.Delay(test.takes))
				options := psych.Options{Store: harness.NewStore(t)}
				if test.needsApproval {
					options.Approvals.Always = []string{"shop__refund"}
				}
				n := s.start(options)
				run := must(n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns("shop__"+test.tool+" {}", "shop__note {}")))(t)
				if test.needsApproval {
					check(t, n.runtime.Runs().Approve(t.Context(), n.wait(run, nil), "", "cho"))
					run = must(n.runtime.Resume(t.Context(), run.ID()))(t)
				}
				sentAt := time.Now()
				time.Sleep(test.stopsAt)
				check(t, n.runtime.As(harness.Acme).Cancel(t.Context(), run.ID()))
				n.awaitAborted(run)
				if took := time.Since(sentAt).Round(second); took != test.endsAt {
					t.Errorf("the Run ended after %v, want %v", took, test.endsAt)
				}
				if got := only[journal.ToolCallFinished](n, run.ID()).Outcome; got != test.want {
					t.Errorf("the outcome is %s, want %s", got, test.want)
				}
			})
		})
	}
}

// The writes of many Runs exceed their connection's capacity, so some are still in its queue when the Runs are cancelled.
// A command allows Close only 5 seconds, which is no longer than a write's grace.
func TestClose_WaitsForNoWriteOfAnInMemoryRun(t *testing.T) {
	for _, isStopped := range []bool{false, true} {
		harness.Virtual(t, func(t testing.TB) {
			s := newTill(t, false)
			s.server.On(mcptest.CallOf("refund"), mcptest.Delay(time.Minute))
			n := s.start(psych.Options{})
			run := must(n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns("shop__refund {}")))(t)
			time.Sleep(100 * time.Millisecond)
			if isStopped {
				run.Cancel()
				time.Sleep(100 * time.Millisecond)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			check(t, n.runtime.Close(ctx))
			if result, _ := run.Wait(t.Context()); result.State != journal.StateAborted {
				t.Errorf("with Stop %t, the Run has ended with %+v", isStopped, result)
			}
		})
	}
}

func TestStop_WithdrawsAnUnsentWrite(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		const count = 240
		s := newTill(t, false)
		s.server.On(mcptest.CallOf("refund"), mcptest.Delay(3*time.Second))
		n := s.start(psych.Options{})
		var runs []*psych.Run
		for i := range count {
			runs = append(runs, must(n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(refundOf(i))))(t))
		}
		time.Sleep(time.Second)
		sent := len(s.server.Requests("tools/call"))
		for _, run := range runs {
			run.Cancel()
		}
		var made, withdrawn int
		for _, run := range runs {
			n.awaitAborted(run)
			switch finished := only[journal.ToolCallFinished](n, run.ID()); {
			case finished.Outcome == journal.OutcomeOK:
				made++
			case finished.Unsent:
				withdrawn++
			}
		}
		if received := len(s.server.Requests("tools/call")); received != sent || made != sent || withdrawn != count-sent || withdrawn == 0 {
			t.Errorf("the server had %d calls at Stop and %d later; %d were made and %d withdrawn", sent, received, made, withdrawn)
		}
	})
}

func TestStop_HoldsTheEqualRepeatOfAWriteThatWasMade(t *testing.T) {
	for name, test := range map[string]struct {
		call, maker string
		pause       time.Duration
	}{
		"later":                   {sameRefund, "", time.Minute},
		"while it is in flight":   {sameRefund, "", 0},
		"of a sub-agent":          {viaHelper(sameRefund, refundOf(9)), "-1", time.Minute},
		"of a sub-agent, at once": {viaHelper(sameRefund, refundOf(9)), "-1", 0},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false).declareWrites()
				s.server.On(mcptest.CallOf("refund"), mcptest.Delay(3*time.Second).Once())
				n := s.start(psych.Options{Store: harness.NewStore(t)})
				stopped := n.startAndStop(s, inTurns(test.call), time.Second)
				time.Sleep(test.pause)
				repeat := n.run(s.version, inTurns(sameRefund))
				n.awaitAborted(stopped)
				wantMade(t, n.held(repeat, gate.AfterUnknown))
				if got := n.refundOutcomes(stopped.ID() + test.maker); !slices.Equal(got, []journal.Outcome{journal.OutcomeOK}) {
					t.Errorf("the stopped refunds have the outcomes %v", got)
				}

				// The conversation has no unknown outcome, before or after the approval of the repeat.
				only[journal.RunFinished](n, n.run(s.version, inTurns(refundOf(8)), psych.Following(stopped.ID())))
				only[journal.RunFinished](n, n.decideAndResume(repeat, true))
				for _, entry := range must(journal.Fold(slices.Values(n.records(repeat))))(t).Unknown {
					if calls := entry.EarlierCalls(); len(calls) > 0 {
						t.Errorf("the conversation lists %+v as unknown", calls)
					}
				}
				s.wantRefunds(7, 8, 7)
			})
		})
	}
}

func wantMade(t testing.TB, wait journal.Suspended) {
	t.Helper()
	wantContains(t, wait.Because, "has already taken effect", "an equal call was made before it could be stopped", "held for one hour")
	if strings.Contains(wait.Because, "is unknown") || !wait.Unknown.EarlierCalls()[0].Made {
		t.Errorf("the wait does not show that the call was made: %+v", wait)
	}
}

func TestStop_LetsTheWriteOfAProgramFinish(t *testing.T) {
	testenv.Gate(t, "needs the sandbox")
	t.Parallel()
	s := newTill(t, true).declareWrites()
	reached, cancelled := make(chan struct{}), make(chan struct{})
	// The delay gives a wrong cancellation of the write time to arrive.
	s.server.On(mcptest.CallOf("refund"), mcptest.Tell(reached).Then(mcptest.Until(cancelled), mcptest.Delay(500*time.Millisecond)).Once())
	n := s.start(psych.Options{Store: harness.NewStore(t)})
	run := must(n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(viaProgram(sameRefund, refundOf(8)))))(t)
	<-reached
	run.Cancel()
	harness.WaitUntil(t, "the cancellation is recorded", func() bool { return len(entries[journal.CancelRequested](n, run.ID())) > 0 })
	close(cancelled)
	n.awaitAborted(run)
	if got := n.refundOutcomes(run.ID()); !slices.Equal(got, []journal.Outcome{journal.OutcomeOK}) {
		t.Errorf("the refunds have the outcomes %v", got)
	}
	repeat := n.run(s.version, inTurns(viaProgram(sameRefund)))
	wantMade(t, n.held(repeat, gate.AfterUnknown))
	s.wantRefunds(7)
	only[journal.RunFinished](n, n.confirmAndResume(repeat))
	s.wantRefunds(7, 7)
}

func TestStop_HoldsNoOtherRepeat(t *testing.T) {
	slow := mcptest.Delay(3 * time.Second)
	fails := slow.Then(mcptest.Answer(`{"content":[{"type":"text","text":"no funds"}],"isError":true}`))
	for name, test := range map[string]struct {
		isDeclared bool
		first      mcptest.Behaviour
		pause      time.Duration
		want       []float64
	}{
		"of a failed write":                {true, fails, time.Minute, []float64{7}},
		"of a write that is about to fail": {true, fails, 0, []float64{7}},
		"of a tool without annotations":    {false, slow, time.Minute, []float64{7, 7}},
		"of a write more than an hour ago": {true, slow, 61 * time.Minute, []float64{7, 7}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				if test.isDeclared {
					s.declareWrites()
				}
				s.server.On(mcptest.CallOf("refund"), test.first.Once())
				options := psych.Options{Store: harness.NewStore(t)}
				n := s.start(options)
				stopped := n.startAndStop(s, inTurns(sameRefund, `shop__refund {"amount":8}`), time.Second)
				if test.pause > 0 {
					n.awaitAborted(stopped)
					check(t, n.runtime.Close(t.Context())) // a runtime polls its store, so none runs while time passes
					time.Sleep(test.pause)
					n = s.start(options)
				}
				only[journal.RunFinished](n, n.run(s.version, inTurns(sameRefund)))
				s.wantRefunds(test.want...)
			})
		})
	}
}

// The first of two equal refunds is lost. The second is stopped and fails, which shows nothing about the first.
func TestStop_KeepsTheHoldOfAnEqualLostWrite(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false).declareWrites()
		fails := mcptest.Delay(3 * time.Second).Then(mcptest.Answer(`{"content":[],"isError":true}`))
		s.server.On(mcptest.CallOf("refund"), loseResponse.Once(), fails.Once())
		n := s.start(psych.Options{Store: harness.NewStore(t)})
		stopped := n.startAndStop(s, harness.Script([]string{sameRefund, sameRefund}), time.Second)
		n.awaitAborted(stopped)
		if got := fmt.Sprint(n.refundOutcomes(stopped.ID())); got != "[unknown error]" {
			t.Fatalf("the refunds have the outcomes %s", got)
		}
		wantContains(t, n.held(n.run(s.version, inTurns(sameRefund)), gate.AfterUnknown).Because, "is unknown")
	})
}

// modelFunc is a model that calls a function.
type modelFunc func(context.Context, model.Request) (model.Response, error)

func (f modelFunc) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	return f(ctx, request)
}

func TestStop_IsShownToTheNextModel(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		var read []string
		port := modelFunc(func(ctx context.Context, request model.Request) (model.Response, error) {
			if request.Messages[len(request.Messages)-1].Text == "Refund order 7" {
				<-ctx.Done()
				return model.Response{}, ctx.Err()
			}
			read = nil
			for _, message := range request.Messages {
				read = append(read, message.Text)
			}
			return harness.Say("Hello."), nil
		})
		s := newTill(t, false)
		n := startNode(t, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{}, Model: psych.UseModel(port)}, nil)
		stopped := n.startAndStop(s, "Refund order 7", time.Second)
		n.awaitAborted(stopped)
		next := n.run(s.version, "Hi", psych.Following(stopped.ID()))
		n.run(s.version, "Bye", psych.Following(next))
		if want := []string{"Refund order 7", runlog.Stopped().Text, "Hi", "Hello.", "Bye"}; !slices.Equal(read, want) {
			t.Errorf("the model has read %q, want %q", read, want)
		}
	})
}
