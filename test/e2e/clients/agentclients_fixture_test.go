package clients_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"golang.org/x/oauth2"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func contains(t testing.TB, got string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(got, want) {
			t.Errorf("%q does not contain %q", got, want)
		}
	}
}

// protocolCallers holds the callers by token. The tokens ann and approver have the same principal.
var protocolCallers = access.Known{
	"ann":      {Scope: harness.Acme},
	"approver": {Scope: harness.Acme, Roles: []access.Role{access.Approver}},
	"bob":      {Scope: psych.Scope{Tenant: "acme", Principal: "bob"}},
	"boss":     {Scope: psych.Scope{Tenant: "acme", Principal: "boss"}, Roles: []access.Role{access.Approver}},
	"backend":  {Scope: psych.Scope{Tenant: "acme", Principal: "backend"}, Roles: []access.Role{access.Delegate}},
	"globex":   {Scope: psych.Scope{Tenant: "globex", Principal: "ann"}, Roles: []access.Role{access.Approver}},
	"own-ann":  {Scope: harness.Acme, Roles: []access.Role{access.SelfApprover}},
	"own-bob":  {Scope: psych.Scope{Tenant: "acme", Principal: "bob"}, Roles: []access.Role{access.SelfApprover}},
	"portal-for-ann": {Scope: harness.Acme, Via: &access.Caller{
		Scope: psych.Scope{Tenant: "acme", Principal: "portal"}, Roles: []access.Role{access.Delegate, access.Approver},
	}},
}

// protocolFixture is two nodes that share a store. They publish the Specs support, other and typed.
type protocolFixture struct {
	t      *testing.T
	ledger *harness.Ledger
	nodes  [2]*protocolNode
	// release lets a held model response continue. POST /release sends to it too.
	release chan struct{}
	revoked sync.Map
}

type protocolNode struct {
	url     string
	runtime *psych.Runtime
	api     *httpapi.API
	gateway *gateway.Gateway
}

func newProtocolFixture(t *testing.T) *protocolFixture {
	t.Parallel()
	f := &protocolFixture{t: t, ledger: harness.NewLedger(t), release: make(chan struct{})}
	published := map[string]spec.Version{}
	for name, schema := range map[string]spec.JSON{"support": "", "other": "", "typed": `{"type":"object","properties":{"id":{"type":"integer"}}}`} {
		published[name] = harness.Agent(t, func(s *spec.Spec) {
			s.Name, s.Instructions, s.AskUser, s.OutputSchema = name, "Keep this private.", true, schema
			if name == "other" {
				s.Description, s.Files = "Tracks orders.", true
			}
		}, harness.ServerSpec(f.ledger.Server))
	}
	store, specs := openStore(t), func() map[string]spec.Version { return published }
	for i := range f.nodes {
		n := &protocolNode{runtime: harness.Start(t, psych.Options{Store: store, Model: psych.UseModel(f), MCP: &psych.MCP{}, Lease: time.Hour})}
		n.api = httpapi.New(httpapi.Options{Runtime: n.runtime, Access: f, Specs: specs, Rate: 1 << 20, Burst: 1 << 20})
		n.gateway = gateway.New(gateway.Options{Runtime: n.runtime, Door: n.api, Specs: specs})
		for _, pattern := range []string{gateway.Path, gateway.AgentPath, gateway.AgentMetadata} {
			n.api.Mount(pattern, n.gateway)
		}
		n.api.Mount("POST /release", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { f.releaseModel() }))
		server := httptest.NewServer(n.api)
		t.Cleanup(func() { n.shutDown(); server.Close() })
		n.url, f.nodes[i] = server.URL, n
	}
	// Only the first node executes Runs, so its streams have every delta.
	var serving sync.WaitGroup
	serving.Go(func() { _ = f.nodes[0].runtime.Serve(t.Context()) })
	t.Cleanup(serving.Wait)
	return f
}

// shutDown ends the node's long requests. Its Runs continue.
func (n *protocolNode) shutDown() {
	n.gateway.EndListening()
	n.api.EndStreams()
}

func (f *protocolFixture) Authenticate(ctx context.Context, token string) (access.Caller, error) {
	if _, revoked := f.revoked.Load(token); revoked {
		return access.Caller{}, &access.Unknown{Why: "revoked"}
	}
	return protocolCallers.Authenticate(ctx, token)
}

func (f *protocolFixture) releaseModel() {
	select {
	case f.release <- struct{}{}:
	case <-harness.Timeout(f.t, time.Minute).Done():
		f.t.Error("no model response was held")
	}
}

// plans holds, for each input, the tools that the model calls in each turn.
var plans = map[string][][]string{
	"read": {{"crm__read"}}, "write": {{"crm__write"}}, "write twice": {{"crm__write"}, {"crm__write"}},
	"write and drop": {{"crm__write", "crm__drop"}}, "ask": {{"ask_user"}}, "ask twice": {{"ask_user", "ask_user"}},
	"ask again": {{"ask_user"}, {"ask_user"}},
}

