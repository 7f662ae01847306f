package pool_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/actors/catalog"
	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/actors/pool"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

// A connection that is listing tools is neither evicted for another tenant nor retired.
func TestPool_KeepsConnectionDuringListing(t *testing.T) {
	withPool(t, func(p *pool.Deps, _ *connection.Deps, _ *catalog.Deps) { p.MaxConnections = 1 }, func(t *testing.T, h *harness) {
		h.server.slow = make(chan struct{})
		asked := h.system.Root.RequestFuture(h.pool, catalogueOf(t), time.Hour)
		time.Sleep(5 * time.Second)
		other := &messages.GetCatalogue{RequestId: "o", Target: target(t, "globex")}
		if got := ask[*messages.Catalogue](t, h, other); got.GetFailure().GetKind() != string(failure.KindBusy) {
			t.Errorf("another tenant got %v", got)
		}
		h.retire(t, target(t, "acme"))
		time.Sleep(5 * time.Second)
		close(h.server.slow)
		if got, err := asked.Result(); err != nil || got.(*messages.Catalogue).GetFailure() != nil {
			t.Errorf("the waiting caller got %v, %v", got, err)
		}
		time.Sleep(3 * time.Second)
		if got := ask[*messages.Catalogue](t, h, other); got.GetFailure() != nil {
			t.Errorf("another tenant got %v afterwards", got)
		}
	})
}

func TestPool_EvictsPrivateSessionsLast(t *testing.T) {
	withPool(t, func(p *pool.Deps, _ *connection.Deps, _ *catalog.Deps) { p.MaxConnections = 2 }, func(t *testing.T, h *harness) {
		own := target(t, "acme")
		own.Session = "run"
		for _, to := range []*messages.Target{own, target(t, "globex"), target(t, "initech")} {
			if got := ask[*messages.CallDone](t, h, &messages.CallTool{CallId: "1", Target: to, Tool: "x"}); got.GetFailure() != nil {
				t.Fatalf("a call of %s ended %v", to.GetKey().GetTenant(), got)
			}
			time.Sleep(10 * time.Second)
		}
		synctest.Wait() // unlike Sleep, it orders the sessions' writes before these reads
		for _, one := range h.server.sessions {
			if closed := one.closes > 0; closed != (one.tenant == "globex") {
				t.Errorf("the session of %s is closed: %v", one.tenant, closed)
			}
		}
	})
}
