package mcpwire_test

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

// lostSession returns a behaviour that passes requests in session s1 to the given behaviour.
func lostSession(gone behaviour) func(*peer) behaviour {
	return func(p *peer) behaviour {
		return func(w http.ResponseWriter, r *request) {
			if r.Header.Get("Mcp-Session-Id") == "s1" {
				gone(w, r)
				return
			}
			p.standard(w, r)
		}
	}
}

// loseSession makes the peer reject requests in session s1 with the given behaviour.
func (p *peer) loseSession(gone behaviour) {
	p.handle("echo", lostSession(gone)(p))
	p.handle("tools/list", lostSession(gone)(p))
}

// A lost session is reopened once, and a call that certainly did not run is repeated.
func TestRenewal_ReopensLostSession(t *testing.T) {
	cases := []struct {
		name string
		gone behaviour
		// failing is how many calls fail before the loss is detected.
		failing int
		ran     bool
	}{
		{"404", raw(404, "-", ""), 0, false},
		{"404 with an error without id", raw(404, "application/json", `{"jsonrpc":"2.0","id":null,"error":{"code":-32001,"message":"Session not found"}}`), 0, false},
		{"404 with an error of our id", raw(404, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32001,"message":"Session not found"}}`), 0, false},
		{"404 with an error of a constant id", raw(404, "application/json", `{"jsonrpc":"2.0","id":"server-error","error":{"code":-32600,"message":"Session not found"}}`), 0, false},
		{"404 with an internal error", raw(404, "application/json", `{"jsonrpc":"2.0","id":null,"error":{"code":-32603,"message":"Session not found: s1"}}`), 0, false},
		{"404 with a written exception", raw(404, "application/json", `{"cause":null,"message":"Session not found: s1","jsonRpcError":{"code":-32603,"message":"Session not found: s1"}}`), 0, false},
		{"400", raw(400, "text/plain", "no valid session id"), 0, false},
		{"400 with an error", raw(400, "application/json", `{"jsonrpc":"2.0","id":null,"error":{"code":-32000,"message":"Bad Request: No valid session ID provided"}}`), 0, false},
		{"401", challenge, 0, false},
		{"404 with a page", raw(404, "text/html", "<p>Not found.</p>"), 0, false},
		{"404 with a text", raw(404, "text/plain", "Session not found"), 0, false},
		{"404 of the type of a stream", raw(404, "text/event-stream", "data: {}\n\n"), 0, false},
		{"409", raw(409, "text/plain", "the session has ended"), 0, false},
		{"410", raw(410, "-", ""), 0, false},
		{"422", raw(422, "-", ""), 0, false},
		{"500 with a text", raw(500, "text/plain", "Session not found"), 2, true},
		{"500 with an error", raw(500, "application/json", `{"jsonrpc":"2.0","id":null,"error":{"code":-32000,"message":"Session not found"}}`), 2, true},
		{"500 with an internal error", raw(500, "application/json", `{"jsonrpc":"2.0","id":null,"error":{"code":-32603,"message":"Internal server error"}}`), 2, true},
		{"502", raw(502, "text/plain", "bad gateway"), 2, true},
		{"503", raw(503, "-", ""), 2, true},
		{"403", raw(403, "text/plain", "invalid session"), 1, false},
		{"an error of our id", raw(200, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32001,"message":"Session not found"}}`), 2, false},
		{"an error in a stream", events("data: {\"jsonrpc\":\"2.0\",\"id\":$ID,\"error\":{\"code\":-32000,\"message\":\"Session not found\"}}\n\n"), 2, false},
		{"an error in a stream that is not JSON-RPC", events("data: {\"error\":\"Session not found\"}\n\n"), 2, true},
		{"an error that is not JSON-RPC", raw(200, "application/json", `{"error":"Session not found"}`), 2, true},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			p := newPeer(t, legacy)
			s := connect(t, p)
			finish := startOtherCalls(t, p, s)
			p.loseSession(c.gone)
			for range c.failing {
				if _, err := call(t.Context(), s, "echo"); err == nil || maybeRan(err) != c.ran {
					t.Fatalf("a call in the lost session: %v", err)
				}
			}
			if text, err := call(t.Context(), s, "echo"); err != nil || text != "ok" {
				t.Errorf("the call after the loss: %q, %v", text, err)
			}
			if n := len(p.seen("initialize")); n != 2 {
				t.Errorf("%d sessions were opened", n)
			}
			if p.seen("initialize")[1].Header.Get("Mcp-Session-Id") != "" {
				t.Error("initialize carried the old session ID")
			}
			if n := len(p.seen("notifications/initialized")); n != 2 {
				t.Errorf("notifications/initialized was sent %d times", n)
			}
			finish()
		})
	}
}

