package simulation

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/spec"
)

// The revisions of MCP that a server can speak.
const (
	revisionSessionless = "2026-07-28"
	revisionStreamable  = "2025-11-25"
	revisionSSE         = "2024-11-05"
)

// byAPIKey stands for the grant of a server without OAuth.
const byAPIKey = "an API key"

// server is a stateful MCP server.
type server struct {
	*world
	name, url string
	revision  string
	// grantType is one of the OAuth grants of package spec, or byAPIKey.
	grantType string
	// sessionMode is the Spec's setting "session".
	sessionMode spec.Session
	// endsStreams means that the server closes a stream when its token expires.
	endsStreams bool
	tools       toolbox
	// callTime is the longest time from a call's effect to its response, without any fault.
	callTime time.Duration
	oddLists

	// version counts the changes of the tool list.
	version    int
	sessions   map[string]*session
	streams    map[*stream]bool
	rejections []rejection
	// announced holds the list_changed notifications that were written to the streams of each listener.
	announced map[listener][]announcement
	// conversations holds each user's conversations that have no unfinished Run.
	conversations map[*user][]*run
	// unannounced counts each tenant's calls of the tool enable, in each process, that list_changed has not followed.
	unannounced map[tenantInProcess]int
}

func (s *server) String() string { return s.name }

func newServer(w *world, name string) *server {
	s := &server{
		world:         w,
		name:          name,
		revision:      pick(w, revisionSessionless, revisionSessionless, revisionStreamable, revisionStreamable, revisionSSE),
		grantType:     spec.GrantAuthorizationCode,
		sessionMode:   spec.SessionShared,
		endsStreams:   w.oneIn(2),
		version:       1,
		sessions:      map[string]*session{},
		streams:       map[*stream]bool{},
		announced:     map[listener][]announcement{},
		conversations: map[*user][]*run{},
		unannounced:   map[tenantInProcess]int{},
	}
	s.tools = s
	s.oddLists = newOddLists(w)
	if w.oneIn(2) {
		s.grantType = pick(w, spec.GrantClientCredentials, spec.GrantJWTBearer, byAPIKey)
	}
	// A connection with a private session cannot be evicted, so in a full pool the other Scopes would not recover.
	if w.oneIn(4) && !w.has[fullPool] {
		s.sessionMode = pick(w, spec.SessionRun, spec.SessionConversation)
	}
	s.url = w.listen(s) + "/mcp"
	w.log("%s speaks %s, needs %s and has session: %s; ends streams: %t", s, s.revision, s.grantType, s.sessionMode, s.endsStreams)
	return s
}

func (w *world) serverAt(url string) *server {
	return w.servers[slices.IndexFunc(w.servers, func(s *server) bool { return s.url == url })]
}

// definition returns the server's entry in a Spec.
func (s *server) definition() spec.Server {
	entry := spec.Server{Name: s.name, URL: s.url, Transport: "http", Session: s.sessionMode}
	if s.revision == revisionSSE {
		entry.Transport = "sse"
	}
	switch s.grantType {
	case spec.GrantAuthorizationCode:
		entry.OAuth = &spec.OAuth{Grant: s.grantType}
	case spec.GrantClientCredentials:
		entry.OAuth = &spec.OAuth{Issuer: s.issuer.url, PreregisteredClientID: "shared", ClientSecretCredential: "key"}
	case spec.GrantJWTBearer:
		entry.OAuth = &spec.OAuth{Grant: s.grantType, Issuer: s.issuer.url, AssertionCredential: "key"}
	default:
		entry.Credential = "key"
	}
	return entry
}

// exchange is one HTTP request to a server, and what the server knows about it.
type exchange struct {
	out     http.ResponseWriter
	request *http.Request
	message rpcMessage
	from    *process
	// arrivedAt precedes the server's delays.
	arrivedAt time.Time
	// Either key or token is the request's credential, and owner is that credential's. All are nil for an anonymous request.
	key   *apiKey
	token *accessToken
	owner *user
	// session is nil unless sessionID names one that exists.
	sessionID string
	session   *session
}

type rpcMessage struct {
	ID     json.RawMessage
	Method string
	Params struct {
		Name         string
		Arguments    callArguments
		RequestState string
		Cursor       string
	}
}

func (x *exchange) String() string {
	what := cmp.Or(x.message.Method, x.request.Method)
	call := strings.TrimSpace(x.message.Params.Arguments.ID + " " + x.message.Params.RequestState)
	return fmt.Sprintf("%s %q of %s as %v in %q", what, call, x.from, x.owner, x.sessionID)
}

func (s *server) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/.well-known/oauth-protected-resource") {
		writeJSON(out, http.StatusOK, object{
			"resource":              s.url,
			"authorization_servers": []string{s.issuer.url},
			"scopes_supported":      []string{"use"},
		})
		return
	}
	x := s.receive(out, r)
	s.pause(slowServer)
	isDown := s.isDown(s) || s.sometimes(serverErrors, 10)
	status := http.StatusServiceUnavailable
	if !isDown {
		status = s.admit(x)
	}
	if status != http.StatusOK {
		s.reject(x, status)
		return
	}
	s.log("%s: %s is admitted", s, x)
	http.SetCookie(out, &http.Cookie{Name: "owner", Value: x.owner.String()})
	s.route(x)
	s.noteResponse(x)
}

