package mcptest

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/http2"

	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

// Server is an MCP tool server on a loopback socket. Its methods are safe for
// concurrent use.
type Server struct {
	settings
	scripted
	address string
	// running is nil while the server is stopped. Only the test's goroutine uses it.
	running *process

	// mu guards the following fields.
	streams  []*stream         // open for notifications, oldest first
	sessions map[string]bool   // the valid session IDs
	kept     map[string]string // event id -> the message that follows it, for Resume
	serial   int               // numbers sessions and events
}

// process is a server between a start and a stop.
type process struct {
	http   *http.Server
	cancel context.CancelFunc
	work   sync.WaitGroup // the accept loop, connections and background work
}

// NewServer starts a server and stops it at the end of the test.
func NewServer(tb testing.TB, options ...Option) *Server {
	tb.Helper()
	settings := newSettings(options)
	listener := listenAt(tb, "server", settings.host)
	s := &Server{
		settings: settings,
		address:  listener.Addr().String(),
		sessions: make(map[string]bool),
		kept:     make(map[string]string),
	}
	s.prepare(tb)
	if s.protection != nil && s.protection.Within {
		s.protection.authorization.adopt(s.Origin())
	}
	s.running = serve(listener, s, s.tls)
	tb.Cleanup(s.Stop)
	return s
}

// URL returns the MCP endpoint, or the stream URL of an [HTTPSSE] server.
func (s *Server) URL() string {
	if s.sse {
		return s.Origin() + "/sse"
	}
	return s.Origin() + "/mcp"
}

// Origin returns the server's scheme, host and port.
func (s *Server) Origin() string {
	if s.tls {
		return "https://" + s.address
	}
	return "http://" + s.address
}

// Start restarts a stopped server at the same address, without its sessions.
func (s *Server) Start() {
	s.tb.Helper()
	if s.running != nil {
		return
	}
	s.running = serve(listen(s.tb, "server", s.address), s, s.tls)
}

// Stop closes the listener and all connections, and waits for all handlers to return. Connections
// are refused until [Server.Start].
func (s *Server) Stop() {
	if s.running == nil {
		return
	}
	s.running.stop()
	s.running = nil
	s.DropSessions()
}

// CloseIdle closes idle keep-alive connections.
func (s *Server) CloseIdle() {
	if s.running != nil {
		s.running.http.SetKeepAlivesEnabled(false)
		s.running.http.SetKeepAlivesEnabled(true)
	}
}

// Restart stops the server and starts it at the same address, dropping all connections and
// sessions.
func (s *Server) Restart() {
	s.tb.Helper()
	s.Stop()
	s.Start()
}

// DropSessions expires all sessions. Their later requests match [LostSession]. Open streams
// stay open.
func (s *Server) DropSessions() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.sessions)
}

// SetTools replaces the server's tools without sending a notification.
func (s *Server) SetTools(tools ...Tool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tools = slices.Clone(tools)
}

func (s *Server) currentTools() []Tool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tools
}

// serve serves handler on listener, with TLS if useTLS is set.
func serve(listener net.Listener, handler http.Handler, useTLS bool) *process {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{cancel: cancel}
	p.http = &http.Server{
		Handler:     handler,
		BaseContext: func(net.Listener) context.Context { return context.WithValue(ctx, processKey{}, p) },
		ErrorLog:    log.New(io.Discard, "", 0),
		ConnState: func(conn net.Conn, state http.ConnState) {
			if inMemory, ok := conn.(*nettest.Conn); ok && state == http.StateHijacked {
				inMemory.ResetOnClose() // only [Reset] hijacks a connection
			}
			switch state {
			case http.StateNew:
				p.work.Add(1)
			case http.StateClosed, http.StateHijacked:
				p.work.Done()
			}
		},
	}
	if !useTLS {
		p.work.Go(func() { _ = p.http.Serve(listener) })
		return p
	}
	p.http.TLSConfig = secure()
	p.http.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){http2.NextProtoTLS: serveHTTP2}
	p.work.Go(func() { _ = p.http.ServeTLS(listener, "", "") })
	return p
}

// stop cancels all requests, so that blocked handlers return, and then closes all connections.
func (p *process) stop() {
	p.cancel()
	_ = p.http.Close()
	p.work.Wait()
}

type processKey struct{}

// background runs work that outlives its request. Stopping the server waits for it.
func background(ctx context.Context, work func()) {
	ctx.Value(processKey{}).(*process).work.Go(work)
}

// ServeHTTP implements [http.Handler].
func (s *Server) ServeHTTP(w http.ResponseWriter, hr *http.Request) {
	body, err := io.ReadAll(hr.Body)
	if err != nil {
		return // the client disconnected
	}
	x := &Exchange{Request: NewRequest(hr, body), http: hr, writer: w, server: s, ordinary: s.answer}
	x.Request.lost = s.isLost(x.Request)
	s.play(x)
}

// isLost reports whether a request names a session that the server does not know.
func (s *Server) isLost(r Request) bool {
	id := r.Session()
	if s.sse {
		_, id, _ = strings.Cut(r.Path, "session=")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return id != "" && !s.sessions[id]
}
