package simulation

import (
	"fmt"
	"net/http"
	"time"
)

const (
	subscriptionAcknowledged = `{"jsonrpc":"2.0","method":"notifications/subscriptions/acknowledged","params":{"notifications":{"toolsListChanged":true}}}`
	listChanged              = `{"jsonrpc":"2.0","method":"notifications/tools/list_changed"}`
)

type session struct {
	owner *user
	// privateTo names the Run or conversation whose calls have used the session, or is "".
	privateTo string
	hadStream bool
	// stream carries the responses of an HTTP+SSE session.
	stream *stream
}

// listener identifies the connection at the other end of a stream. A new login or key gives a Scope a new connection, and
// its old one may still be open, so the Scope alone would not do.
type listener struct {
	process *process
	// credential names the key or the login from which the connection's tokens derive.
	credential string
}

func (x *exchange) listener() listener {
	switch {
	case x.key != nil:
		return listener{x.from, x.key.name}
	case x.token.grant.key != nil:
		return listener{x.from, x.token.grant.key.name}
	default:
		return listener{x.from, x.token.grant.name}
	}
}

type stream struct {
	listener
	sessionID string
	openedAt  time.Time
	events    chan event
	// cut is closed when the server ends the stream.
	cut chan struct{}
}

func newStream(x *exchange, sessionID string) *stream {
	const moreThanAnyCaseSends = 1000
	return &stream{
		listener:  x.listener(),
		sessionID: sessionID,
		openedAt:  time.Now(),
		events:    make(chan event, moreThanAnyCaseSends),
		cut:       make(chan struct{}),
	}
}

type event struct {
	data string
	// version is the version of the list that a list_changed notification announces, or 0 for another event.
	version int
}

type announcement struct {
	version int
	at      time.Time
}

// joinSession finds the session that a request names, and returns 404 if there is none. The caller holds the lock.
func (s *server) joinSession(x *exchange) int {
	if x.sessionID == "" {
		return http.StatusOK
	}
	x.session = s.sessions[x.sessionID]
	if x.session == nil {
		return http.StatusNotFound
	}
	s.checkSession(x)
	if x.request.Method == http.MethodGet && !x.session.hadStream {
		if s.sometimes(lostNewSessions, 2) {
			s.log("FAULT: %s", lostNewSessions)
			s.endSession(x.sessionID)
			return http.StatusNotFound
		}
		x.session.hadStream = true
	}
	return http.StatusOK
}

// serveSSESession serves a session of the HTTP+SSE transport, which lasts as long as its stream.
func (s *server) serveSSESession(x *exchange) {
	id := s.unique("session")
	opened := newStream(x, id)
	s.locked(func() { s.sessions[id] = &session{owner: x.owner, stream: opened} })
	s.serveStream(x, opened, "event: endpoint\ndata: /mcp?session="+id)
	s.locked(func() { delete(s.sessions, id) })
}

// serveStream sends the first event, and then those of the stream until either side closes it.
func (s *server) serveStream(x *exchange, opened *stream, first string) {
	var tokenExpired <-chan time.Time
	s.locked(func() {
		s.streams[opened] = true
		if opened.sessionID != "" && s.sessions[opened.sessionID] == nil { // the session has ended since the request was admitted
			s.cutStream(opened)
		}
		if s.endsStreams && x.token != nil {
			tokenExpired = time.After(time.Until(x.token.expiresAt))
		}
	})
	defer s.log("%s: the stream of %s ends", s, x)
	defer s.locked(func() { delete(s.streams, opened) })

	x.out.Header().Set("Content-Type", "text/event-stream")
	x.sendEvent(first)
	s.noteResponse(x)
	for {
		select {
		case next := <-opened.events:
			if x.sendEvent("event: message\ndata: "+next.data) && next.version != 0 {
				s.noteAnnouncement(opened.listener, next.version)
			}
		case <-tokenExpired:
			return
		case <-opened.cut:
			return
		case <-x.request.Context().Done():
			return
		}
	}
}

// sendEvent reports whether the client was still there.
func (x *exchange) sendEvent(text string) bool {
	fmt.Fprintf(x.out, "%s\n\n", text)
	err := http.NewResponseController(x.out).Flush()
	return err == nil && x.request.Context().Err() == nil
}

func (s *server) noteAnnouncement(to listener, version int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.announced[to] = append(s.announced[to], announcement{version, time.Now()})
}

// The callers of the remaining methods hold the lock.

// announcedBefore returns the newest version that a listener had been notified of at the given time, or 0.
func (s *server) announcedBefore(to listener, before time.Time) (version int) {
	for _, one := range s.announced[to] {
		if one.at.Before(before) {
			version = max(version, one.version)
		}
	}
	return version
}

// hasListened reports whether a listener has a stream that has been open since the given time.
func (s *server) hasListened(who listener, since time.Time) bool {
	for open := range s.streams {
		if open.listener == who && open.openedAt.Before(since) {
			return true
		}
	}
	return false
}

// announce sends list_changed on every open stream.
func (s *server) announce(version int) {
	s.log("%s: v%d is announced on %d streams", s, version, len(s.streams))
	for open := range s.streams {
		open.events <- event{listChanged, version}
	}
}

func (s *server) cutStream(open *stream) {
	delete(s.streams, open)
	close(open.cut)
}

func (s *server) endSession(id string) {
	delete(s.sessions, id)
	for open := range s.streams {
		if open.sessionID == id {
			s.cutStream(open)
		}
	}
}
