package membudget_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// smallBudget has 4 MiB for data in flight, and 2 MiB for one tenant.
const smallBudget, oversized = 8 << 20, 20 << 20

func charged(t *testing.T, account *membudget.Account, bytes int64) *membudget.Account {
	t.Helper()
	if err := account.Charge(t.Context(), bytes); err != nil {
		t.Fatal(err)
	}
	return account
}

// waitOf returns how long a charge waits, up to a minute.
func waitOf(t *testing.T, account *membudget.Account, bytes int64) time.Duration {
	defer account.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_ = account.Charge(ctx, bytes)
	return account.Waited()
}

// transfer moves bytes each second until it is aborted or the test ends, and then closes the account.
func transfer(t *testing.T, account *membudget.Account, bytesPerSecond int) (aborted context.Context) {
	aborted, abort := context.WithCancel(context.Background())
	go func() {
		defer account.Close()
		peer := membudget.Peer{Abort: abort}
		for err := error(nil); err == nil; {
			peer.Begin(account)
			select {
			case <-time.After(time.Second):
				err = peer.End(bytesPerSecond, nil)
			case <-aborted.Done():
				if err = peer.End(0, aborted.Err()); !errors.Is(err, membudget.ErrStalled) {
					t.Errorf("the aborted transfer returned %v", err)
				}
			case <-t.Context().Done():
				err = peer.End(0, t.Context().Err())
			}
		}
	}()
	return aborted
}

func TestPeer_IsAbortedOnlyIfItStallsAndDelaysOthers(t *testing.T) {
	limits := map[string]time.Duration{"quiet": 4 * time.Second, "a": 31 * time.Second}
	for name, c := range map[string]struct {
		rate    int
		waiter  string
		aborted bool
	}{
		"stalled without a waiter":   {0, "", false},
		"stalled before a neighbour": {0, "quiet", true},
		"stalled before its tenant":  {0, "a", true},
		"dripping before its tenant": {100, "a", true},
		"slow before its tenant":     {100 << 10, "a", false},
		"slow before a neighbour":    {100 << 10, "quiet", true},
		"fast before a neighbour":    {1 << 20, "quiet", false},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				budget := membudget.New(smallBudget)
				aborted := transfer(t, charged(t, budget.Open("a", ""), oversized), c.rate)
				transfer(t, charged(t, budget.Open("b", ""), oversized), 1<<30)
				if c.waiter == "" {
					time.Sleep(time.Minute)
				} else if waited := waitOf(t, budget.Open(c.waiter, ""), oversized); c.aborted && (waited > limits[c.waiter] || waited < limits[c.waiter]-2*time.Second) {
					t.Errorf("the waiter waited %s", waited)
				}
				if got := aborted.Err() != nil; got != c.aborted {
					t.Errorf("aborted = %t, want %t", got, c.aborted)
				}
			})
		})
	}
}

func TestPeer_IsNotAbortedForATenantThatWaitsForItsOwnShare(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		budget := membudget.New(smallBudget)
		aborted := transfer(t, charged(t, budget.Open("a", ""), 1<<20), 0)
		defer charged(t, budget.Open("noisy", ""), oversized).Close()
		if waitOf(t, budget.Open("noisy", ""), oversized); aborted.Err() != nil {
			t.Error("another tenant's transfer was aborted")
		}
	})
}

func TestForModel_SilentModelsLeaveAnOverdraftToOthers(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		budget := membudget.New(smallBudget)
		for _, tenant := range []string{"a", "b", "c"} {
			go func() { _ = budget.Open(tenant, "").ForModel().Charge(t.Context(), oversized) }()
		}
		synctest.Wait()
		if waited := waitOf(t, budget.Open("quiet", ""), oversized); waited > 0 {
			t.Errorf("a result waited %s for model requests", waited)
		}
	})
}

func TestForModel_SilentModelsLeaveCapacityForOtherModelRequests(t *testing.T) {
	for _, size := range []int64{1 << 20, 20 << 20, 40 << 20, 63 << 20, 100 << 20} {
		testenv.Bubble(t, func(t *testing.T) {
			budget := membudget.New(128 << 20)
			for _, tenant := range []string{"a", "b", "c"} {
				for range 100 {
					go func() { _ = budget.Open(tenant, "").ForModel().Charge(t.Context(), size) }()
				}
				synctest.Wait()
			}
			if waited := waitOf(t, budget.Open("quiet", "").ForModel(), 1<<20); waited > 0 {
				t.Errorf("a model request waited %s for requests of %d MiB", waited, size>>20)
			}
			if size == 1<<20 && waitOf(t, budget.Open("c", ""), 1<<20) > 0 {
				t.Error("a result waited behind its tenant's model requests")
			}
		})
	}
}

func TestReceiveForLink_StalledLinkDoesNotBlockOtherTenants(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		budget := membudget.New(smallBudget)
		for _, tenant := range []string{"a", "b"} {
			reply, result, call := new(int), new(int), budget.Open(tenant, "")
			charged(t, budget.Open(tenant, ""), oversized).HandOff(reply)
			call.Adopt(reply)
			call.HandOff(result)
			defer budget.ReceiveForLink(result)()
		}
		if waited := waitOf(t, budget.Open("a", ""), oversized); waited < time.Minute {
			t.Errorf("the link's own tenant was slowed for only %s", waited)
		}
		if waited := waitOf(t, budget.Open("quiet", ""), oversized); waited > time.Second {
			t.Errorf("another tenant waited %s", waited)
		}
	})
}

func TestForOutline_NeverWaitsForOneBudgetWhileHoldingTheOther(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		budget := membudget.New(smallBudget)
		upload, status := charged(t, budget.Open("a", ""), oversized), budget.Open("a", "")
		endUpload, endStatus := upload.ForOutline(), status.ForOutline()
		charged(t, status, oversized)
		endStatus()
		charged(t, status, oversized) // a wait would deadlock the bubble
		charged(t, upload, oversized)
		endUpload()
		if status.Reset(); waitOf(t, status, oversized) == 0 {
			t.Error("an empty account did not return to the main budget")
		}
	})
}

// The account that has read the response uses its tenant's overdraft, so any other would wait for it forever.
func TestChargeScratch_GoesToTheAccountThatHasReadTheResponse(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		const size = 64 << 20
		budget := membudget.New(size)
		response := new(int)
		charged(t, budget.Open("acme", ""), size).HandOff(response)
		call := budget.Open("acme", "run")
		defer call.Close()
		call.Adopt(response)

		before := budget.Usage().InFlight
		refund := membudget.ChargeScratch(membudget.With(t.Context(), call), size)
		during := budget.Usage().InFlight
		refund()
		if after := budget.Usage().InFlight; during != before+size || after != before {
			t.Errorf("the usage was %d, %d and %d", before, during, after)
		}
	})
}
