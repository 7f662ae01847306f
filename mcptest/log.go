package mcptest

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// Request selectors. [Server.On], [Server.Requests] and [Server.WaitFor] accept these,
// [Tool] names and JSON-RPC methods such as "tools/list". An [AuthorizationServer] accepts
// grant types such as "refresh_token". Both accept a path that starts with a slash, such as
// "/.well-known/oauth-protected-resource".
const (
	// Any is every request.
	Any = "*"
	// Get is an HTTP GET: the stream of an older revision.
	Get = http.MethodGet
	// Resume is a GET with a Last-Event-ID.
	Resume = "GET Last-Event-ID"
	// Delete is an HTTP DELETE: the end of a session.
	Delete = http.MethodDelete
	// LostSession is a request with an unknown or expired session ID.
	LostSession = "lost session"
	// Response is a POST that responds to a request from the server.
	Response = "response"
)

// CallOf matches the calls of one tool, as in On(CallOf("echo"), …).
func CallOf(tool string) string { return "tools/call " + tool }

// Request is a recorded HTTP request.
type Request struct {
	At         time.Time
	HTTPMethod string
	// Proto is the HTTP version, such as "HTTP/2.0". From is the client's address.
	Proto, From string
	// Path is the request's path, with its query.
	Path   string
	Header http.Header
	Body   []byte
	// Method is the JSON-RPC method; "" when the body holds none.
	Method string
	ID     json.RawMessage
	Params json.RawMessage
	// Tool is the tool that a tools/call names.
	Tool string

	lost     bool // its session is unknown
	response bool
}

// Token is the bearer or DPoP token of the request; "" for none.
func (r Request) Token() string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "bearer") && !strings.EqualFold(scheme, "dpop") {
		return ""
	}
	return token
}

// Session is the request's Mcp-Session-Id; "" for none.
func (r Request) Session() string { return r.Header.Get(sessionHeader) }

// About reports whether the request matches a selector such as [Any].
func (r Request) About(what string) bool {
	if strings.HasPrefix(what, "/") {
		return r.path() == what
	}
	switch what {
	case Any:
		return true
	case Get, Delete:
		return r.HTTPMethod == what
	case Resume:
		return r.HTTPMethod == Get && r.Header.Get("Last-Event-ID") != ""
	case LostSession:
		return r.lost
	case Response:
		return r.response
	}
	if tool, isCall := strings.CutPrefix(what, CallOf("")); isCall {
		return r.Method == "tools/call" && r.Tool == tool
	}
	return r.Method == what || r.grantType() == what
}

// path returns the request's path without its query.
func (r Request) path() string {
	path, _, _ := strings.Cut(r.Path, "?")
	return path
}

// Form returns the request's query parameters and form values.
func (r Request) Form() url.Values {
	_, query, _ := strings.Cut(r.Path, "?")
	values, _ := url.ParseQuery(query)
	if isMedia(r.Header.Get("Content-Type"), formMedia) {
		body, _ := url.ParseQuery(string(r.Body))
		for name, several := range body {
			values[name] = append(values[name], several...)
		}
	}
	return values
}

const formMedia = "application/x-www-form-urlencoded"

// grantType returns the grant type of a token request, or "" for other requests.
func (r Request) grantType() string {
	if r.HTTPMethod != http.MethodPost {
		return ""
	}
	return r.Form().Get("grant_type")
}

// isRequest reports whether the body is a JSON-RPC request, as opposed to a notification or response.
func (r Request) isRequest() bool { return r.Method != "" && len(r.ID) > 0 }

// NewRequest returns the record of an HTTP request whose body was already read.
func NewRequest(hr *http.Request, body []byte) Request {
	r := Request{
		At:         time.Now(),
		HTTPMethod: hr.Method,
		Proto:      hr.Proto,
		From:       hr.RemoteAddr,
		Path:       hr.URL.RequestURI(),
		Header:     hr.Header.Clone(),
		Body:       body,
	}
	var message struct {
		Method string          `json:"method"`
		ID     json.RawMessage `json:"id"`
		Params json.RawMessage `json:"params"`
		Result json.RawMessage `json:"result"`
		Error  json.RawMessage `json:"error"`
	}
	if json.Unmarshal(body, &message) != nil {
		return r
	}
	r.Method = message.Method
	r.ID = message.ID
	r.Params = message.Params
	r.response = message.Method == "" && (len(message.Result) > 0 || len(message.Error) > 0)
	if r.Method == "tools/call" {
		var params struct {
			Name string `json:"name"`
		}
		_ = json.Unmarshal(r.Params, &params)
		r.Tool = params.Name
	}
	return r
}

// record appends a request to the log and wakes the waiters.
func (s *scripted) record(r Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = append(s.log, r)
	s.wake()
}

// monitor guards a server's state, and lets a test wait for a change of it.
type monitor struct {
	mu      sync.Mutex
	changed chan struct{} // closed and replaced on each change that a test may wait for
}

// wake notifies the waiters of a change. The caller holds mu.
func (m *monitor) wake() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// Requests returns the recorded requests that match a selector, oldest first.
func (s *scripted) Requests(what string) []Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests(what)
}

func (s *scripted) requests(what string) []Request {
	var found []Request
	for _, r := range s.log {
		if r.About(what) {
			found = append(found, r)
		}
	}
	return found
}

// Forget empties the log.
func (s *scripted) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = nil
}

// patience is the timeout for events that should happen immediately.
const patience = testenv.HangTimeout

// WaitFor waits until n recorded requests match a selector, and returns the matches. It fails the test after
// a minute. Call it on the test's goroutine.
func (s *scripted) WaitFor(what string, n int) []Request {
	s.tb.Helper()
	var found []Request
	if !s.wait(func() bool { found = s.requests(what); return len(found) >= n }) {
		s.tb.Fatalf("mcptest: received %d of %d requests matching %q within %v", len(found), n, what, patience)
	}
	return found
}

// WaitStreams waits until exactly n notification streams are open. It fails the test after a minute. Call it
// on the test's goroutine.
func (s *Server) WaitStreams(n int) {
	s.tb.Helper()
	if !s.wait(func() bool { return len(s.streams) == n }) {
		s.tb.Fatalf("mcptest: %d streams are open after %v, want %d", s.Streams(), patience, n)
	}
}

// wait reports whether a condition holds before the timeout. It evaluates it under mu after each change.
func (m *monitor) wait(holds func() bool) bool {
	timer := time.NewTimer(patience)
	defer timer.Stop()
	for {
		m.mu.Lock()
		held := holds()
		changed := m.changed
		m.mu.Unlock()
		if held {
			return true
		}
		select {
		case <-changed:
		case <-timer.C:
			return false
		}
	}
}