func TestRenewal_SharedByConcurrentCalls(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		p := newPeer(t, legacy)
		s := connect(t, p)
		p.loseSession(raw(404, "-", ""))
		p.handle("initialize", func(w http.ResponseWriter, r *request) {
			time.Sleep(20 * time.Millisecond)
			p.standard(w, r)
		})
		var calls sync.WaitGroup
		for range 32 {
			calls.Go(func() {
				if text, err := call(t.Context(), s, "echo"); err != nil || text != "ok" {
					t.Errorf("%q, %v", text, err)
				}
			})
		}
		calls.Wait()
		if n := len(p.seen("initialize")); n != 2 {
			t.Errorf("%d sessions were opened", n)
		}
	})
}

// Two consecutive losses do not make the client ignore 404: later losses fail no call.
func TestRenewal_StillWorksAfterTwoConsecutiveLosses(t *testing.T) {
	p := newPeer(t, legacy)
	s := connect(t, p)
	lost := map[string]bool{"s1": true, "s2": true}
	var mu sync.Mutex
	gone := func(w http.ResponseWriter, r *request) {
		mu.Lock()
		dead := lost[r.Header.Get("Mcp-Session-Id")]
		mu.Unlock()
		if dead {
			raw(404, "-", "")(w, r)
			return
		}
		p.standard(w, r)
	}
	p.handle("echo", gone)
	p.handle("tools/list", gone)
	failed := 0
	for session := 3; session < 9; session++ {
		for range 3 {
			if _, err := call(t.Context(), s, "echo"); err != nil {
				failed++
			}
		}
		mu.Lock()
		lost[fmt.Sprint("s", session)] = true
		mu.Unlock()
	}
	if failed > 2 {
		t.Errorf("%d calls failed", failed)
	}
	if opened := len(p.seen("initialize")); opened != 8 {
		t.Errorf("%d sessions were opened", opened)
	}
}

