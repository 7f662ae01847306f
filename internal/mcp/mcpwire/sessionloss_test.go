package mcpwire_test

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/secret"
)

// Errors that only resemble a lost session do not replace it.
func TestRenewal_KeepsSessionDuringOutage(t *testing.T) {
	for name, c := range map[string]struct {
		refuses behaviour
		answers int // how many requests are rejected
		opens   behaviour
	}{
		"a rate limit": {raw(429, "application/json", `{"jsonrpc":"2.0","id":null,"error":{"code":-32000,"message":"Too many requests"}}`), 100, nil},
		"overload":     {raw(503, "text/plain", "overloaded"), 3, nil},
		"an ingress without its server": {
			raw(404, "text/plain", "default backend - 404"), 100, raw(404, "text/plain", "default backend - 404"),
		},
		"too many sessions": {
			raw(404, "-", ""), 100, raw(200, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32000,"message":"Too many sessions"}}`),
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nettest.Virtual(t, func(t testing.TB) {
				p := newPeer(t, legacy)
				s := connect(t, p)
				neighbour := make(chan error, 1)
				go func() { _, err := call(t.Context(), s, "slow"); neighbour <- err }()
				eventually(t, "another call runs", func() bool { return len(p.seen("slow")) == 1 })
				var asked atomic.Int32
				refuses := func(w http.ResponseWriter, r *request) {
					if int(asked.Add(1)) > c.answers {
						respond(w, r, okResult)
						return
					}
					c.refuses(w, r)
				}
				p.handle("echo", refuses)
				p.handle("tools/list", refuses)
				p.handle("initialize", c.opens)
				for range 3 {
					_, _ = call(t.Context(), s, "echo")
				}
				select {
				case <-s.Lost().Done():
					t.Error("the session is marked as lost")
				case <-time.After(20 * time.Millisecond):
				}
				close(p.release)
				if err := <-neighbour; err != nil {
					t.Errorf("the other call: %v", err)
				}
				p.handle("echo", nil)
				_, _ = call(t.Context(), s, "echo")
				if calls := p.seen("echo"); calls[len(calls)-1].Header.Get("Mcp-Session-Id") != "s1" {
					t.Error("the session was replaced")
				}
			})
		})
	}
}

// A gateway whose backend died returns the same error for the calls in flight as for the probe. Those calls
// may have run, so they are not repeated.
func TestRenewal_DoesNotRepeatCallsAfterBackendCrash(t *testing.T) {
	p := newPeer(t, legacy)
	s := connect(t, p)
	dead := raw(200, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32000,"message":"Connection closed"}}`)
	died := make(chan struct{})
	p.handle("pay", func(w http.ResponseWriter, r *request) {
		<-died
		lostSession(dead)(p)(w, r)
	})
	p.handle("tools/list", lostSession(dead)(p))
	var calls sync.WaitGroup
	for range 2 {
		calls.Go(func() { _, _ = call(t.Context(), s, "pay") })
	}
	eventually(t, "both run", func() bool { return len(p.seen("pay")) == 2 })
	close(died)
	calls.Wait()
	if n := len(p.seen("pay")); n != 2 {
		t.Errorf("two calls ran %d times", n)
	}
}

// The body of a 404 may differ each time, for example by a timestamp.
func TestRenewal_Handles404WithVaryingBody(t *testing.T) {
	p := newPeer(t, legacy)
	s := connect(t, p)
	var pages atomic.Int32
	p.loseSession(func(w http.ResponseWriter, r *request) {
		raw(404, "application/json", fmt.Sprintf(`{"timestamp":%d,"status":404,"error":"Not Found"}`, pages.Add(1)))(w, r)
	})
	var calls sync.WaitGroup
	for range 8 {
		calls.Go(func() {
			if _, err := call(t.Context(), s, "echo"); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
}

// One 401 suggests an expired token. A 401 for the next token too suggests a lost session.
func TestRenewal_AfterTwoRejectedTokens(t *testing.T) {
	p := newPeer(t, legacy)
	var version atomic.Uint64
	s := connect(t, p, func(o *mcpwire.Options) {
		o.Granted = true
		o.Authorize = func(context.Context, string) (mcpwire.Token, error) {
			return mcpwire.Token{Value: secret.NewText("token"), Version: version.Add(1)}, nil
		}
	})
	p.loseSession(challenge)
	if _, err := call(t.Context(), s, "echo"); err == nil || len(p.seen("initialize")) != 1 {
		t.Errorf("the first refusal: %v, %d sessions", err, len(p.seen("initialize")))
	}
	if text, err := call(t.Context(), s, "echo"); err != nil || text != "ok" {
		t.Errorf("the second refusal: %q, %v", text, err)
	}
}

// A stateless server may start to require sessions after an upgrade.
func TestRenewal_ServerStartsRequiringSessions(t *testing.T) {
	p := newPeer(t, legacy)
	p.handle("initialize", func(w http.ResponseWriter, r *request) {
		respond(w, r, `{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"peer","version":"1"}}`)
	})
	s := connect(t, p)
	wants := func(w http.ResponseWriter, r *request) {
		if r.Header.Get("Mcp-Session-Id") == "" {
			raw(400, "application/json", `{"jsonrpc":"2.0","id":"server-error","error":{"code":-32600,"message":"Bad Request: Missing session ID"}}`)(w, r)
			return
		}
		p.standard(w, r)
	}
	p.handle("echo", wants)
	p.handle("tools/list", wants)
	p.handle("initialize", nil)
	if text, err := call(t.Context(), s, "echo"); err != nil || text != "ok" {
		t.Errorf("%q, %v", text, err)
	}
}
