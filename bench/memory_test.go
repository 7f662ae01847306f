package bench_test

import (
	"fmt"
	"testing"
	"time"
)

var _ = registerGroup("memory", func(t testing.TB, _ effort) []row {
	return []row{measureSuspended(t, sized(500, 20_000)), measureIdle(t, sized(8, 2000))}
})

// measureIdle measures idle connections whose notification streams are open.
func measureIdle(t testing.TB, count int) row {
	each := func(kind string) float64 {
		p := newPeer(t, kind)
		h := newFixture(t, p)
		h.catalogue(t, target(t, "first", p.origin+"/small"))
		before := liveBytes()
		for _, to := range tenants(t, p.origin+"/small", count) {
			h.catalogue(t, to)
		}
		for p.received(t, "subscriptions/listen") <= count {
			time.Sleep(10 * time.Millisecond)
		}
		return (liveBytes() - before) / float64(count) / 1024
	}
	http1, http2 := each(kindStub), each(kindTLS)
	return atMost(fmt.Sprintf("Memory per idle connection, of %d", count), max(http1, http2), 60, "KB").
		with("%.0f KB over HTTP/1.1, %.0f KB over HTTP/2", http1, http2)
}