// An error status that recurs in a new session was not caused by a lost session. The call fails, and later
// calls do not replace the session again.
func TestRenewal_IgnoresToolSpecificStatus(t *testing.T) {
	for status, sessions := range map[int]int{400: 1, 404: 2, 409: 1, 410: 1, 422: 1} {
		p := newPeer(t, legacy)
		s := connect(t, p)
		p.handle("bad", raw(status, "-", ""))
		for range 5 {
			for range 3 {
				if _, err := call(t.Context(), s, "bad"); err == nil || maybeRan(err) {
					t.Fatal(err)
				}
			}
			if _, err := call(t.Context(), s, "echo"); err != nil {
				t.Fatal(err)
			}
		}
		if n := len(p.seen("initialize")); n != sessions {
			t.Errorf("%d: %d sessions were opened", status, n)
		}
		// A real loss is still detected later.
		lost := func(w http.ResponseWriter, r *request) {
			if r.Header.Get("Mcp-Session-Id") == fmt.Sprint("s", sessions) {
				w.WriteHeader(status)
				return
			}
			p.standard(w, r)
		}
		p.handle("echo", lost)
		p.handle("tools/list", lost)
		_, _ = call(t.Context(), s, "echo")
		if _, err := call(t.Context(), s, "echo"); err != nil {
			t.Errorf("%d: after the loss: %v", status, err)
		}
	}
	for _, status := range []int{400, 404} {
		p := newPeer(t, legacy)
		s := connect(t, p)
		p.handle("bad", raw(status, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32602,"message":"no such tool"}}`))
		_, _ = call(t.Context(), s, "bad")
		if len(p.seen("initialize")) != 1 || len(p.seen("bad")) != 1 {
			t.Errorf("%d: an error about the request replaced the session", status)
		}
	}
}

// A call is repeated only if it was rejected because its session was lost. It is not repeated after a tool's
// own rejection, or after a gateway's error for a backend that died during the call.
func TestRenewal_DoesNotRepeatExecutedCall(t *testing.T) {
	const (
		toldByTheGateway = `{"jsonrpc":"2.0","id":null,"error":{"code":-32000,"message":"upstream connection lost"}}`
		toldWithID       = `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32001,"message":"upstream request timeout"}}`
	)
	for _, c := range []struct {
		name   string
		answer behaviour
		lost   bool // the session is lost too
		ran    bool
	}{
		{"a bare 400", raw(400, "text/plain", "the order exists already"), false, false},
		{"a bare 409", raw(409, "text/plain", "the order exists already"), false, false},
		{"a bare 422", raw(422, "text/plain", "the order exists already"), false, false},
		{"a gateway's 500", raw(500, "application/json", toldByTheGateway), true, true},
		{"a gateway's 503", raw(503, "application/json", toldByTheGateway), true, true},
		{"a gateway's 504", raw(504, "application/json", toldByTheGateway), true, true},
		{"a timeout middleware's 408", raw(408, "text/plain", ""), false, true},
		{"a gateway's 502 of our id", raw(502, "application/json", toldWithID), false, true},
		{"a gateway's 504 of our id", raw(504, "application/json", toldWithID), false, true},
		{"a gateway's error with status 200", raw(200, "application/json", toldByTheGateway), false, true},
		{"a gateway's error in a stream", events("data: " + toldByTheGateway + "\n\n"), false, true},
		{"the server's own error", raw(500, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32000,"message":"crashed"}}`), true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			p := newPeer(t, legacy)
			s := connect(t, p)
			p.handle("pay", c.answer)
			if c.lost {
				p.handle("tools/list", lostSession(raw(404, "-", ""))(p))
			}
			for n := range 4 {
				if _, err := call(t.Context(), s, "pay"); err == nil || maybeRan(err) != c.ran {
					t.Errorf("call %d: %v", n+1, err)
				}
				if ran := len(p.seen("pay")); ran != n+1 {
					t.Fatalf("%d calls ran %d times", n+1, ran)
				}
			}
			if opened := len(p.seen("initialize")); !c.lost && opened != 1 {
				t.Errorf("a live session was replaced: %d sessions", opened)
			}
		})
	}
}

