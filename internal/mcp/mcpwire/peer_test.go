package mcpwire_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/net/httppool"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	modern = "2026-07-28"
	legacy = "2025-11-25"
)

// request is one request as a peer saw it.
type request struct {
	*http.Request
	Method string // the JSON-RPC method, if any
	ID     json.RawMessage
	Params params
	Body   string
}

type params struct {
	Name      string          `json:"name"`
	Arguments json.RawMessage `json:"arguments"`
	Cursor    string          `json:"cursor"`
	Meta      json.RawMessage `json:"_meta"`
}

// key identifies a request: by its HTTP method unless that is POST, by the tool's name for a call, and
// otherwise by the JSON-RPC method.
func (r *request) key() string {
	switch {
	case r.Request.Method != http.MethodPost:
		return r.Request.Method
	case r.Method == "tools/call":
		return r.Params.Name
	default:
		return r.Method
	}
}

type behaviour func(w http.ResponseWriter, r *request)

// peer is a scriptable MCP server. Before 2026-07-28 its sessions are s1, s2 and so on, and only
// the newest is valid.
type peer struct {
	*httptest.Server
	version string
	release chan struct{} // close it to let the tool "slow" respond

	mu       sync.Mutex
	on       map[string]behaviour
	log      []*request
	sessions int
}

func newPeer(t testing.TB, version string) *peer {
	t.Helper()
	p := &peer{version: version, release: make(chan struct{}), on: make(map[string]behaviour)}
	p.Server = nettest.NewServer(t, p)
	t.Cleanup(p.Server.Close)
	t.Cleanup(func() { p.Server.CloseClientConnections() })
	return p
}

// handle sets the behaviour for a key; nil restores the default.
func (p *peer) handle(key string, b behaviour) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.on[key] = b
}

// seen returns the requests with a key in order, or all requests for "".
func (p *peer) seen(key string) []*request {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.log), func(r *request) bool { return key != "" && r.key() != key })
}

func (p *peer) session() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return fmt.Sprintf("s%d", p.sessions)
}

func (p *peer) ServeHTTP(w http.ResponseWriter, hr *http.Request) {
	body, _ := io.ReadAll(hr.Body)
	r := &request{Request: hr, Body: string(body)}
	var wire struct {
		Method string          `json:"method"`
		ID     json.RawMessage `json:"id"`
		Params params          `json:"params"`
	}
	_ = json.Unmarshal(body, &wire)
	r.Method, r.ID, r.Params = wire.Method, wire.ID, wire.Params
	p.mu.Lock()
	p.log = append(p.log, r)
	b := p.on[r.key()]
	p.mu.Unlock()
	if b == nil {
		b = p.standard
	}
	b(w, r)
}

// standard is the behaviour of a correct server.
func (p *peer) standard(w http.ResponseWriter, r *request) {
	p.mu.Lock()
	old := p.version != modern
	p.mu.Unlock()
	switch key := r.key(); {
	case key == "server/discover" && !old:
		respond(w, r, `{"resultType":"complete","supportedVersions":["2026-07-28"],"capabilities":{"tools":{"listChanged":true}},"instructions":"Use it well."}`)
	case key == "initialize" && old:
		p.mu.Lock()
		p.sessions++
		p.mu.Unlock()
		w.Header().Set("Mcp-Session-Id", p.session())
		respond(w, r, `{"protocolVersion":"`+p.version+`","capabilities":{"tools":{"listChanged":true}},"serverInfo":{"name":"peer","version":"1"},"instructions":"Use it well."}`)
	case key == "server/discover":
		http.Error(w, "no session", http.StatusBadRequest)
	case old && r.Header.Get("Mcp-Session-Id") != p.session():
		w.WriteHeader(http.StatusNotFound)
	case strings.HasPrefix(key, "notifications/"), r.Method == "" && r.Request.Method == http.MethodPost:
		w.WriteHeader(http.StatusAccepted)
	case key == "ping":
		respond(w, r, `{}`)
	case key == "tools/list":
		respond(w, r, `{"tools":[{"name":"echo","inputSchema":{"type":"object"}}]}`)
	case key == "slow":
		select {
		case <-p.release:
		case <-r.Context().Done():
			return
		}
		respond(w, r, `{"content":[{"type":"text","text":"slow `+id(r)+`"}]}`)
	case r.Method == "tools/call":
		respond(w, r, `{"content":[{"type":"text","text":"ok"}]}`)
	case key == http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
	default:
		w.WriteHeader(http.StatusMethodNotAllowed)
	}
}

