package bench_test

import (
	"testing"
	"time"
)

var _ = registerGroup("calls", measureCalls)

// measureCalls compares the MCP client alone with mcp-go and go-sdk.
func measureCalls(t testing.TB, e effort) []row {
	const callers = 64
	p := newPeer(t, kindStub)
	url := p.origin + "/small"
	h, to := newFixture(t, p), target(t, "acme", url)
	h.catalogue(t, to)
	rate := func(calls func(t testing.TB, callers, each int) []time.Duration) func() []float64 {
		calls(t, callers, 2) // opens the sockets
		return func() []float64 {
			start := time.Now()
			count := len(calls(t, callers, e.calls/callers))
			return []float64{float64(count) / time.Since(start).Seconds()}
		}
	}
	rates := e.alternateAll(
		rate(func(t testing.TB, callers, each int) []time.Duration { return h.calls(t, to, callers, each) }),
		rate(newMCPGo(t, url).calls), rate(newSDKClient(t, url).calls))
	return []row{atLeast("Calls per second against mcp-go: plaintext loopback, tiny payloads, 64 callers", rates[0][0]/rates[1][0], 1.5, times).
		with("%.0f calls/s; mcp-go %.0f, go-sdk %.0f", rates[0][0], rates[1][0], rates[2][0])}
}

func TestCall_SendsOneRequest(t *testing.T) {
	p := newPeer(t, kindStub)
	h, to := newFixture(t, p), target(t, "acme", p.origin+"/small")
	h.catalogue(t, to)
	if calls, sent := len(h.calls(t, to, 4, 16)), p.received(t, "tools/call"); sent != calls {
		t.Errorf("%d calls sent %d requests", calls, sent)
	}
}
