package mcpwire_test

import (
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/messages"
)

const (
	acknowledged = `data: {"jsonrpc":"2.0","method":"notifications/subscriptions/acknowledged","params":{"_meta":{"io.modelcontextprotocol/subscriptionId":$ID},"notifications":{"toolsListChanged":true}}}` + "\n\n"
	grantNothing = `data: {"jsonrpc":"2.0","method":"notifications/subscriptions/acknowledged","params":{"notifications":{}}}` + "\n\n"
	changedOnce  = `data: {"jsonrpc":"2.0","method":"notifications/tools/list_changed"}` + "\n\n"
	ended        = `data: {"jsonrpc":"2.0","id":$ID,"result":{"resultType":"complete"}}` + "\n\n"
)

// stream returns the key of the request that opens a revision's notification stream.
func stream(version string) string {
	if version == modern {
		return "subscriptions/listen"
	}
	return http.MethodGet
}

func TestWatch_ReportsChangesAndWhetherToRetry(t *testing.T) {
	cases := []struct {
		name            string
		version         string
		peer            behaviour
		opened, changed int32
		again, failed   bool
	}{
		{"a change and a final result", modern, events(acknowledged + changedOnce + ended), 1, 1, true, false},
		{"a change and an end", modern, events(acknowledged + changedOnce + changedOnce), 1, 2, true, false},
		{"an end that is announced", modern, func(w http.ResponseWriter, r *request) {
			events(acknowledged+`data: {"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":$ID}}`+"\n\n")(w, r)
			hangs(w, r)
		}, 1, 0, true, false},
		{"comments and odd events", modern, events(": hi\n\ndata: ping\n\n" + acknowledged + "data: {}\n\n" + changedOnce), 1, 1, true, false},
		{"no acknowledgement", modern, events(""), 0, 0, true, false},
		{"an acknowledgement of nothing", modern, events(grantNothing), 0, 0, false, false},
		{"202", modern, raw(202, "-", ""), 0, 0, false, true},
		{"a page", modern, raw(200, "text/html", "<html>"), 0, 0, false, true},
		{"an ordinary result", modern, raw(200, "application/json", `{"jsonrpc":"2.0","id":$ID,"result":{}}`), 0, 0, false, true},
		{"no such method", modern, raw(404, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32601,"message":"x"}}`), 0, 0, false, true},
		{"no such method, in a stream", modern, events(`data: {"jsonrpc":"2.0","id":$ID,"error":{"code":-32601,"message":"x"}}` + "\n\n"), 0, 0, false, true},
		{"400", modern, raw(400, "-", ""), 0, 0, false, true},
		{"a proxy's 404", modern, raw(404, "text/html", "<html>"), 0, 0, true, true},
		{"405", modern, raw(405, "-", ""), 0, 0, false, true},
		{"500", modern, raw(500, "-", ""), 0, 0, true, true},
		{"502 of the type of a stream", modern, raw(502, "text/event-stream", changedOnce), 0, 0, true, true},
		{"too large an event", modern, func(w http.ResponseWriter, r *request) {
			events(acknowledged+"data: ")(w, r)
			endless(w, r)
		}, 1, 0, true, true},
		{"a header that never comes", modern, hangs, 0, 0, true, true},

		{"a change", legacy, events(changedOnce), 1, 1, true, false},
		{"a ping event without id", legacy, events("event: ping\ndata\n\n"), 1, 0, true, false},
		{"an array", legacy, events(`data: [{"jsonrpc":"2.0","method":"notifications/tools/list_changed"}]` + "\n\n"), 1, 1, true, false},
		{"405", legacy, raw(405, "-", ""), 0, 0, false, true},
		{"405 with an error", legacy, raw(405, "application/json", `{"jsonrpc":"2.0","id":null,"error":{"code":-32000,"message":"Method not allowed."}}`), 0, 0, false, true},
		{"404", legacy, raw(404, "-", ""), 0, 0, false, true},
		{"429", legacy, raw(429, "-", ""), 0, 0, true, true},
		{"401", legacy, challenge, 0, 0, true, true},
		{"a page", legacy, raw(200, "text/html", "<html>"), 0, 0, false, true},
		{"a reset", legacy, func(w http.ResponseWriter, _ *request) { writeAndReset(w, "") }, 0, 0, true, true},
		{"a header that never comes", legacy, hangs, 0, 0, true, true},
	}
	for _, c := range cases {
		t.Run(c.version+" "+c.name, func(t *testing.T) {
			t.Parallel()
			nettest.Virtual(t, func(t testing.TB) {
				p := newPeer(t, c.version)
				p.handle(stream(c.version), c.peer)
				s := connect(t, p, func(o *mcpwire.Options) {
					o.WatchHeaderTimeout = 2 * time.Second
					o.Calls = nil // net/http would retry the request if it broke on a reused connection
					o.MaxResponseBytes = func() int64 { return sizeLimit }
				})
				finish := startOtherCalls(t, p, s)
				var opened, changed atomic.Int32
				again, err := s.Watch(t.Context(), "", func() { opened.Add(1) }, func() { changed.Add(1) })
				if again != c.again || (err != nil) != c.failed {
					t.Errorf("again %v, %v", again, err)
				}
				if opened.Load() != c.opened || changed.Load() != c.changed {
					t.Errorf("opened %d times, changed %d times", opened.Load(), changed.Load())
				}
				if n := len(p.seen(stream(c.version))); n != 1 {
					t.Errorf("the stream was requested %d times", n)
				}
				finish()
			})
		})
	}
}

func TestWatch_NonStreamResponseTimesOut(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		p := newPeer(t, modern)
		p.handle("subscriptions/listen", func(w http.ResponseWriter, r *request) {
			w.Header().Set("Content-Type", "application/json")
			for r.Context().Err() == nil {
				_, _ = io.WriteString(w, " ")
				_ = http.NewResponseController(w).Flush()
				time.Sleep(20 * time.Millisecond)
			}
		})
		s := connect(t, p, func(o *mcpwire.Options) { o.RequestTimeout = 300 * time.Millisecond })
		if again, err := s.Watch(t.Context(), "", func() {}, func() {}); !again || err == nil {
			t.Errorf("again %v, %v", again, err)
		}
	})
}

// A stream that has opened before is retried after almost any error, and a lost session is reopened.
func TestWatch_RetriesPreviouslyOpenedStream(t *testing.T) {
	for name, c := range map[string]struct {
		next     behaviour
		again    bool
		sessions int
	}{
		"400":    {raw(400, "text/plain", "session already exists"), true, 1},
		"404":    {raw(404, "-", ""), true, 2},
		"405":    {raw(405, "-", ""), false, 1},
		"502":    {raw(502, "text/event-stream", ""), true, 1},
		"a page": {raw(200, "text/html", "<html>"), true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPeer(t, legacy)
			p.handle(http.MethodGet, events(""))
			s := connect(t, p)
			if again, err := s.Watch(t.Context(), "", func() {}, func() {}); !again || err != nil {
				t.Fatal(again, err)
			}
			p.handle(http.MethodGet, c.next)
			if again, err := s.Watch(t.Context(), "", func() {}, func() {}); again != c.again || err == nil {
				t.Error(again, err)
			}
			if n := len(p.seen("initialize")); n != c.sessions {
				t.Errorf("%d sessions were opened", n)
			}
		})
	}
}

// A web server that serves a static maintenance page rejects a POST with 405.
func TestWatch_RetriesPreviouslyOpenedSubscriptionAfter405(t *testing.T) {
	p := newPeer(t, modern)
	s := connect(t, p)
	for _, response := range []behaviour{events(acknowledged), raw(405, "text/html", "<html>")} {
		p.handle("subscriptions/listen", response)
		if again, err := s.Watch(t.Context(), "", func() {}, func() {}); !again {
			t.Error(again, err)
		}
	}
}

func TestWatch_SkipsServerWithoutListChanged(t *testing.T) {
	p := newPeer(t, modern)
	p.handle("server/discover", func(w http.ResponseWriter, r *request) {
		respond(w, r, `{"supportedVersions":["2026-07-28"],"capabilities":{"tools":{}}}`)
	})
	if again, err := connect(t, p).Watch(t.Context(), "", func() {}, func() {}); again || err != nil {
		t.Error(again, err)
	}
	if len(p.seen("subscriptions/listen")) != 0 {
		t.Error("subscriptions/listen was sent")
	}
}

// The idle and request timeouts do not apply to the notification stream.
func TestWatch_IdleStreamStaysOpen(t *testing.T) {
	for _, version := range []string{modern, legacy} {
		t.Run(version, func(t *testing.T) {
			nettest.Virtual(t, func(t testing.TB) {
				p := newPeer(t, version)
				more := make(chan struct{})
				p.handle(stream(version), func(w http.ResponseWriter, r *request) {
					events(acknowledged)(w, r)
					<-more
					_, _ = io.WriteString(w, changedOnce)
					_ = http.NewResponseController(w).Flush()
					hangs(w, r)
				})
				s := connect(t, p, func(o *mcpwire.Options) {
					o.IdleTimeout, o.WatchHeaderTimeout, o.RequestTimeout = 20*time.Millisecond, time.Minute, 30*time.Millisecond
				})
				ctx, cancel := context.WithCancel(t.Context())
				opened, changed, done := make(chan struct{}), make(chan struct{}, 1), make(chan bool)
				go func() {
					again, _ := s.Watch(ctx, "", func() { close(opened) }, func() { changed <- struct{}{} })
					done <- again
				}()
				<-opened
				time.Sleep(60 * time.Millisecond)
				close(more)
				<-changed
				cancel()
				if again := <-done; !again {
					t.Error("again = false after cancellation")
				}
			})
		})
	}
}

// Older servers may report a change on a call's response stream.
func TestWatch_ReportsChangeSentOnResponseStream(t *testing.T) {
	p := newPeer(t, legacy)
	p.handle("bootstrap", events(changedOnce+"data: $REPLY\n\n"))
	s := connect(t, p)
	var changed atomic.Int32
	if again, _ := s.Watch(t.Context(), "", func() {}, func() { changed.Add(1) }); again {
		t.Fatal("this peer has no stream")
	}
	if _, err := call(t.Context(), s, "bootstrap"); err != nil || changed.Load() != 1 {
		t.Errorf("%v, notified %d times", err, changed.Load())
	}
}

// watchCancelled acts as the watcher of a previous session whose goroutine starts late.
func watchCancelled(t testing.TB, s *mcpwire.Session, changed func()) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, _ = s.Watch(ctx, "", func() {}, changed)
}

func TestWatch_CancelledWatchKeepsListener(t *testing.T) {
	t.Run("response stream", func(t *testing.T) {
		p := newPeer(t, legacy)
		p.handle("bootstrap", events(changedOnce+"data: $REPLY\n\n"))
		s := connect(t, p)
		notified := make(chan string, 1)
		_, _ = s.Watch(t.Context(), "", func() {}, func() { notified <- "live" })
		watchCancelled(t, s, func() { notified <- "cancelled" })
		if _, err := call(t.Context(), s, "bootstrap"); err != nil {
			t.Fatal(err)
		}
		if got := <-notified; got != "live" {
			t.Errorf("the %s listener was notified", got)
		}
	})
	t.Run("SSE", func(t *testing.T) {
		p := newSSEPeer(t)
		s := connectSSE(t, p)
		notified := make(chan string, 1)
		opened := make(chan struct{})
		var watching sync.WaitGroup
		t.Cleanup(watching.Wait)
		watching.Go(func() { _, _ = s.Watch(t.Context(), "", func() { close(opened) }, func() { notified <- "live" }) })
		<-opened
		watchCancelled(t, s, func() { notified <- "cancelled" })
		p.send(changedOnce)
		if got := <-notified; got != "live" {
			t.Errorf("the %s listener was notified", got)
		}
	})
}

// A server may drop an elicitation request if its stream is not open yet, so the first call waits for a real attempt.
func TestWatch_CancelledWatchDoesNotReleaseFirstCall(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := connect(t, newPeer(t, legacy), elicits)
		watchCancelled(t, s, func() {})
		time.AfterFunc(time.Second, func() { _, _ = s.Watch(t.Context(), "", func() {}, func() {}) })
		began := time.Now()
		_, err := s.CallTool(t.Context(), &messages.CallTool{RunId: "run", Tool: "echo"})
		if waited := time.Since(began); err != nil || waited != time.Second {
			t.Errorf("the call waited %v: %v", waited, err)
		}
	})
}
