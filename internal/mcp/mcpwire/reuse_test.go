package mcpwire_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

// connections counts the distinct client addresses.
func (p *peer) connections() int {
	from := make(map[string]bool)
	for _, r := range p.seen("") {
		from[r.RemoteAddr] = true
	}
	return len(from)
}

func TestCallTool_ReusesConnection(t *testing.T) {
	for name, b := range map[string]behaviour{
		"JSON": raw(200, "application/json", "$REPLY"), "a stream": events("data: $REPLY\n\n"),
		"202": raw(202, "-", ""), "an error's body": raw(500, "text/plain", "oops"),
		"a stream that ends a little later": func(w http.ResponseWriter, r *request) {
			events("data: $REPLY\n\n")(w, r)
			time.Sleep(time.Millisecond)
		},
	} {
		t.Run(name, func(t *testing.T) {
			nettest.Virtual(t, func(t testing.TB) {
				p := newPeer(t, modern)
				p.handle("x", b)
				s := connect(t, p)
				for range 10 {
					ctx, cancel := context.WithCancel(t.Context())
					_, _ = call(ctx, s, "x")
					cancel()
					time.Sleep(5 * time.Millisecond) // the rest of a response is drained in the background
				}
				if n := p.connections(); n > 2 { // one for negotiation and one for calls
					t.Errorf("10 calls took %d connections", n)
				}
			})
		})
	}
}

// One HTTP/2 connection carries all calls and the notification stream, and survives their failures.
func TestSession_UsesOneHTTP2Connection(t *testing.T) {
	p := &peer{version: modern, release: make(chan struct{}), on: make(map[string]behaviour)}
	p.Server = httptest.NewUnstartedServer(p)
	p.Server.EnableHTTP2 = true
	p.Server.StartTLS()
	t.Cleanup(p.Server.Close)
	s := connect(t, p, func(o *mcpwire.Options) {
		o.Client = p.Server.Client()
		o.MaxResponseBytes = func() int64 { return sizeLimit }
	})
	p.handle("subscriptions/listen", func(w http.ResponseWriter, r *request) {
		events(acknowledged)(w, r)
		hangs(w, r)
	})
	p.handle("endless", func(w http.ResponseWriter, r *request) {
		w.Header().Set("Content-Type", "application/json")
		endless(w, r)
	})
	p.handle("aborted", func(w http.ResponseWriter, _ *request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, "{")
		panic(http.ErrAbortHandler)
	})
	expiring, expire := context.WithCancelCause(t.Context())
	defer expire(nil)
	p.handle("silent", func(w http.ResponseWriter, r *request) {
		expire(context.DeadlineExceeded) // a real deadline could pass before the call arrives
		hangs(w, r)
	})
	ctx, leave := context.WithCancel(t.Context())
	opened, left := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(left)
		_, _ = s.Watch(ctx, "", func() { close(opened) }, func() {})
	}()
	waitClosed(t, "the stream is opened", opened)
	finish := startOtherCalls(t, p, s)
	for tool, kind := range map[string]failure.Kind{
		"endless": failure.KindMcpResponseTooLarge, "aborted": failure.KindMcpServerUnreachable, "silent": failure.KindDeadlineExceeded,
	} {
		callCtx := t.Context()
		if tool == "silent" {
			callCtx = expiring
		}
		if _, err := call(callCtx, s, tool); failure.KindOf(err) != kind || !maybeRan(err) {
			t.Errorf("%s: %v", tool, err)
		}
	}
	finish()
	leave()
	waitClosed(t, "the watcher has left", left)
	for _, r := range p.seen("") {
		if r.ProtoMajor != 2 {
			t.Fatalf("%s came over %s", r.key(), r.Proto)
		}
	}
	if n := p.connections(); n != 1 {
		t.Errorf("%d connections", n)
	}
}