// Generate is the fixture's model. If the last user message is a key of plans, the model makes that plan's calls, one
// list of tools per turn, and then responds with "Result: " and their results. These messages are special:
//
//	hold      It streams "first half, ", waits for release, and then streams "second half".
//	flaky     It streams "first half, ", waits for release, discards that text and responds with "another attempt".
//	refuse    It responds with a refusal.
//	{"a":1}   It repeats a message that starts with "{", for tests of structured output.
//
// For the message writeFiles, it follows a [harness.Script] that writes files. For any other, it responds with all user
// messages, joined by " | ".
func (f *protocolFixture) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	var inputs, results []string
	turn := 0
	for _, message := range request.Messages {
		switch message.Role {
		case model.RoleUser:
			inputs, results, turn = append(inputs, message.Text), nil, 0
		case model.RoleAssistant:
			turn++
		default:
			results = append(results, message.Text)
		}
	}
	input := inputs[len(inputs)-1]
	response := model.Response{Text: strings.Join(inputs, " | ")}
	switch plan := plans[input]; {
	case input == "hold", input == "flaky":
		onText("first half, ")
		select {
		case <-f.release:
		case <-ctx.Done():
			return model.Response{}, ctx.Err()
		}
		if input == "hold" {
			onText("second half")
			return harness.Say("first half, second half"), nil
		}
		request.OnReset()
		response.Text = "another attempt"
	case input == writeFiles:
		request.Messages = slices.Clone(request.Messages)
		request.Messages[0].Text = growFiles(input)
		return harness.ScriptFollower{}.Generate(ctx, request, onText)
	case input == "refuse":
		response = model.Response{Refusal: "not allowed"}
	case strings.HasPrefix(input, "{"):
		response.Text = input
	case turn < len(plan):
		response.Text = "One moment."
		for i, tool := range plan[turn] {
			arguments := `{"q":"x"}`
			if tool == spec.AskUser {
				arguments = `{"question":"Which colour?"}`
			}
			response.ToolCalls = append(response.ToolCalls, harness.Call(fmt.Sprintf("c%d_%d", len(request.Messages), i), tool, arguments))
		}
	case plan != nil:
		response.Text = "Result: " + strings.Join(results, ", ")
	}
	for word := range strings.SplitAfterSeq(response.Text, " ") {
		onText(word)
	}
	return response, nil
}

// runs returns the store's Runs, newest first.
func (f *protocolFixture) runs() []journal.Summary {
	runs, err := f.nodes[0].runtime.Runs().List(f.t.Context(), journal.Query{})
	check(f.t, err)
	return runs
}

// awaitNewest waits until the newest Run has a status, and returns its ID.
func (f *protocolFixture) awaitNewest(status string) (id string) {
	f.t.Helper()
	harness.Eventually(f.t, "the newest run is "+status, func() bool {
		runs := f.runs()
		if len(runs) > 0 {
			id = runs[0].RunID
		}
		return len(runs) > 0 && string(runs[0].Status) == status
	})
	return id
}

func httpClient(t testing.TB, token string) *http.Client {
	base := &http.Transport{}
	t.Cleanup(base.CloseIdleConnections)
	return &http.Client{Transport: &oauth2.Transport{Source: oauth2.StaticTokenSource(&oauth2.Token{AccessToken: token}), Base: base}}
}

type response struct {
	gjson.Result

	status int
	header http.Header
}

// send sends a request, with additional headers given as names and values in turn. The response of a stream is its
// first event.
func (f *protocolFixture) send(token, method, url, body string, headers ...string) response {
	f.t.Helper()
	request, err := http.NewRequestWithContext(harness.Timeout(f.t, time.Minute), method, url, strings.NewReader(body))
	check(f.t, err)
	request.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
	if request.Close = true; token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	request.Host = request.Header.Get("Host")
	got, err := http.DefaultClient.Do(request)
	check(f.t, err)
	defer got.Body.Close()
	if got.Header.Get("Content-Type") == "text/event-stream" {
		for lines := bufio.NewScanner(got.Body); lines.Scan(); {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				return response{gjson.Parse(data), got.StatusCode, got.Header}
			}
		}
	}
	content, err := io.ReadAll(got.Body)
	check(f.t, err)
	return response{gjson.ParseBytes(content), got.StatusCode, got.Header}
}

// rpc sends a JSON-RPC request to the second node.
func (f *protocolFixture) rpc(token, path, method, params string, headers ...string) response {
	f.t.Helper()
	return f.send(token, http.MethodPost, f.nodes[1].url+path, fmt.Sprintf(`{"jsonrpc":"2.0","id":7,"method":%q,"params":%s}`, method, params), headers...)
}
