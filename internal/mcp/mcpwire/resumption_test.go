package mcpwire_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

func contains(text, part string) bool { return strings.Contains(text, part) }

const primed = "id: e1\nretry: 30\ndata\n\n"

// A stream that breaks after an event ID is resumed from there. If the server cannot resume it, only that
// call's outcome is unknown.
func TestResumption_ResumesBrokenStream(t *testing.T) {
	reply := func(p *peer) string {
		return `{"jsonrpc":"2.0","id":` + id(p.seen("broken")[0]) + `,"result":` + okResult + `}`
	}
	cases := []struct {
		name string
		gets func(p *peer, n int) behaviour // the n-th GET, from 0
		text string
		most int // the maximum number of GETs
	}{
		{"the rest comes", func(p *peer, _ int) behaviour { return events("id: e2\ndata: " + reply(p) + "\n\n") }, "ok", 1},
		{"it is replayed from its beginning", func(p *peer, _ int) behaviour {
			return events(primed + "id: e2\ndata: {\"jsonrpc\":\"2.0\",\"method\":\"notifications/progress\"}\n\nid: e3\ndata: " + reply(p) + "\n\n")
		}, "ok", 1},
		{"it breaks off twice", func(p *peer, n int) behaviour {
			if n == 0 {
				return events("id: e2\ndata\n\n")
			}
			return events("data: " + reply(p) + "\n\n")
		}, "ok", 2},
		{"503 once", func(p *peer, n int) behaviour {
			if n == 0 {
				return raw(503, "-", "")
			}
			return events("data: " + reply(p) + "\n\n")
		}, "ok", 2},
		{"a reset once", func(p *peer, n int) behaviour {
			if n == 0 {
				return func(w http.ResponseWriter, _ *request) { writeAndReset(w, "") }
			}
			return events("data: " + reply(p) + "\n\n")
		}, "ok", 2},
		{"405", func(*peer, int) behaviour { return raw(405, "-", "") }, "", 1},
		{"404", func(*peer, int) behaviour { return raw(404, "-", "") }, "", 1},
		{"400", func(*peer, int) behaviour { return raw(400, "-", "") }, "", 1},
		{"a page", func(*peer, int) behaviour { return raw(200, "text/html", "<html>") }, "", 1},
		{"never a new event", func(*peer, int) behaviour { return events(primed) }, "", 7},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			nettest.Virtual(t, func(t testing.TB) {
				p := newPeer(t, legacy)
				p.handle("broken", events(primed))
				p.handle(http.MethodGet, func(w http.ResponseWriter, r *request) {
					c.gets(p, len(p.seen(http.MethodGet))-1)(w, r)
				})
				s := connect(t, p)
				finish := startOtherCalls(t, p, s)
				started := time.Now()
				text, err := call(t.Context(), s, "broken")
				checkOutcome(t, fault{text: c.text, kind: map[bool]failure.Kind{true: failure.KindMcpServerUnreachable}[c.text == ""], ran: true}, text, err)
				if waited := time.Since(started); waited < 30*time.Millisecond {
					t.Errorf("waited %s, less than the server's retry value", waited)
				}
				gets := p.seen(http.MethodGet)
				if len(gets) == 0 || len(gets) > c.most {
					t.Fatalf("resumed %d times", len(gets))
				}
				if got := gets[0].Header.Get("Last-Event-ID"); got != "e1" {
					t.Errorf("resumed after %q", got)
				}
				if gets[0].Header.Get("Mcp-Session-Id") != "s1" {
					t.Error("resumed outside its session")
				}
				finish()
				if len(p.seen("broken")) != 1 || len(p.seen("initialize")) != 1 {
					t.Error("the call was repeated, or the session replaced")
				}
			})
		})
	}
}

// Revision 2026-07-28 has no resumption, so the outcome is unknown immediately.
func TestResumption_NotUsedInModernRevision(t *testing.T) {
	p := newPeer(t, modern)
	p.handle("broken", events(primed))
	s := connect(t, p)
	if _, err := call(t.Context(), s, "broken"); failure.KindOf(err) != failure.KindMcpServerUnreachable || !maybeRan(err) {
		t.Error(err)
	}
	if len(p.seen(http.MethodGet)) != 0 || len(p.seen("broken")) != 1 {
		t.Error("the call was resumed or repeated")
	}
}

// A tool may be silent for a long time after its stream opens. Only the caller's deadline applies.
func TestCallTool_NoIdleTimeoutWithDeadline(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		for _, version := range []string{modern, legacy} {
			p := newPeer(t, version)
			p.handle("long", func(w http.ResponseWriter, r *request) {
				events(": begun\n\n")(w, r)
				time.Sleep(200 * time.Millisecond)
				_, _ = io.WriteString(w, `data: {"jsonrpc":"2.0","id":`+id(r)+`,"result":`+okResult+"}\n\n")
			})
			s := connect(t, p, func(o *mcpwire.Options) { o.IdleTimeout = 20 * time.Millisecond })
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			if text, err := call(ctx, s, "long"); err != nil || text != "ok" {
				t.Errorf("%s: %q, %v", version, text, err)
			}
			cancel()
		}
	})
}

func TestCallTool_AcceptsAWholeReplyWhoseResponseStaysOpen(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		for _, version := range []string{modern, legacy} {
			p := newPeer(t, version)
			for tool, body := range map[string]string{"whole": "$REPLY\n", "part": `{"jsonrpc":"2.0","id":$ID,"result":{}`} {
				p.handle(tool, func(w http.ResponseWriter, r *request) {
					raw(http.StatusOK, "application/json", body)(w, r)
					hangs(w, r)
				})
			}
			s := connect(t, p, func(o *mcpwire.Options) { o.IdleTimeout = 10 * time.Second })
			start := time.Now()
			if text, err := call(t.Context(), s, "whole"); err != nil || text != "ok" || time.Since(start) > time.Second {
				t.Errorf("%s: after %s, got %q, %v", version, time.Since(start), text, err)
			}
			if _, err := call(t.Context(), s, "part"); err == nil || time.Since(start) < 10*time.Second {
				t.Errorf("%s: after %s, a part of a reply gave %v", version, time.Since(start), err)
			}
		}
	})
}

func TestCallTool_WaitsForAReplyThatFollowsANotificationInOneBody(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		p := newPeer(t, modern)
		p.handle("slow", func(w http.ResponseWriter, r *request) {
			raw(http.StatusOK, "application/json", `{"jsonrpc":"2.0","method":"notifications/message","params":{"data":"working"}}`+"\n")(w, r)
			time.Sleep(5 * time.Second)
			fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, id(r), okResult)
		})
		s := connect(t, p, func(o *mcpwire.Options) { o.IdleTimeout = 10 * time.Second })
		if text, err := call(t.Context(), s, "slow"); err != nil || text != "ok" {
			t.Errorf("got %q, %v", text, err)
		}
	})
}
