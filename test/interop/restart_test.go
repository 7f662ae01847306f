package interop_test

import (
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// The server restarts during a Run. The next turn's calls succeed, a call in flight gets exactly one outcome,
// and nothing runs twice.
func testRestart(t *testing.T, h *fixture) {
	c := h.start(acme, h.agent(func(server *spec.Server) { server.Optional = true }))
	echoTurn(t, h, c)
	if h.peer.listens() {
		awaitStream(t, h)
	}
	listed, since := fetched(t, h), h.sync()
	ran := h.server.Ran("echo")
	h.server.Stop()
	h.server.Start()
	awaitReconnect(t, h)
	arguments, result := h.peer.echo("after")
	c.request(call("echo", arguments), call("echo", arguments), call("echo", arguments))
	for _, outcome := range c.outcomes() {
		if outcome.Outcome != journal.OutcomeOK || outcome.Result != result {
			t.Errorf("after the restart a call ended %s: %s", outcome.Outcome, outcome.Result)
		}
	}
	if opened := len(h.seenAfter(since, "initialize")); h.peer.sessions && opened != 1 {
		t.Errorf("%d sessions were opened after the restart", opened)
	}
	if h.peer.sessionState {
		if got := c.mustCall("counter", `{}`); got != "1" {
			t.Errorf("in the new session the counter returned %s", got)
		}
	}
	echoTurn(t, h, c)
	if h.peer.customTools {
		h.server.Order("tell")
		if n := h.server.Ran("echo") - ran; n != 4 {
			t.Errorf("four calls ran %d times", n)
		}
	}

	if h.peer.listens() {
		// Wait until the stream has reopened and the cached list is fresh.
		eventually(t, "the list", func() bool { return !fetched(t, h).Equal(listed) })
	}
	ran = h.server.Ran(h.peer.slow)
	c.request(call(h.peer.slow, h.peer.slowArguments))
	eventually(t, "the call", func() bool { return h.server.Ran(h.peer.slow) == ran+1 })
	h.server.Stop()
	if h.peer.resumes {
		h.server.Start() // otherwise the client tries to resume the response for several seconds
	}
	cut := c.outcomes()[0]
	if cut.Outcome != journal.OutcomeUnknown || cut.Error == nil || cut.Error.Kind != failure.KindOutcomeUnknown {
		t.Errorf("the call in flight ended %s, %+v", cut.Outcome, cut.Error)
	}
	if !h.peer.resumes && h.peer.transport != messages.TransportSSE { // HTTP+SSE has no tool list without a session
		// A call that was written to a keep-alive connection may have reached the server, so its outcome may
		// be unknown.
		offered := c.offers("echo")
		down := c.call("echo", arguments)
		expected := down.Outcome == journal.OutcomeUnknown || down.Outcome == journal.OutcomeError && down.Error.Kind == failure.KindMcpServerUnreachable
		if !offered { // the server stopped during a listing
			expected = down.Outcome == journal.OutcomeRefused
		}
		if !expected {
			t.Errorf("a call while the server was down ended %s, %+v", down.Outcome, down.Error)
		}
	}
	h.server.Start()
	awaitReconnect(t, h)
	if !c.offers("echo") {
		c.request(call("nothing", `{}`)) // starts a turn that lists the tools again
		c.outcomes()
	}
	echoTurn(t, h, c)
	echoTurn(t, h, c)
	h.server.Order("tell")
	if n := h.server.Ran(h.peer.slow) - ran; n != 1 {
		t.Errorf("the interrupted call ran %d times", n)
	}
	if sent := len(h.seen(mcptest.CallOf(h.peer.slow))); sent != 1 {
		t.Errorf("the interrupted call was sent %d times", sent)
	}
	c.finish()
}

// fetched returns when the cached tool list was fetched.
func fetched(t *testing.T, h *fixture) time.Time {
	t.Helper()
	report, err := probe(t, h)
	if err != nil {
		t.Fatal(err)
	}
	return report.FetchedAt
}

// probe probes the connection that the Runs use.
func probe(t *testing.T, h *fixture) (psych.ProbeReport, error) {
	return h.Probe(t.Context(), acme, psych.ProbeTarget{URL: h.url(), Transport: h.peer.transport, Credential: "key"})
}

// awaitReconnect waits until the runtime reaches the server again.
func awaitReconnect(t *testing.T, h *fixture) {
	t.Helper()
	if h.peer.transport != messages.TransportSSE {
		return // the list is cached, and the next call reconnects
	}
	eventually(t, "the server's return", func() bool {
		_, err := probe(t, h)
		return err == nil && h.connection().State == "ready"
	})
}
