package mcpwire_test

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

const initialized = "notifications/initialized"

// The peer lists its tools with or without the notification.
func TestListTools_SendsInitializedUntilItIsAccepted(t *testing.T) {
	for failures, want := range map[int]int{0: 1, 1: 2, 2: 3, 100: 5} {
		p := newPeer(t, legacy)
		p.handle(initialized, func(w http.ResponseWriter, r *request) {
			if len(p.seen(initialized)) <= failures {
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			p.standard(w, r)
		})
		s := connect(t, p)
		for range 4 {
			if _, err := s.ListTools(t.Context(), "", ""); err != nil {
				t.Fatal(err)
			}
			if _, err := call(t.Context(), s, "echo"); err != nil {
				t.Fatal(err)
			}
		}
		if got := len(p.seen(initialized)); got != want {
			t.Errorf("with %d failures, the notification was sent %d times, want %d", failures, got, want)
		}
	}
}

func TestListTools_CompletesHandshakeOfReplacedSession(t *testing.T) {
	p := newPeer(t, legacy)
	s := connect(t, p)
	p.mu.Lock()
	p.sessions++ // the session is lost
	p.mu.Unlock()
	p.handle(initialized, raw(http.StatusServiceUnavailable, "-", ""))
	if _, err := call(t.Context(), s, "echo"); err != nil {
		t.Fatal(err)
	}
	p.handle(initialized, nil)
	if _, err := s.ListTools(t.Context(), "", ""); err != nil || len(p.seen(initialized)) != 3 {
		t.Errorf("the notification was sent %d times: %v", len(p.seen(initialized)), err)
	}
}

func TestKnownVersion_IsEmptyIfAnOutageExplainsTheProbe(t *testing.T) {
	for name, c := range map[string]struct {
		probe behaviour
		want  string
	}{
		"400":               {raw(400, "text/plain", "no session"), legacy},
		"no such method":    {raw(200, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32601,"message":"x"}}`), legacy},
		"silence":           {hangs, legacy},
		"503":               {raw(503, "-", ""), ""},
		"404":               {raw(404, "-", ""), ""},
		"a page":            {raw(200, "text/html", "<html>"), ""},
		"a gateway's error": {raw(502, "application/json", `{"jsonrpc":"2.0","id":null,"error":{"code":-32603,"message":"x"}}`), ""},
	} {
		nettest.Virtual(t, func(t testing.TB) {
			p := newPeer(t, legacy)
			p.handle("server/discover", c.probe)
			s := connect(t, p, func(o *mcpwire.Options) { o.ProbeTimeout = time.Second })
			if got := s.KnownVersion(); got != c.want || s.ProtocolVersion() != legacy {
				t.Errorf("%s: got %q, want %q", name, got, c.want)
			}
		})
	}
}

// The second listing starts while the first is sending the notification.
func TestListTools_ConcurrentListingsBothReportFailedNotification(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		p := newPeer(t, legacy)
		p.handle(initialized, func(w http.ResponseWriter, _ *request) {
			time.Sleep(100 * time.Millisecond)
			w.WriteHeader(http.StatusServiceUnavailable)
		})
		p.handle("tools/list", rpcErrorWith(200, -32602))
		s := connect(t, p)
		var listings sync.WaitGroup
		for range 2 {
			listings.Go(func() {
				if _, err := s.ListTools(t.Context(), "", ""); failure.KindOf(err) != failure.KindMcpServerUnreachable {
					t.Errorf("got %v, want the notification's temporary error", err)
				}
			})
		}
		listings.Wait()
	})
}
