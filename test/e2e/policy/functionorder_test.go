package policy_test

import (
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// functionRun is a Run whose backend offers the write pay and the read find. It names each call by its argument amount.
type functionRun struct {
	*node

	id string
}

func payOf(amount string) string  { return `client__pay {"amount":` + amount + `}` }
func findOf(amount string) string { return `client__find {"amount":` + amount + `}` }

// startBackend starts a Run with the backend's functions, and returns once it rests.
func (s *till) startBackend(n *node, order spec.CallOrder, turns ...[]string) functionRun {
	s.t.Helper()
	definition := s.version.Spec()
	definition.ClientTools = true
	definition.CallOrder = order
	var message conversation.Message
	message.Scope = harness.Acme
	message.Version = must(spec.New(definition))(s.t)
	message.Input = harness.Script(turns...)
	message.ClientTools = []journal.ClientTool{
		{Name: "find", InputSchema: []byte(`{"type":"object"}`), ReadOnly: true, Claimable: true},
		{Name: "pay", InputSchema: []byte(`{"type":"object"}`), Claimable: true},
	}
	b := functionRun{node: n, id: must(bridge.Engine(n.runtime).Conversations.Send(s.t.Context(), message))(s.t).RunID}
	b.resume()
	return b
}

func (b functionRun) resume() { b.wait(b.runtime.Resume(b.t.Context(), b.id)) }

// callID returns the ID of the latest requested call with an amount.
func (b functionRun) callID(amount int64) (id string) {
	for _, response := range entries[journal.ModelCallFinished](b.node, b.id) {
		for _, call := range response.ToolCalls {
			if gjson.Get(call.Arguments, "amount").Int() == amount {
				id = call.CallID
			}
		}
	}
	return id
}

func (b functionRun) claimant(amount int64) runstore.Claimant {
	return claimantOf(b.runtime, b.callID(amount))
}

// claimantOf returns a process that claims a call under a runtime's rules.
func claimantOf(runtime *psych.Runtime, callID string) runstore.Claimant {
	engine := bridge.Engine(runtime)
	return runstore.Claimant{CallID: callID, ID: "p", By: "ann", Checks: runstore.DecisionChecks{Gate: engine.Gate, Policy: engine.Policy}}
}

func (b functionRun) claim(amount int64) error {
	_, _, err := runstore.Claim(b.t.Context(), b.runtime.Runs().Store(), b.id, b.claimant(amount), time.Minute)
	return err
}

// wantClaim checks the result of a claim, which must not take any time. want is nil for a success.
func (b functionRun) wantClaim(amount int64, want error) {
	b.t.Helper()
	start := time.Now()
	if err := b.claim(amount); !errors.Is(err, want) || time.Since(start) > time.Second {
		b.t.Fatalf("after %s, the claim of call %d returned %v, want %v", time.Since(start), amount, err, want)
	}
}

func (b functionRun) report(amount int64, outcome journal.Outcome) {
	b.t.Helper()
	check(b.t, runstore.ReturnResult(b.t.Context(), b.runtime.Runs().Store(), b.id, b.claimant(amount), runstore.Result{Outcome: outcome}))
}

func (b functionRun) execute(amounts ...int64) {
	b.t.Helper()
	for _, amount := range amounts {
		b.wantClaim(amount, nil)
		b.report(amount, journal.OutcomeOK)
	}
}

func (b functionRun) approve(amount int64, options ...psych.DecisionOption) {
	b.t.Helper()
	check(b.t, b.runtime.Runs().Approve(b.t.Context(), b.id, b.callID(amount), "cho", append(options, b.seen(b.id))...))
	b.resume()
}

func (b functionRun) wantOffered(want ...int64) {
	b.t.Helper()
	var got []int64
	for _, wait := range b.waits(b.id) {
		if wait.ForClient() {
			got = append(got, gjson.GetBytes(wait.Arguments, "amount").Int())
		}
	}
	if !slices.Equal(got, want) {
		b.t.Fatalf("the Run offers the calls %v, want %v", got, want)
	}
}

// outcome continues the Run, and returns the outcome of a call.
func (b functionRun) outcome(amount int64) journal.ToolCallFinished {
	b.t.Helper()
	b.resume()
	for _, finished := range entries[journal.ToolCallFinished](b.node, b.id) {
		if finished.CallID == b.callID(amount) {
			return finished
		}
	}
	b.t.Fatalf("call %d has no outcome", amount)
	return journal.ToolCallFinished{}
}

// withBackend runs a test in virtual time, with a Run whose first response has the given calls. A payment over 100 needs approval.
func withBackend(t *testing.T, order spec.CallOrder, calls []string, test func(testing.TB, *till, functionRun)) {
	t.Helper()
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		large := approval.Rule{Name: "large", Tools: []string{"client__pay"}, When: "args.amount > 100", Then: journal.VerdictAsk}
		n := s.startExact(psych.Options{Store: harness.NewStore(t)}, large)
		test(t, s, s.startBackend(n, order, calls))
	})
}

func TestFunctionOrder_WritesAreClaimedInOrderAndReadsOverlap(t *testing.T) {
	calls := []string{findOf("1"), findOf("2"), payOf("3"), payOf("4"), findOf("5")}
	withBackend(t, "", calls, func(_ testing.TB, _ *till, b functionRun) {
		b.wantOffered(1, 2, 3, 4, 5)
		b.wantClaim(2, nil)
		b.wantClaim(1, nil)
		b.report(1, journal.OutcomeOK)
		b.wantClaim(3, errcode.NotClaimant)
		b.report(2, journal.OutcomeOK)
		b.wantClaim(3, nil)
		b.wantClaim(4, errcode.NotClaimant)
		b.wantClaim(5, errcode.NotClaimant)
		b.report(3, journal.OutcomeError)
		b.execute(4, 5)
	})
}

