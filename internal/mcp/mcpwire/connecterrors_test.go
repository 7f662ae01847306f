package mcpwire_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestConnect_Errors(t *testing.T) {
	both := func(b behaviour) func(*testing.T) string {
		return func(t *testing.T) string {
			p := newPeer(t, legacy)
			p.handle("server/discover", b)
			p.handle("initialize", b)
			return p.URL
		}
	}
	cases := []struct {
		name  string
		url   func(t *testing.T) string
		kind  failure.Kind
		words string
	}{
		{"connection refused", func(t *testing.T) string { return "http://" + testenv.LoopbackAddress(t) }, failure.KindMcpServerUnreachable, "the connection was refused"},
		{"no such host", func(*testing.T) string { return "http://nowhere.invalid/mcp?key=hush" }, failure.KindMcpServerUnreachable, "its host name"},
		{"wants a token", both(challenge), failure.KindMcpServerUnreachable, "requires a token, but neither a credential nor OAuth is configured"},
		{"not found", both(raw(404, "text/html", "<html>")), failure.KindMcpServerUnreachable, "404 Not Found"},
		{"down", both(raw(503, "text/html", "<html>")), failure.KindMcpServerUnreachable, "503 Service Unavailable"},
		{"a page", both(raw(200, "text/html", "<html>")), failure.KindMcpProtocolError, "text/html"},
		{"a future revision", both(raw(200, "application/json", `{"jsonrpc":"2.0","id":$ID,"result":{"protocolVersion":"2031-01-01","capabilities":{}}}`)), failure.KindMcpUnsupportedProtocolVersion, "2031-01-01"},
		{"only future revisions", both(raw(400, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32022,"message":"x","data":{"supported":["2031-01-01"]}}}`)), failure.KindMcpUnsupportedProtocolVersion, "2031-01-01"},
		{"a capability is missing", both(raw(400, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32021,"message":"x","data":{"requiredCapabilities":{"roots":{}}}}}`)), failure.KindMcpMissingClientCapabilityError, "roots"},
		{"too large", both(func(w http.ResponseWriter, r *request) {
			w.Header().Set("Content-Type", "application/json")
			endless(w, r)
		}), failure.KindMcpResponseTooLarge, "bytes allowed"},
		{"a redirect elsewhere", both(func(w http.ResponseWriter, _ *request) {
			w.Header().Set("Location", "https://elsewhere.invalid/")
			w.WriteHeader(http.StatusPermanentRedirect)
		}), failure.KindMcpProtocolError, "same-origin"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			o := options(t, c.url(t))
			o.ConnectTimeout = testenv.HangTimeout
			o.MaxResponseBytes = func() int64 { return sizeLimit }
			_, err := mcpwire.Connect(t.Context(), o, "")
			if failure.KindOf(err) != c.kind || !strings.Contains(err.Error(), c.words) {
				t.Fatalf("%s: %v", failure.KindOf(err), err)
			}
			if strings.Contains(err.Error(), "hush") {
				t.Error("the error contains the URL's query")
			}
			checkErrorText(t, err)
		})
	}
}

func TestConnect_TimesOut(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		p := newPeer(t, legacy)
		p.handle("server/discover", hangs)
		p.handle("initialize", hangs)
		o := options(t, p.URL)
		o.ConnectTimeout = 400 * time.Millisecond
		start := time.Now()
		_, err := mcpwire.Connect(t.Context(), o, "")
		if failure.KindOf(err) != failure.KindMcpServerUnreachable || !strings.Contains(err.Error(), "the connection timed out") {
			t.Fatalf("%s: %v", failure.KindOf(err), err)
		}
		checkErrorText(t, err)
		if took := time.Since(start); took != o.ConnectTimeout {
			t.Errorf("Connect returned after %s", took)
		}
	})
}

func TestConnect_HonorsDeadline(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		p := newPeer(t, legacy)
		p.handle("server/discover", hangs)
		p.handle("initialize", hangs)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := mcpwire.Connect(ctx, options(t, p.URL), "")
		if _, ok := errors.AsType[*failure.McpServerUnreachable](err); !ok || !strings.Contains(err.Error(), "the connection timed out") {
			t.Fatal(err)
		}
		if len(p.seen("initialize")) != 1 {
			t.Error("the probe left no time for initialize")
		}
	})
}
