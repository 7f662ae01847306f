package bench_test

import (
	"testing"

	"github.com/psych-systems/psych-go/limiter"
)

func TestConnect_LimitsConcurrencyPerServer(t *testing.T) {
	p := newPeer(t, kindSlow)
	h := newFixture(t, p)
	const keys = 2 * limiter.DialsPerServer
	h.connect(t, tenants(t, p.origin+"/small", keys), keys)
	if peak := p.peak(t); peak["server/discover"] > limiter.DialsPerServer || peak["tools/list"] > limiter.ListingsPerServer {
		t.Errorf("with %d keys connecting, the server's peak concurrency was %v", keys, peak)
	}
	if dials := p.received(t, "server/discover"); dials > keys { // may be fewer: after a timeout, initialize is tried first
		t.Errorf("%d keys sent %d discovery requests", keys, dials)
	}
}

func TestToolChange_IsFetchedOncePerConnection(t *testing.T) {
	a := newSubscribers(t, 50)
	if listings := a.change(t, func() {}); listings != len(a.all) {
		t.Errorf("after one change, %d connections made %d listings", len(a.all), listings)
	}
}
