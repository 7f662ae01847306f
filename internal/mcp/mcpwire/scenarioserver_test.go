package mcpwire_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
)

// scenarioServer is a net/http server on an in-memory network. It gives the same responses to two clients,
// each at its own path.
type scenarioServer struct {
	scenario *scenario
	conns    chan net.Conn
	ended    chan struct{}

	mu       sync.Mutex
	received map[string][]receivedRequest
	called   map[string]string      // the id of each client's last call
	lines    map[string]chan string // with HTTP+SSE, each client's pending events
	next     string                 // the result of all further calls; "" uses the scenario's response
}

type receivedRequest struct {
	method, rpc string
	header      http.Header
	body        any // without the ID, which differs between clients
}

func (h receivedRequest) String() string { return fmt.Sprintf("%s %v %v", h.method, h.header, h.body) }

func newScenarioServer(t *testing.T, s *scenario) *scenarioServer {
	st := &scenarioServer{
		scenario: s, conns: make(chan net.Conn), ended: make(chan struct{}),
		received: make(map[string][]receivedRequest), called: make(map[string]string), lines: make(map[string]chan string),
	}
	// If a request's body is incomplete, net/http sleeps before it ends the connection's goroutine, and Close does not
	// wait for that. A bubble's time stops when its test ends, so the cleanup has to wait for every connection.
	var serving sync.WaitGroup
	server := &http.Server{Handler: st, ConnState: func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			serving.Add(1)
		case http.StateClosed:
			serving.Done()
		case http.StateActive, http.StateIdle, http.StateHijacked:
		}
	}}
	serving.Go(func() { _ = server.Serve(st) })
	t.Cleanup(func() {
		_ = server.Close()
		serving.Wait()
	})
	return st
}

// Accept implements [net.Listener].
func (st *scenarioServer) Accept() (net.Conn, error) {
	select {
	case conn := <-st.conns:
		return conn, nil
	case <-st.ended:
		return nil, net.ErrClosed
	}
}

func (st *scenarioServer) Close() error   { close(st.ended); return nil }
func (st *scenarioServer) Addr() net.Addr { return &net.TCPAddr{} }

func (st *scenarioServer) client(t *testing.T) *http.Client {
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		select {
		case st.conns <- far:
			return near, nil
		case <-st.ended:
			return nil, net.ErrClosed
		}
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// requests returns the requests received from one client.
func (st *scenarioServer) requests(who string) []receivedRequest {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.received[who]
}

// respondWith sets the result of all further calls.
func (st *scenarioServer) respondWith(result string) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.next = result
}

func (st *scenarioServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	who := r.URL.Path
	body, _ := io.ReadAll(r.Body)
	var m struct {
		ID     json.RawMessage
		Method string
	}
	_ = json.Unmarshal(body, &m)
	st.mu.Lock()
	st.received[who] = append(st.received[who], receivedRequest{r.Method, m.Method, r.Header, canonical(body)})
	if m.Method == "tools/call" {
		st.called[who] = string(m.ID)
	}
	id, next := st.called[who], st.next
	st.mu.Unlock()
	old := st.scenario.version != modern
	switch {
	case r.Method == http.MethodGet && st.scenario.version == oldest:
		st.stream(w, r, who)
	case r.Method == http.MethodGet && r.Header.Get("Last-Event-Id") != "":
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = fmt.Fprintf(w, "data: {\"jsonrpc\":\"2.0\",\"id\":%s,\"result\":%s}\n\n", id, okResult)
	case r.Method != http.MethodPost:
		w.WriteHeader(http.StatusMethodNotAllowed)
	case m.Method == "server/discover" && old:
		http.Error(w, "no session", http.StatusBadRequest)
	case m.Method == "server/discover":
		st.reply(w, who, m.ID, `{"resultType":"complete","supportedVersions":["2026-07-28"],"capabilities":{"tools":{}}}`)
	case m.Method == "initialize":
		if st.scenario.version != oldest {
			w.Header().Set("Mcp-Session-Id", "s1")
		}
		st.reply(w, who, m.ID, `{"protocolVersion":"`+st.scenario.version+`","capabilities":{"tools":{}},"serverInfo":{"name":"peer","version":"1"}}`)
	case m.Method == "ping":
		st.reply(w, who, m.ID, `{}`)
	case m.Method == "tools/list":
		name, _ := json.Marshal(st.scenario.tool)
		st.reply(w, who, m.ID, `{"resultType":"complete","tools":[{"name":`+string(name)+`,"inputSchema":`+st.scenario.schema+`}]}`)
	case m.Method == "tools/call" && next != "":
		st.reply(w, who, m.ID, next)
	case m.Method == "tools/call":
		st.respondToCall(w, who, m.ID)
	default:
		w.WriteHeader(http.StatusAccepted)
	}
}

func (st *scenarioServer) reply(w http.ResponseWriter, who string, id json.RawMessage, result string) {
	message := `{"jsonrpc":"2.0","id":` + string(id) + `,"result":` + result + `}`
	if st.scenario.version == oldest {
		st.sendEvent(w, who, message)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, message)
}

// respondToCall sends the scenario's response.
func (st *scenarioServer) respondToCall(w http.ResponseWriter, who string, id json.RawMessage) {
	answer := strings.ReplaceAll(st.scenario.answer, "$ID", string(id))
	if st.scenario.version == oldest {
		st.sendEvent(w, who, answer)
		return
	}
	w.Header()["Content-Type"] = []string{st.scenario.media}
	if st.scenario.media == "" {
		w.Header()["Content-Type"] = nil
	}
	w.WriteHeader(st.scenario.status)
	piece := len(answer)/(st.scenario.cuts+1) + 1
	for len(answer) > piece {
		_, _ = io.WriteString(w, answer[:piece])
		_ = http.NewResponseController(w).Flush()
		answer = answer[piece:]
	}
	_, _ = io.WriteString(w, answer)
}

// sendEvent puts a message on the client's HTTP+SSE stream.
func (st *scenarioServer) sendEvent(w http.ResponseWriter, who, message string) {
	w.WriteHeader(http.StatusAccepted)
	st.mu.Lock()
	line := st.lines[who]
	st.mu.Unlock()
	line <- "event: message\ndata: " + strings.NewReplacer("\r\n", "\ndata: ", "\n", "\ndata: ", "\r", "\ndata: ").Replace(message) + "\n\n"
}

func (st *scenarioServer) stream(w http.ResponseWriter, r *http.Request, who string) {
	line := make(chan string, 16)
	line <- "event: endpoint\ndata: " + who + "\n\n"
	st.mu.Lock()
	st.lines[who] = line
	st.mu.Unlock()
	w.Header().Set("Content-Type", "text/event-stream")
	for {
		select {
		case text := <-line:
			_, _ = io.WriteString(w, text)
			_ = http.NewResponseController(w).Flush()
		case <-r.Context().Done():
			return
		}
	}
}

// canonical decodes JSON, keeping numbers verbatim and removing the ID. It returns invalid JSON as a string.
func canonical(text []byte) any {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var value any
	if decoder.Decode(&value) != nil {
		return string(text)
	}
	if members, ok := value.(map[string]any); ok {
		delete(members, "id")
	}
	return value
}
