// Package nettest provides an in-memory network, a forward proxy, a delaying relay and
// client certificates for tests.
package nettest

import (
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Proxy is a CONNECT proxy that requires a password. It treats every host as 127.0.0.1.
type Proxy struct {
	// URL includes the user name and password.
	URL string

	mu           sync.Mutex
	destinations []string
}

// NewProxy starts a proxy that stops with the test.
func NewProxy(t testing.TB) *Proxy { return startProxy(t, httptest.NewServer) }

// NewTLSProxy is like NewProxy, but serves TLS with the certificate of package httptest.
func NewTLSProxy(t testing.TB) *Proxy { return startProxy(t, httptest.NewTLSServer) }

func startProxy(t testing.TB, start func(http.Handler) *httptest.Server) *Proxy {
	p := new(Proxy)
	server := start(http.HandlerFunc(p.serve))
	t.Cleanup(server.Close)
	p.URL = strings.Replace(server.URL, "://", "://user:p%40ss@", 1)
	return p
}

// Destinations returns the target of each authenticated CONNECT request.
func (p *Proxy) Destinations() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.destinations)
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodConnect || r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte("user:p@ss")) {
		w.WriteHeader(http.StatusProxyAuthRequired)
		return
	}
	p.mu.Lock()
	p.destinations = append(p.destinations, r.Host)
	p.mu.Unlock()
	upstream, err := new(net.Dialer).DialContext(r.Context(), "tcp", "127.0.0.1:"+r.URL.Port())
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	client, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		_ = upstream.Close()
		return
	}
	_, _ = io.WriteString(client, "HTTP/1.1 200 Connection established\r\n\r\n")
	go relay(upstream, client)
	relay(client, upstream)
}

func relay(to, from net.Conn) {
	_, _ = io.Copy(to, from)
	_ = to.Close()
}
