package bench_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

// tenants returns the targets of n tenants on one server.
func tenants(t testing.TB, url string, n int) []*messages.Target {
	t.Helper()
	all := make([]*messages.Target, n)
	for i := range all {
		all[i] = target(t, fmt.Sprint("tenant-", i), url)
	}
	return all
}

// connect connects all targets, with limited concurrency.
func (h *fixture) connect(t testing.TB, all []*messages.Target, concurrency int) {
	t.Helper()
	var next atomic.Int64
	concurrently(t, concurrency, 1, func(context.Context) error {
		for {
			i := int(next.Add(1)) - 1
			if i >= len(all) {
				return nil
			}
			answer, err := h.system.Root.RequestFuture(h.pool,
				&messages.GetCatalogue{RequestId: "bench", Target: all[i]}, 2*time.Minute).Result()
			if err != nil {
				return err
			}
			if err := answer.(*messages.Catalogue).GetFailure().Err(); err != nil {
				return err
			}
		}
	})
}

// awaitSettled waits until every connection has opened its notification stream and then listed its tools
// again.
func (p peer) awaitSettled(t testing.TB, connections int) {
	t.Helper()
	p.awaitRequests(t, "subscriptions/listen", connections)
	p.awaitRequests(t, "tools/list", 2*connections)
}
