//go:build linux && !race

package memory_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/mcptest"
)

// task is a Run's input, which scripts the model.
type task struct {
	// Results is the number of tool results that the model requests, and Bytes is the size of each. The model
	// requests one per turn, or all in one turn if Parallel is set.
	Results, Bytes int
	Parallel       bool
	// HoldResults withholds the end of each result until peers.release is closed.
	HoldResults bool
	// HoldResponse withholds the model's final response in the same way.
	HoldResponse bool
	// Endless is a delta that the model repeats forever. It is a format string that receives the filler text.
	Endless string
}

func (t task) String() string {
	encoded, _ := json.Marshal(t)
	return string(encoded)
}

// summary is the model's final response.
func summary(results, images int) string {
	return fmt.Sprintf("%d results and %d images", results, images)
}

const resultMarker = "Contents of file "

// filler is the JSON encoding of fillerBytes bytes of text.
var filler = strings.Repeat(strings.Repeat("some text ", 9)+`and more.\n`, fillerBytes/100)

const fillerBytes = 50_000

// peers are a model and an MCP server. Unlike those of mcptest, they stream their large
// responses and keep no requests, so the test process stays small.
type peers struct {
	origin  string
	release chan struct{}
	// held counts the responses that have waited for release.
	held atomic.Int64
	// sent counts the bytes of filler that were written.
	sent  atomic.Int64
	files atomic.Int64
}

func startPeers(t *testing.T) *peers {
	p := &peers{release: make(chan struct{})}
	tools := mcptest.NewServer(t, mcptest.Modern(), mcptest.Tools(mcptest.Tool{Name: "read"}))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		switch {
		case err != nil: // the process was killed
		case r.URL.Path == "/v1/chat/completions":
			p.complete(w, r, body)
		case gjson.GetBytes(body, "method").Str == "tools/call":
			p.read(w, r, gjson.ParseBytes(body))
		default:
			r.Body = io.NopCloser(bytes.NewReader(body))
			tools.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	p.origin = server.URL
	return p
}

func (p *peers) hold(r *http.Request) {
	p.held.Add(1)
	select {
	case <-p.release:
	case <-r.Context().Done():
	}
}

func (p *peers) fill(w io.Writer, text string) bool {
	n, err := io.WriteString(w, text)
	p.sent.Add(int64(n))
	return err == nil
}

// read responds to a tool call. No two results are equal, so the store cannot share them.
func (p *peers) read(w http.ResponseWriter, r *http.Request, call gjson.Result) {
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":{"resultType":"complete","content":[{"type":"text","text":"%s%d: `,
		call.Get("id").Raw, resultMarker, p.files.Add(1))
	for range call.Get("params.arguments.bytes").Int() / fillerBytes {
		p.fill(w, filler)
	}
	if call.Get("params.arguments.hold").Bool() {
		_ = http.NewResponseController(w).Flush()
		p.hold(r)
	}
	fmt.Fprint(w, `"}]}}`)
}

func chunk(delta, finishReason string) string {
	return fmt.Sprintf(`data: {"choices":[{"index":0,"delta":%s,"finish_reason":%s}]}`+"\n\n", delta, finishReason)
}

// complete responds to a model request.
func (p *peers) complete(w http.ResponseWriter, r *http.Request, body []byte) {
	var script task
	_ = json.Unmarshal([]byte(gjson.GetBytes(body, `messages.#(role=="user").content`).Str), &script)
	w.Header().Set("Content-Type", "text/event-stream")
	if script.Endless != "" {
		for event := chunk(fmt.Sprintf(script.Endless, filler), "null"); p.fill(w, event); {
			continue
		}
		return
	}
	var calls []string
	for n := bytes.Count(body, []byte(`"tool_call_id"`)); n < script.Results && (script.Parallel || calls == nil); n++ {
		arguments := fmt.Sprintf(`{"file":%d,"bytes":%d,"hold":%t}`, n, script.Bytes, script.HoldResults)
		calls = append(calls, fmt.Sprintf(`{"index":%d,"id":"call_%d","type":"function","function":{"name":"files__read","arguments":%q}}`,
			len(calls), n, arguments))
	}
	if calls != nil {
		fmt.Fprint(w, chunk(`{"tool_calls":[`+strings.Join(calls, ",")+`]}`, `"tool_calls"`))
	} else {
		if script.HoldResponse {
			p.hold(r)
		}
		text := summary(bytes.Count(body, []byte(resultMarker)), bytes.Count(body, []byte("data:image/png;base64,")))
		fmt.Fprint(w, chunk(fmt.Sprintf(`{"content":%q}`, text), `"stop"`))
	}
	fmt.Fprint(w, "data: [DONE]\n\n")
}