// receive reads a request, and checks its credential. That check does not depend on what the server then does.
func (s *server) receive(out http.ResponseWriter, r *http.Request) *exchange {
	s.count("server requests")
	x := &exchange{
		out:       out,
		request:   r,
		from:      s.senderOf(r),
		arrivedAt: time.Now(),
		sessionID: cmp.Or(r.Header.Get("Mcp-Session-Id"), r.URL.Query().Get("session")),
	}
	json.NewDecoder(r.Body).Decode(&x.message) // only a POST has a body
	bearer := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")

	s.mu.Lock()
	defer s.mu.Unlock()
	x.key = s.keys[bearer]
	x.token = s.issuer.accessTokens[bearer]
	switch {
	case x.key != nil:
		x.owner = x.key.owner
	case x.token != nil:
		x.owner = x.token.grant.owner
		x.token.grant.usedAt = time.Now()
	default:
		return x
	}
	s.checkCredential(x)
	return x
}

// admit returns the status with which the server rejects a request, or 200.
func (s *server) admit(x *exchange) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tools.hasStarted(x) && s.sometimes(rejectedRounds, 3) {
		s.count("rejected rounds")
		if x.token == nil || s.oneIn(2) {
			x.out.Header().Set("Retry-After", "1")
			return http.StatusTooManyRequests
		}
		x.token.expire()
	}
	if status := s.authenticate(x); status != http.StatusOK {
		return status
	}
	return s.joinSession(x)
}

// noteResponse records that the server has started its response to an admitted request. The runtime learns from that response
// that its token works, unless it has already abandoned the request.
func (s *server) noteResponse(x *exchange) {
	if x.token != nil && x.from == x.token.requestedBy && x.request.Context().Err() == nil {
		time.AfterFunc(s.maxDelay(), func() { s.locked(func() { x.token.wasAccepted = true }) })
	}
}

// rejection is a request that has got an HTTP error.
type rejection struct {
	*exchange
	status int
	at     time.Time
}

func (s *server) reject(x *exchange, status int) {
	s.log("%s: %s gets %d", s, x, status)
	s.locked(func() { s.rejections = append(s.rejections, rejection{x, status, time.Now()}) })
	s.writeRejection(x, status)
}

// rejectionsSince returns the rejections of a user's requests, oldest first. The caller holds the lock.
func (s *server) rejectionsSince(u *user, since time.Time) []rejection {
	return slices.DeleteFunc(slices.Clone(s.rejections), func(r rejection) bool { return r.owner != u || r.at.Before(since) })
}

func (s *server) authenticate(x *exchange) int {
	if s.grantType == byAPIKey && x.key != nil && !x.key.hasExpired() {
		return http.StatusOK
	}
	origin := strings.TrimSuffix(s.url, "/mcp")
	challenge := fmt.Sprintf(`Bearer resource_metadata="%s/.well-known/oauth-protected-resource/mcp"`, origin)
	if x.token == nil || !x.token.isValid() {
		x.out.Header().Set("WWW-Authenticate", challenge)
		return http.StatusUnauthorized
	}
	if x.message.Params.Name == toolAdmin && !slices.Contains(x.token.grant.scopes, "admin") {
		x.out.Header().Set("WWW-Authenticate", challenge+`, error="insufficient_scope", scope="admin"`)
		return http.StatusForbidden
	}
	return http.StatusOK
}

// route handles a request that the server has admitted.
func (s *server) route(x *exchange) {
	isGet := x.request.Method == http.MethodGet
	needsSession := s.revision != revisionSessionless && x.message.Method != "initialize"
	switch {
	case x.request.Method == http.MethodDelete:
		s.locked(func() { s.endSession(x.sessionID) })
	case isGet && s.revision == revisionSSE:
		s.serveSSESession(x)
	case isGet && x.session != nil:
		s.serveStream(x, newStream(x, x.sessionID), ": open")
	case x.message.Method == "subscriptions/listen":
		s.serveStream(x, newStream(x, ""), "data: "+subscriptionAcknowledged)
	case needsSession && x.session == nil:
		writeJSON(x.out, http.StatusBadRequest, object{
			"jsonrpc": "2.0",
			"id":      nil,
			"error":   object{"code": -32000, "message": "No valid session ID"},
		})
	case x.message.ID == nil:
		x.out.WriteHeader(http.StatusAccepted)
	case s.revision == revisionSSE:
		x.out.WriteHeader(http.StatusAccepted)
		go s.respondOnStream(x)
	default:
		s.respond(x)
	}
}

func (s *server) respond(x *exchange) {
	response := s.handle(x)
	losesGrant := x.message.Method == "tools/call" && s.sometimes(repeatNeedsLogin, 6)
	if losesGrant {
		s.log("FAULT: %s", repeatNeedsLogin)
		s.locked(func() { s.issuer.revokeGrants(x.owner, s) })
	}
	if losesGrant || s.sometimes(lostResponse, 8) {
		s.log("%s: the response to %s is lost", s, x)
		panic(http.ErrAbortHandler)
	}
	writeJSON(x.out, http.StatusOK, response)
}

func (s *server) respondOnStream(x *exchange) {
	encoded, _ := json.Marshal(s.handle(x))
	x.session.stream.events <- event{data: string(encoded)}
}
