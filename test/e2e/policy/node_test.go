package policy_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newSandbox(t testing.TB) sandbox.Sandbox {
	box := bubblewrap.New(bubblewrap.Options{})
	if err := box.Usable(t.Context()); err != nil {
		testenv.Unavailable(t, err.Error())
	}
	return box
}

// callers holds the API's callers, by token.
var callers = access.Known{
	"ann":      {Scope: harness.Acme},
	"approver": {Scope: harness.Acme, Roles: []access.Role{access.Approver}},
	"bob":      {Scope: psych.Scope{Tenant: "acme", Principal: "bob"}},
	"globex":   {Scope: psych.Scope{Tenant: "globex", Principal: "ann"}},
}

// node is a runtime that serves the HTTP API and the gateway.
type node struct {
	t         testing.TB
	runtime   *psych.Runtime
	url       string
	transport *http.Transport
}

func startNode(t testing.TB, options psych.Options, published map[string]spec.Version) *node {
	runtime, specs := harness.Start(t, options), func() map[string]spec.Version { return published }
	api := httpapi.New(httpapi.Options{Runtime: runtime, Access: callers, Specs: specs, Rate: 1 << 20, Burst: 1 << 20})
	mux := http.NewServeMux()
	mux.Handle("/v1/", api)
	mux.Handle("/a2a/", api)
	mux.Handle("/mcp/", gateway.New(gateway.Options{Runtime: runtime, Door: api, Specs: specs}))
	front := nettest.NewServer(t, mux)
	t.Cleanup(front.Close)
	return &node{t, runtime, front.URL, nettest.Transport(t)}
}

type response struct {
	status int
	header http.Header
	body   string
}

// post sends a request with additional headers, given as names and values in turn.
func (n *node) post(token, path, body string, headers ...string) response {
	n.t.Helper()
	got, err := n.postContext(n.t.Context(), token, path, body, headers...)
	check(n.t, err)
	return got
}

// postContext is like [node.post], but disconnects when ctx is done.
func (n *node) postContext(ctx context.Context, token, path, body string, headers ...string) (response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, n.url+path, strings.NewReader(body))
	if err != nil {
		return response{}, err
	}
	request.Header = http.Header{
		"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}, "Authorization": {"Bearer " + token},
	}
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	got, err := n.transport.RoundTrip(request)
	if err != nil {
		return response{}, err
	}
	defer got.Body.Close()
	content, err := io.ReadAll(got.Body)
	return response{got.StatusCode, got.Header, string(content)}, err
}

// client is a gateway client. Without a session it uses revision 2026-07-28 and supports elicitation.
type client struct{ token, spec, session string }

// connect returns a client with a new session.
func (n *node) connect(token, spec string) client {
	n.t.Helper()
	got := n.post(token, "/mcp/"+spec, `{"jsonrpc":"2.0","id":1,"method":"initialize","params":`+
		`{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}`)
	if got.header.Get("Mcp-Session-Id") == "" {
		n.t.Fatalf("initialize returned no session: %+v", got)
	}
	return client{token, spec, got.header.Get("Mcp-Session-Id")}
}

// postCall sends tools/call to the gateway. params has the request's members other than name and _meta.
func (n *node) postCall(ctx context.Context, c client, tool, params string) (response, error) {
	meta, headers := "{}", []string{"Mcp-Protocol-Version", "2025-11-25", "Mcp-Session-Id", c.session}
	if c.session == "" {
		meta = `{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{"elicitation":{}}}`
		headers = []string{"Mcp-Protocol-Version", "2026-07-28", "Mcp-Method", "tools/call", "Mcp-Name", tool}
	}
	return n.postContext(ctx, c.token, "/mcp/"+c.spec, fmt.Sprintf(
		`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":%q,%s,"_meta":%s}}`, tool, params, meta), headers...)
}

// call calls a tool through the gateway and returns the result.
func (n *node) call(c client, tool, arguments string) gjson.Result {
	n.t.Helper()
	got, err := n.postCall(n.t.Context(), c, tool, `"arguments":`+arguments)
	check(n.t, err)
	result := gjson.Get(got.body, "result") // gjson skips the prefix of an event stream
	if !result.Exists() {
		n.t.Fatalf("the gateway responded with %d %s", got.status, got.body)
	}
	return result
}

// run starts a Run, waits until it finishes or is suspended, and returns its ID.
func (n *node) run(version spec.Version, input string, options ...psych.StartOption) string {
	n.t.Helper()
	return n.wait(n.runtime.Start(n.t.Context(), harness.Acme, version, input, options...))
}

func (n *node) wait(run *psych.Run, err error) string {
	n.t.Helper()
	check(n.t, err)
	_, err = run.Wait(n.t.Context())
	check(n.t, err)
	return run.ID()
}

func (n *node) newestRun() string {
	runs, err := n.runtime.Runs().List(n.t.Context(), journal.Query{Limit: 1})
	check(n.t, err)
	return runs[0].RunID
}

func (n *node) records(id string) []journal.Record {
	records, err := n.runtime.Runs().Records(n.t.Context(), id, 0)
	check(n.t, err)
	return records
}

// entries returns a Run's entries of one type.
func entries[E journal.Entry](n *node, id string) (found []E) {
	for _, record := range n.records(id) {
		if entry, ok := record.Entry.(E); ok {
			found = append(found, entry)
		}
	}
	return found
}

// only returns a Run's single entry of one type.
func only[E journal.Entry](n *node, id string) E {
	n.t.Helper()
	found := entries[E](n, id)
	if len(found) != 1 {
		n.t.Fatalf("got %d entries of type %T, want 1, in %+v", len(found), found, n.records(id))
	}
	return found[0]
}

// decision returns the first verdict and rule in a Run's records.
func (n *node) decision(id string) string {
	for _, record := range n.records(id) {
		switch entry := record.Entry.(type) {
		case journal.Suspended:
			return "ask " + entry.Rule
		case journal.ToolCallStarted:
			if entry.Verdict != "" {
				return fmt.Sprint(entry.Verdict, " ", entry.Rule)
			}
		case journal.ToolCallFinished:
			return fmt.Sprint(entry.Verdict, " ", entry.Rule)
		}
	}
	return ""
}