// A live session is kept even if the probe is unsupported or times out.
func TestRenewal_KeepsSessionIfProbeIsInconclusive(t *testing.T) {
	for name, list := range map[string]behaviour{
		"404 with -32601": raw(404, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32601,"message":"Method not found"}}`),
		"no answer":       hangs,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nettest.Virtual(t, func(t testing.TB) {
				p := newPeer(t, legacy)
				s := connect(t, p, func(o *mcpwire.Options) { o.ProbeTimeout = 100 * time.Millisecond })
				p.handle("tools/list", list)
				p.handle("pay", raw(400, "text/plain", "the order exists already"))
				for n := range 3 {
					if _, err := call(t.Context(), s, "pay"); err == nil || len(p.seen("pay")) != n+1 {
						t.Errorf("%d calls ran %d times: %v", n+1, len(p.seen("pay")), err)
					}
				}
				if opened := len(p.seen("initialize")); opened != 1 {
					t.Errorf("%d sessions were opened", opened)
				}
			})
		})
	}
}

// A call that was executed in the old session is not repeated, even if a concurrent call has renewed the
// session.
func TestRenewal_DoesNotRepeatConcurrentCall(t *testing.T) {
	p := newPeer(t, legacy)
	s := connect(t, p)
	gone := raw(400, "text/plain", "no valid session id")
	p.handle("get", lostSession(gone)(p))
	p.handle("tools/list", lostSession(gone)(p))
	replaced := make(chan struct{})
	p.handle("pay", func(w http.ResponseWriter, r *request) {
		<-replaced
		raw(400, "text/plain", "the order exists already")(w, r)
	})
	paid := make(chan error, 1)
	go func() { _, err := call(t.Context(), s, "pay"); paid <- err }()
	eventually(t, "the call runs", func() bool { return len(p.seen("pay")) == 1 })
	if _, err := call(t.Context(), s, "get"); err != nil || len(p.seen("initialize")) != 2 {
		t.Fatalf("%d sessions were opened: %v", len(p.seen("initialize")), err)
	}
	close(replaced)
	if err := <-paid; err == nil || len(p.seen("pay")) != 1 {
		t.Errorf("one call ran %d times: %v", len(p.seen("pay")), err)
	}
}

func TestRenewal_RetriesFailedInitialize(t *testing.T) {
	p := newPeer(t, legacy)
	s := connect(t, p)
	p.loseSession(raw(404, "-", ""))
	p.handle("initialize", raw(503, "-", ""))
	for n := range 3 {
		if _, err := call(t.Context(), s, "echo"); failure.KindOf(err) != failure.KindMcpServerUnreachable {
			t.Fatal(err)
		}
		if seen := len(p.seen("initialize")); seen != n+2 {
			t.Errorf("%d failures asked %d times for a session", n+1, seen-1)
		}
	}
	p.handle("initialize", p.standard)
	if text, err := call(t.Context(), s, "echo"); err != nil || text != "ok" {
		t.Errorf("when the server is back: %q, %v", text, err)
	}
}

func TestRenewal_SurvivesCallerCancellation(t *testing.T) {
	p := newPeer(t, legacy)
	s := connect(t, p)
	p.loseSession(raw(404, "-", ""))
	opened := make(chan struct{})
	p.handle("initialize", func(w http.ResponseWriter, r *request) {
		<-opened
		p.standard(w, r)
	})
	ctx, leave := context.WithCancel(t.Context())
	left := make(chan error)
	go func() { _, err := call(ctx, s, "echo"); left <- err }()
	eventually(t, "the session is being opened", func() bool { return len(p.seen("initialize")) == 2 })
	leave()
	if err := <-left; err == nil {
		t.Error("the cancelled call succeeded")
	}
	stayed := make(chan error)
	go func() { _, err := call(t.Context(), s, "echo"); stayed <- err }()
	eventually(t, "another call waits", func() bool { return len(p.seen("echo")) == 2 })
	close(opened)
	if err := <-stayed; err != nil {
		t.Error(err)
	}
	if n := len(p.seen("initialize")); n != 2 {
		t.Errorf("%d sessions were opened", n-1)
	}
}

// An older server sends its own requests and waits for the responses before it replies.
func TestSession_RespondsToServerRequests(t *testing.T) {
	p := newPeer(t, legacy)
	answers := make(chan string, 2)
	p.handle("", func(w http.ResponseWriter, r *request) {
		answers <- r.Body
		w.WriteHeader(http.StatusAccepted)
	})
	p.handle("asks", func(w http.ResponseWriter, r *request) {
		events(`data: {"jsonrpc":"2.0","id":"p1","method":"ping"}`+"\n\n"+
			`data: {"jsonrpc":"2.0","id":7,"method":"roots/list","params":{}}`+"\n\n")(w, r)
		got := map[string]bool{<-answers: true, <-answers: true}
		_, _ = fmt.Fprintf(w, "data: {\"jsonrpc\":\"2.0\",\"id\":%s,\"result\":{\"structuredContent\":%t}}\n\n", id(r),
			got[`{"jsonrpc":"2.0","id":"p1","result":{}}`] &&
				got[`{"jsonrpc":"2.0","id":7,"error":{"code":-32601,"message":"method not supported by this client"}}`])
	})
	s := connect(t, p)
	if text, err := call(t.Context(), s, "asks"); err != nil || text != "true" {
		t.Errorf("%q, %v", text, err)
	}
}

func TestCallTool_CancellationReachesServer(t *testing.T) {
	for _, version := range []string{modern, legacy} {
		t.Run(version, func(t *testing.T) {
			p := newPeer(t, version)
			gone := make(chan struct{})
			p.handle("long", func(w http.ResponseWriter, r *request) {
				events(": here\n\n")(w, r)
				<-r.Context().Done()
				close(gone)
			})
			s := connect(t, p)
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error)
			go func() { _, err := call(ctx, s, "long"); ended <- err }()
			eventually(t, "the call is in flight", func() bool { return len(p.seen("long")) == 1 })
			cancel()
			if err := <-ended; failure.KindOf(err) != failure.KindCancelled || !maybeRan(err) {
				t.Error(err)
			}
			<-gone
			if version == modern {
				s.Close()
				if len(p.seen("notifications/cancelled")) != 0 {
					t.Error("notifications/cancelled was sent in 2026-07-28")
				}
				return
			}
			eventually(t, "the server is notified", func() bool { return len(p.seen("notifications/cancelled")) == 1 })
			if got, want := p.seen("notifications/cancelled")[0].Body, `"requestId":`+id(p.seen("long")[0]); !contains(got, want) {
				t.Errorf("%s does not name %s", got, want)
			}
		})
	}
}

// A server may leave a lost session's notification stream open but silent. A renewal closes that stream and
// reports a tool list change, even if the server has no stream.
func TestRenewal_ClosesOldNotificationStream(t *testing.T) {
	silent := func(w http.ResponseWriter, r *request) {
		events("")(w, r)
		hangs(w, r)
	}
	for name, c := range map[string]struct {
		stream behaviour
		again  bool
	}{
		"a stream that stays open":  {silent, true},
		"a stream that never opens": {hangs, true},
		"no stream":                 {raw(405, "-", ""), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPeer(t, legacy)
			p.handle(http.MethodGet, c.stream)
			s := connect(t, p)
			changed, ended := make(chan struct{}, 1), make(chan bool, 1)
			go func() {
				again, err := s.Watch(t.Context(), "", func() {}, func() { changed <- struct{}{} })
				checkErrorText(t, err)
				ended <- again
			}()
			eventually(t, "the stream is requested", func() bool { return len(p.seen(http.MethodGet)) == 1 })
			if !c.again {
				// The 405 may still be in flight. A renewal would cancel that request, and Watch would rightly ask for a retry.
				eventually(t, "the stream is rejected", func() bool { return len(ended) == 1 })
			}
			p.loseSession(raw(404, "-", ""))
			if text, err := call(t.Context(), s, "echo"); err != nil || text != "ok" {
				t.Fatalf("the call after the loss: %q, %v", text, err)
			}
			if again := <-ended; again != c.again {
				t.Errorf("again = %v", again)
			}
			<-changed
			if !c.again {
				return
			}
			p.handle(http.MethodGet, events(changedOnce))
			if again, err := s.Watch(t.Context(), "", func() {}, func() { changed <- struct{}{} }); !again || err != nil {
				t.Errorf("the next stream: %v, %v", again, err)
			}
			<-changed
			streams := p.seen(http.MethodGet)
			if first, second := streams[0].Header.Get("Mcp-Session-Id"), streams[1].Header.Get("Mcp-Session-Id"); first != "s1" || second != "s2" {
				t.Errorf("the streams were opened in the sessions %q and %q", first, second)
			}
		})
	}
}
