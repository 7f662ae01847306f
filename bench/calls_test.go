package bench_test

import "testing"

func TestCall_SendsOneRequest(t *testing.T) {
	p := newPeer(t, kindStub)
	h, to := newFixture(t, p), target(t, "acme", p.origin+"/small")
	h.catalogue(t, to)
	if calls, sent := len(h.calls(t, to, 4, 16)), p.received(t, "tools/call"); sent != calls {
		t.Errorf("%d calls sent %d requests", calls, sent)
	}
}