func TestFunctionOrder_ManyWritesNeedOneSuspension(t *testing.T) {
	var calls []string
	for amount := range 40 {
		calls = append(calls, payOf(strconv.Itoa(amount+1)))
	}
	withBackend(t, "", calls, func(t testing.TB, _ *till, b functionRun) {
		before := len(entries[journal.RunContinued](b.node, b.id))
		for amount := range int64(40) {
			b.execute(amount + 1)
		}
		b.resume()
		only[journal.RunFinished](b.node, b.id)
		waits := len(entries[journal.Suspended](b.node, b.id))
		if continued := len(entries[journal.RunContinued](b.node, b.id)) - before; waits != 40 || continued != 1 {
			t.Errorf("the Run recorded %d waits, and continued %d times", waits, continued)
		}
	})
}

func TestFunctionOrder_NoneLetsWritesOverlap(t *testing.T) {
	withBackend(t, spec.CallOrderNone, []string{payOf("1"), payOf("2"), payOf("101"), payOf("3")}, func(_ testing.TB, _ *till, b functionRun) {
		b.wantOffered(1, 2, 3)
		b.wantClaim(2, nil)
		b.wantClaim(1, nil)
	})
}

// A backend sends all of its claims concurrently, and the last one arrives first.
func TestFunctionOrder_ConcurrentClaimsGrantOnlyTheEarliest(t *testing.T) {
	for _, amounts := range [][]int64{{4, 3, 2, 1}, {4, 3, 2}} {
		withBackend(t, "", []string{payOf("1"), payOf("2"), payOf("3"), payOf("4")}, func(t testing.TB, _ *till, b functionRun) {
			var claims sync.WaitGroup
			for _, amount := range amounts {
				claims.Go(func() {
					if err := b.claim(amount); (err == nil) != (amount == slices.Min(amounts)) {
						t.Errorf("among %v, the claim of call %d returned %v", amounts, amount, err)
					}
				})
				time.Sleep(10 * time.Millisecond)
			}
			claims.Wait()
		})
	}
}

func TestFunctionOrder_UnclaimedCallDelaysTheLaterOnesOnce(t *testing.T) {
	withBackend(t, "", []string{payOf("1"), payOf("2"), payOf("3")}, func(t testing.TB, _ *till, b functionRun) {
		start := time.Now()
		check(t, b.claim(2))
		if waited := time.Since(start); waited.Round(time.Second) != 3*time.Second {
			t.Errorf("the claim waited for %s", waited)
		}
		b.wantClaim(1, errcode.NotClaimant)
		b.report(2, journal.OutcomeOK)
		b.execute(3, 1)
	})
}

func TestFunctionOrder_CallThatWaitsForItsTurnIsNotOvertaken(t *testing.T) {
	withBackend(t, "", []string{findOf("1"), payOf("2"), findOf("3")}, func(_ testing.TB, _ *till, b functionRun) {
		b.wantClaim(1, nil)
		b.wantClaim(2, errcode.NotClaimant)
		b.wantClaim(3, errcode.NotClaimant)
		b.report(1, journal.OutcomeOK)
		b.execute(2, 3)
	})
}

func TestFunctionOrder_LostCallDoesNotStrandTheLaterOnes(t *testing.T) {
	withBackend(t, "", []string{findOf("1"), payOf("2"), payOf("3")}, func(t testing.TB, _ *till, b functionRun) {
		b.wantClaim(1, nil)
		time.Sleep(time.Minute)
		check(t, b.claim(2))
		time.Sleep(time.Minute)
		b.wantClaim(3, nil)
		if b.claim(2) == nil {
			t.Error("the lost write was renewed beside a later one")
		}
		if finished := b.outcome(2); finished.Outcome != journal.OutcomeUnknown {
			t.Errorf("got %+v", finished)
		}
	})
}

func TestFunctionOrder_WriteWaitsForAnEarlierApproval(t *testing.T) {
	calls := []string{payOf("101"), payOf("2")}
	withBackend(t, "", calls, func(_ testing.TB, _ *till, b functionRun) {
		b.wantOffered()
		b.approve(101)
		b.wantOffered(101, 2)
	})
	withBackend(t, "", calls, func(t testing.TB, _ *till, b functionRun) {
		check(t, b.runtime.Runs().Deny(t.Context(), b.id, "", "cho", "no"))
		if finished := b.outcome(2); finished.Rule != "@denial" {
			t.Errorf("got %+v", finished)
		}
	})
}

func TestFunctionOrder_ApprovedWriteOvertakesUnlessStrict(t *testing.T) {
	for order, want := range map[spec.CallOrder][]int64{"": {102}, spec.CallOrderStrict: nil} {
		withBackend(t, order, []string{payOf("101"), payOf("102")}, func(_ testing.TB, _ *till, b functionRun) {
			b.approve(102)
			b.wantOffered(want...)
			b.execute(want...)
		})
	}
}

func TestFunctionOrder_IncludesTheWritesOfServers(t *testing.T) {
	withBackend(t, "", []string{refundOf(1), payOf("2"), refundOf(3), payOf("4")}, func(_ testing.TB, s *till, b functionRun) {
		s.wantRefunds(1)
		b.wantOffered(2)
		b.execute(2)
		b.resume()
		s.wantRefunds(1, 3)
		b.wantOffered(4)
	})
}
