package interop_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// Runs with the same pool key share the server's session state, even when they are concurrent.
func testSharedSession(t *testing.T, h *fixture) {
	version := h.agent(nil)
	first, second := h.start(acme, version), h.start(acme, version)
	for i, c := range []*conversation{first, second, first, second} {
		if got, want := c.mustCall("counter", `{}`), fmt.Sprint(i+1); got != want {
			t.Errorf("the counter returned %s, not %s", got, want)
		}
	}
	first.finish()
	second.finish()
	third := h.start(acme, version)
	if got := third.mustCall("counter", `{}`); got != "5" {
		t.Errorf("to a Run after them, the counter returned %s", got)
	}
	third.finish()
	h.sync()
	if n := len(h.seen("initialize")); n != 1 {
		t.Errorf("%d sessions were opened", n)
	}
	if n := len(h.seen(mcptest.Delete)); n != 0 {
		t.Errorf("%d sessions were closed while the connection was open", n)
	}
}

// A Run can have its own session, which closes when the Run finishes.
func testRunSession(t *testing.T, h *fixture) {
	own := h.agent(func(server *spec.Server) { server.Session = spec.SessionRun })
	shared := h.start(acme, h.agent(nil))
	first, second := h.start(acme, own), h.start(acme, own)
	for i := 1; i <= 2; i++ {
		for _, c := range []*conversation{shared, first, second} {
			if got, want := c.mustCall("counter", `{}`), fmt.Sprint(i); got != want {
				t.Errorf("the counter returned %s, not %s", got, want)
			}
		}
	}
	h.sync()
	sessions := map[string]int{}
	for _, request := range h.seen(mcptest.CallOf("counter")) {
		sessions[sessionOf(request)]++
	}
	if len(sessions) != 3 {
		t.Errorf("the calls came in the sessions %v", sessions)
	}
	if h.peer.transport == messages.TransportSSE {
		first.finish()
		second.finish()
		shared.finish()
		return // an HTTP+SSE session closes with its stream
	}
	var ended []string
	for n, c := range []*conversation{first, second} {
		c.finish()
		eventually(t, "the end of a Run's own session", func() bool { return len(h.seen(mcptest.Delete)) > n })
		ended = append(ended, h.seen(mcptest.Delete)[n].Session())
	}
	if got := shared.mustCall("counter", `{}`); got != "3" {
		t.Errorf("in the shared session, the counter returned %s", got)
	}
	shared.finish()
	h.sync()
	calls := h.seen(mcptest.CallOf("counter"))
	if last := calls[len(calls)-1].Session(); slices.Contains(ended, last) || ended[0] == ended[1] || sessions[ended[0]] != 2 || sessions[ended[1]] != 2 {
		t.Errorf("the sessions %v were ended, of %v", ended, sessions)
	}
	if n := len(h.seen(mcptest.Delete)); n != 2 {
		t.Errorf("%d sessions were closed while the connection was open", n)
	}
}

// If a server drops its sessions but leaves their streams open, no call fails and later changes are detected.
func testDroppedSession(t *testing.T, h *fixture) {
	c := h.start(acme, h.agent(nil))
	awaitStream(t, h)
	since := h.sync()
	h.server.Order("add meanwhile")
	awaitTools(t, h, len(c.offered)+1)
	h.server.Order("forget")
	echoTurn(t, h, c)
	awaitNewStream(t, h, since)
	h.server.Order("add afterwards")
	awaitTools(t, h, len(strings.Fields(h.peer.tools))+2)
	h.server.Order("remove meanwhile")
	h.server.Order("remove afterwards")
	awaitTools(t, h, len(strings.Fields(h.peer.tools)))
	if opened := len(h.seenAfter(since, "initialize")); opened != 1 {
		t.Errorf("%d sessions were opened for the one that was forgotten", opened)
	}
	c.finish()
}
