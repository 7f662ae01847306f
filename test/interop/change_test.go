package interop_test

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
)

// After a change notification, a new tool is offered in the next turn.
func testToolChange(t *testing.T, h *fixture) {
	c := h.start(acme, h.agent(nil))
	awaitStream(t, h)
	if ttl := h.connection().CatalogueTTL; ttl < time.Hour {
		t.Fatalf("the list expires after %s, so its listings cannot be counted; give the peer a longer TTL", ttl)
	}
	known := len(c.offered)
	h.sync()
	lists := len(h.seen("tools/list"))
	if got := c.mustCall("grow", `{"name":"grown"}`); got != "grown" {
		t.Errorf("grow returned %q", got)
	}
	awaitTools(t, h, known+1)
	// A listing in flight may already have included the new tool.
	eventually(t, "the listing after the change", func() bool { return len(h.seen("tools/list")) > lists })
	h.sync()
	if fetched := len(h.seen("tools/list")) - lists; fetched != 1 {
		t.Errorf("the list was fetched %d times for one change", fetched)
	}
	echoTurn(t, h, c)
	if !c.offers("grown") {
		t.Fatal("the new tool is not offered in the turn after")
	}
	if got := c.mustCall("grown", `{}`); got != "grown" {
		t.Errorf("the new tool returned %q", got)
	}
	h.server.Order("remove grown")
	awaitTools(t, h, known)
	echoTurn(t, h, c)
	if c.offers("grown") {
		t.Error("a removed tool is still offered")
	}
	c.finish()
}

// A broken notification stream fails no call, and changes during and after the gap are still detected.
func testBrokenStream(t *testing.T, h *fixture) {
	c := h.start(acme, h.agent(nil))
	if !h.peer.notifies {
		for range 2 {
			awaitReady(t, h)
			since := h.sync()
			h.server.CutStreams()
			awaitDisconnect(t, h, since)
			echoTurn(t, h, c)
		}
		c.finish()
		return
	}
	awaitStream(t, h)
	breaks := map[string]func(){"broken": h.server.CutStreams}
	if h.peer.closesStream {
		breaks["ended"] = func() { h.server.Order("end") }
	}
	for how, breakStreams := range breaks {
		awaitReady(t, h)
		known, since := len(c.offered), h.sync()
		breakStreams()
		h.server.Order("add in-the-gap-" + how)
		awaitDisconnect(t, h, since)
		echoTurn(t, h, c)
		echoTurn(t, h, c)
		awaitNewStream(t, h, since)
		awaitTools(t, h, known+1)
		h.server.Order("add afterwards-" + how)
		awaitTools(t, h, known+2)
		echoTurn(t, h, c)
		echoTurn(t, h, c)
		for _, tool := range []string{"in-the-gap-" + how, "afterwards-" + how} {
			if !c.offers(tool) || c.mustCall(tool, `{}`) != tool {
				t.Errorf("the tool %s is not there", tool)
			}
			h.server.Order("remove " + tool)
		}
		awaitTools(t, h, known)
		echoTurn(t, h, c)
	}
	c.finish()
}

// awaitReady waits until the runtime reports the last call's session as ready. The status lags, so it could
// still describe the previous disconnect.
func awaitReady(t *testing.T, h *fixture) {
	t.Helper()
	eventually(t, "a ready session", func() bool {
		c := h.connection()
		return c.State == "ready" && c.CallsInFlight == 0 && c.LastError == ""
	})
}

// awaitDisconnect waits until the runtime notices that an HTTP+SSE session has closed with its stream. A
// request sent before then gets no response.
func awaitDisconnect(t *testing.T, h *fixture, since int) {
	t.Helper()
	if h.peer.transport == messages.TransportSSE {
		eventually(t, "the session to close", func() bool {
			return h.connection().State != "ready" || len(h.seenAfter(since, mcptest.Get)) > 0
		})
	}
}

// echoTurn runs one more turn, with a call that must succeed.
func echoTurn(t *testing.T, h *fixture, c *conversation) {
	t.Helper()
	arguments, result := h.peer.echo("again")
	if got := c.mustCall("echo", arguments); got != result {
		t.Errorf("echo returned %q", got)
	}
}

// awaitTools waits until the runtime has cached n tools of the peer.
func awaitTools(t *testing.T, h *fixture, n int) {
	t.Helper()
	eventually(t, "the change", func() bool { return h.connection().Tools == n })
}

// awaitStream waits until the first notification stream is open and the runtime has listed the tools again
// because of it.
func awaitStream(t *testing.T, h *fixture) {
	t.Helper()
	eventually(t, "the notification stream", func() bool { return streams(h.seen) > 0 && len(h.seen("tools/list")) > 1 })
}

// awaitNewStream is like awaitStream, but skips the oldest requests. The since argument is the number of
// requests to skip.
func awaitNewStream(t *testing.T, h *fixture, since int) {
	t.Helper()
	lists := 1
	if h.peer.transport == messages.TransportSSE {
		lists = 2 // includes the new session's initial listing
	}
	after := func(what string) []mcptest.Request { return h.seenAfter(since, what) }
	eventually(t, "the notification stream", func() bool { return streams(after) > 0 && len(after("tools/list")) >= lists })
}

func streams(seen func(string) []mcptest.Request) int {
	return len(seen(mcptest.Get)) + len(seen("subscriptions/listen"))
}
