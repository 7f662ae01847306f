package policy_test

import (
	"net/http"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestTotal_GetsBackOnlyWhatWasNeverSent(t *testing.T) {
	t.Parallel()
	rejected := mcptest.TooMany("1")
	for name, open := range storesOfTwoNodes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTill(t, false)
			monthly := dailyRefunds(300, "tenant", journal.VerdictDeny)
			monthly.Total.Period = "month"
			n, other := open(s, dailyRefunds(250, "user", journal.VerdictDeny), monthly)
			s.runAs(n, "ann", inTurns(refundOf(10)))

			s.server.On(mcptest.CallOf("refund"), rejected)
			n.call(client{token: "ann", spec: "agent"}, "shop__refund", `{"amount":200}`)
			s.wantTotal(n, 10)

			run, err := n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(refundOf(200)))
			check(t, err)
			if name != "memory" { // a durable Run waits for the server
				harness.WaitFor(t, func() bool { return len(entries[journal.RetryScheduled](n, run.ID())) > 0 })
				check(t, other.runtime.Runs().Cancel(t.Context(), run.ID(), "ann"))
			}
			_, _ = run.Wait(t.Context())
			if finished := only[journal.ToolCallFinished](n, run.ID()); !finished.Unsent {
				t.Errorf("got %+v", finished)
			}

			s.server.On(mcptest.CallOf("refund"), mcptest.Ordinary())
			harness.WaitFor(t, func() bool { // the server's rate limit may still pause its calls
				s.runAs(n, "ann", inTurns(refundOf(240)))
				s.mu.Lock()
				defer s.mu.Unlock()
				return len(s.refunds) == 2
			})
			s.wantTotal(n, 250)
		})
	}
}

func TestTotal_KeepsAWriteThatFailedAtItsServer(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Store: harness.NewStore(t)}, dailyRefunds(250, "user", journal.VerdictDeny))
		s.server.On(mcptest.CallOf("refund"), mcptest.Error(-32603, "the bank timed out", ""))
		s.runAs(n, "ann", inTurns(refundOf(200)))
		s.wantTotal(n, 200)
	})
}

func TestTotal_GetsBackAWriteThatIsCancelledWhileItsRunRests(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Store: harness.NewStore(t)}, dailyRefunds(250, "user", journal.VerdictDeny))
		s.server.On(mcptest.CallOf("refund"), mcptest.TooMany("120"))
		run, err := n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(refundOf(200)))
		check(t, err)
		time.Sleep(time.Minute)
		s.wantTotal(n, 200)
		check(t, n.runtime.Runs().Cancel(t.Context(), run.ID(), "ann"))
		time.Sleep(time.Second)
		s.wantTotal(n, 0)
	})
}

func TestRule_HoldsAWriteThatWasWaitingForItsServer(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Store: harness.NewStore(t)})
		s.server.On(mcptest.CallOf("refund"), mcptest.Do("reject", func(x *mcptest.Exchange) {
			check(t, n.runtime.Reload(nil, approval.Rules{Selectors: []string{"@write"}}, harness.Loopback))
			x.Writer().WriteHeader(http.StatusTooManyRequests)
		}).Once())
		id := n.run(s.version, inTurns(refundOf(1), refundOf(1)))
		wantContains(t, only[journal.ToolCallFinished](n, id).Result, "it has come to require approval")
		n.held(id, "@selectors")
		s.wantRefunds()
	})
}

func TestPolicyTest_DoesNotCountAWriteThatWasNeverSent(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		store := harness.NewStore(t)
		n := s.start(psych.Options{Store: store})
		s.server.On(mcptest.CallOf("refund"), mcptest.TooMany("1").Once())
		n.call(client{token: "ann", spec: "agent"}, "shop__refund", `{"amount":200}`)
		time.Sleep(time.Minute)
		n.run(s.version, inTurns(refundOf(200), refundOf(100)))
		s.wantRefunds(200, 100)
		rules := approval.Rules{Selectors: []string{}, Custom: []approval.Rule{dailyRefunds(250, "user", journal.VerdictDeny)}}
		if changes, _ := backtest(t, store, rules); len(changes) != 1 {
			t.Errorf("got %q, want only the refund of 100 to be denied", changes)
		}
	})
}