func id(r *request) string { return string(r.ID) }

// respond writes a successful JSON reply.
func respond(w http.ResponseWriter, r *request, result string) {
	w.Header().Set("Content-Type", "application/json")
	_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, id(r), result)
}

const okResult = `{"content":[{"type":"text","text":"ok"}]}`

// raw responds with a status, a content type ("-" for none) and text, in which $ID is replaced by the
// request's ID and $REPLY by a valid reply.
func raw(status int, contentType, text string) behaviour {
	return func(w http.ResponseWriter, r *request) {
		w.Header()["Content-Type"] = []string{contentType}
		if contentType == "-" {
			w.Header()["Content-Type"] = nil
		}
		w.WriteHeader(status)
		reply := `{"jsonrpc":"2.0","id":` + id(r) + `,"result":` + okResult + `}`
		_, _ = io.WriteString(w, strings.NewReplacer("$REPLY", reply, "$ID", id(r)).Replace(text))
		_ = http.NewResponseController(w).Flush()
	}
}

func events(text string) behaviour { return raw(http.StatusOK, "text/event-stream", text) }

// hangs blocks until the client cancels the request.
func hangs(_ http.ResponseWriter, r *request) { <-r.Context().Done() }

// newClient returns a client whose idle connections close with the test.
func newClient(t testing.TB) *http.Client {
	t.Helper()
	return &http.Client{Transport: nettest.Transport(t)}
}

func options(t testing.TB, url string) mcpwire.Options {
	o := mcpwire.Options{URL: url, Client: pooledClient(t), Calls: pooledClient(t), Server: "peer", CourtesyTimeout: time.Second}
	if nettest.NetworkOf(t) == nil {
		o.CourtesyTimeout = testenv.HangTimeout // on the real clock, a pause would otherwise lose a cancellation or DELETE
	}
	return o
}

// pooledClient returns a client with the connection pool that package egress gives a session. With a bare
// http.Transport, cancelling one request can close a connection that the next request has already taken.
func pooledClient(t testing.TB) *http.Client {
	pool := httppool.New(&http.Transport{DialContext: nettest.Dialer(t), MaxIdleConnsPerHost: 8, IdleConnTimeout: time.Minute})
	t.Cleanup(pool.CloseIdleConnections)
	return &http.Client{Transport: pool}
}

func connect(t testing.TB, p *peer, change ...func(*mcpwire.Options)) *mcpwire.Session {
	t.Helper()
	o := options(t, p.URL)
	client := o.Client
	for _, c := range change {
		c(&o)
	}
	if o.Client != client {
		o.Calls = nil // use the test's client for calls too
	}
	s, err := mcpwire.Connect(t.Context(), o, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	if s.ProtocolVersion() != p.version {
		t.Fatalf("negotiated %s with a peer of %s", s.ProtocolVersion(), p.version)
	}
	return s
}

func call(ctx context.Context, s *mcpwire.Session, tool string) (string, error) {
	result, err := s.CallTool(ctx, &messages.CallTool{Tool: tool})
	return result.GetText(), err
}

// startOtherCalls starts calls that stay in flight until finish is called. finish fails the test unless each
// gets its own reply.
func startOtherCalls(t testing.TB, p *peer, s *mcpwire.Session) (finish func()) {
	t.Helper()
	const many = 8
	before := len(p.seen("slow"))
	type outcome struct {
		text string
		err  error
	}
	outcomes := make(chan outcome, many)
	for range many {
		go func() {
			text, err := call(t.Context(), s, "slow")
			outcomes <- outcome{text, err}
		}()
	}
	eventually(t, "the other calls are in flight", func() bool { return len(p.seen("slow")) == before+many })
	return func() {
		t.Helper()
		close(p.release)
		texts := make(map[string]bool)
		for range many {
			o := <-outcomes
			if o.err != nil {
				t.Errorf("a concurrent call failed: %v", o.err)
			}
			texts[o.text] = true
		}
		if len(texts) != many {
			t.Errorf("%d concurrent calls got %d distinct replies", many, len(texts))
		}
	}
}

func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testenv.HangTimeout); !holds(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// waitClosed waits for a channel to be closed.
func waitClosed(t testing.TB, what string, done <-chan struct{}) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(testenv.HangTimeout):
		t.Fatalf("timed out waiting until %s", what)
	}
}

func maybeRan(err error) bool {
	var fault interface{ Sent() bool }
	return errors.As(err, &fault) && fault.Sent()
}
