package bench_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
)

// stub is a minimal MCP server of revision 2026-07-28, cheap compared with a client. The path selects the
// tools: /small has one, and /public and /private have a 2 MB catalogue. /sessions is like /small, but uses
// revision 2025-11-25 with sessions.
type stub struct {
	mu       sync.Mutex
	received map[string]int // requests by method, "" for all
	lists    map[string]string
}

func newStub() *stub {
	small := `{"name":"echo","inputSchema":{"type":"object"},"annotations":{"readOnlyHint":true}}`
	large := small + catalogue(largeCatalogue-1)
	return &stub{received: map[string]int{}, lists: map[string]string{
		"/small": listOf(small, "private"), "/public": listOf(large, "public"), "/private": listOf(large, "private"),
		withSessions: listOf(small, "private"),
	}}
}

// withSessions is the path of the older revision.
const withSessions = "/sessions"

// largeCatalogue is how many tools the large catalogue has.
const largeCatalogue = 351

func listOf(tools, scope string) string {
	return `{"resultType":"complete","ttlMs":3600000,"cacheScope":"` + scope + `","tools":[` + tools + `]}`
}

// catalogue returns n tools like those generated from an API description, with schemas of about 6 kB each.
func catalogue(n int) string {
	var out strings.Builder
	for i := range n {
		fmt.Fprintf(&out, `,{"name":"operation_%03d","description":"Operation %d of the service.","inputSchema":{"type":"object","properties":{`, i, i)
		for field := range 40 {
			if field > 0 {
				out.WriteByte(',')
			}
			fmt.Fprintf(&out, `"field_%02d":{"type":"string","description":"Field %d of operation %d, %s","maxLength":%d}`,
				field, field, i, strings.Repeat("as the service describes it ", 2), 100+field)
		}
		out.WriteString(`},"required":["field_00"]}}`)
	}
	return out.String()
}

// ServeHTTP implements [http.Handler]. GET /received returns the request counts.
func (s *stub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/received" {
		s.mu.Lock()
		defer s.mu.Unlock()
		_ = json.NewEncoder(w).Encode(s.received)
		return
	}
	if strings.HasPrefix(r.URL.Path, "/model/") {
		generate(w, r)
		return
	}
	if r.Method != http.MethodPost {
		w.WriteHeader(http.StatusMethodNotAllowed) // it has no standalone stream
		return
	}
	var request struct {
		ID     json.RawMessage
		Method string
	}
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	s.received[request.Method]++
	s.received[""]++
	s.mu.Unlock()
	if r.URL.Path == withSessions && request.Method == "server/discover" {
		http.Error(w, "no such method", http.StatusNotFound)
		return
	}
	switch request.Method {
	case "initialize":
		w.Header().Set("Mcp-Session-Id", "session")
		s.respond(w, request.ID, `{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"stub","version":"1"}}`)
	case "notifications/initialized":
		w.WriteHeader(http.StatusAccepted)
	case "server/discover":
		s.respond(w, request.ID, `{"resultType":"complete","supportedVersions":["2026-07-28"],"capabilities":{"tools":{"listChanged":true}}}`)
	case "tools/list":
		s.respond(w, request.ID, s.lists[r.URL.Path])
	case "tools/call":
		s.respond(w, request.ID, `{"resultType":"complete","content":[{"type":"text","text":"ok"}]}`)
	case "subscriptions/listen":
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = fmt.Fprintf(w, `data: {"jsonrpc":"2.0","method":"notifications/subscriptions/acknowledged","params":{"_meta":`+
			`{"io.modelcontextprotocol/subscriptionId":%s},"notifications":{"toolsListChanged":true}}}`+"\n\n", request.ID)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	default:
		http.Error(w, "no such method", http.StatusNotFound)
	}
}

func (s *stub) respond(w http.ResponseWriter, id json.RawMessage, result string) {
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, `{"jsonrpc":"2.0","id":`+string(id)+`,"result":`+result+`}`)
}
