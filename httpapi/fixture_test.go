package httpapi_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/grant/browser"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/journalfile"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// callers maps tokens to a tenant's users and approver, another tenant's approver, and an operator.
var callers = access.Known{
	"ann":  {Scope: messages.Scope{Tenant: "acme", Principal: "ann"}},
	"bob":  {Scope: messages.Scope{Tenant: "acme", Principal: "bob"}},
	"cho":  {Scope: messages.Scope{Tenant: "acme", Principal: "cho"}, Roles: []access.Role{access.Approver}},
	"eve":  {Scope: messages.Scope{Tenant: "globex", Principal: "ann"}, Roles: []access.Role{access.Approver}},
	"root": {Scope: messages.Scope{Tenant: "platform", Principal: "root"}, Roles: []access.Role{access.Operator}},
}

// fixture is a serving runtime behind the HTTP API.
type fixture struct {
	api      *httpapi.API
	t        testing.TB
	client   *http.Client
	url      string
	document apiDocument
	server   *mcptest.Server
	model    *mcptest.Model
	runtime  *psych.Runtime
	store    journal.Store
	// crm is an MCP server that requires user authorization. Its authorization server is the authority field.
	crm       *mcptest.Server
	authority *mcptest.AuthorizationServer
	logs      *observer.ObservedLogs
}

// newFixture starts a server with the read-only tool find and the destructive tool drop. Its model calls the
// tool that the input names and then repeats the result.
func newFixture(t testing.TB, change ...func(*httpapi.Options)) *fixture {
	t.Helper()
	s := &fixture{t: t, client: http.DefaultClient, document: readDocument(t), server: mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "find", Annotations: `{"readOnlyHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text("a teapot") }},
		mcptest.Tool{Name: "drop", Annotations: `{"destructiveHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text("dropped") }},
	)), model: mcptest.NewModel(t), authority: mcptest.NewAuthorizationServer(t, mcptest.Authority{})}
	s.crm = mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "contacts", Annotations: `{"readOnlyHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text("Ann and Bob") }},
	), mcptest.Protected(s.authority, mcptest.Protection{
		Scopes:   map[string][]string{mcptest.CallOf("contacts"): {"contacts"}, mcptest.Any: {"read"}},
		Metadata: func(document map[string]any) { delete(document, "scopes_supported") },
	}))
	s.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		last := request.Messages[len(request.Messages)-1]
		if last.Role == "user" && (last.Content == "find" || last.Content == "drop") {
			return mcptest.Ask(mcptest.ModelCall{ID: "call", Name: "shop__" + last.Content, Arguments: `{}`})
		}
		if last.Role == "user" && last.Content == "contacts" {
			return mcptest.Ask(mcptest.ModelCall{ID: "call", Name: "crm__contacts", Arguments: `{}`})
		}
		return mcptest.Say("I read: " + last.Content)
	})
	core, logs := observer.New(zap.DebugLevel)
	s.logs = logs
	store, err := sqlite.Open(t.Context(), journalfile.New(t))
	if err != nil {
		t.Fatal(err)
	}
	s.store = store
	consents := &browser.Redirect{Store: memory.New(), Back: "https://agents.example.com/console/"}
	var hooks testhook.Settings
	if network := nettest.NetworkOf(t); network != nil {
		hooks.Dial, s.client = network.Dial, &http.Client{Transport: nettest.Transport(t)}
	}
	s.runtime, err = psych.New(testhook.With(psych.Options{
		Model: psych.OpenAI(s.model.URL(), nil), MCP: &psych.MCP{TokenStore: consents.Store, Redirect: consents}, Store: store, Approvals: approval.Rules{}, Logger: zap.New(core),
		Egress: egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, AllowHTTP: true},
		Lease:  testenv.HangTimeout,
	}, hooks))
	if err != nil {
		t.Fatal(err)
	}
	specs := map[string]spec.Version{}
	for name, server := range map[string]spec.Server{
		"support": {Name: "shop", URL: s.server.URL()},
		"sales":   {Name: "crm", URL: s.crm.URL(), OAuth: &spec.OAuth{Grant: spec.GrantAuthorizationCode}},
	} {
		version, err := spec.New(spec.Spec{Name: name, Model: spec.Model{Model: "gpt-5"}, MCPServers: []spec.Server{server}})
		if err != nil {
			t.Fatal(err)
		}
		specs[name] = version
	}
	options := httpapi.Options{
		Runtime: s.runtime, Access: callers, Consents: consents, Specs: func() map[string]spec.Version { return specs }, Logger: zap.New(core),
	}
	for _, one := range change {
		one(&options)
	}
	s.api = httpapi.New(options)
	closeServer := s.listen(s.api)
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.runtime.Serve(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
		ending, cancel := context.WithTimeout(context.Background(), testenv.HangTimeout)
		defer cancel()
		if err := s.runtime.Close(ending); err != nil {
			t.Error(err)
		}
		closeServer(ending)
		http.DefaultClient.CloseIdleConnections()
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// listen serves api and sets s.url. In a virtual test it uses the in-memory network instead of a socket.
func (s *fixture) listen(api *httpapi.API) (closeServer func(context.Context)) {
	if nettest.NetworkOf(s.t) != nil {
		server := nettest.NewServer(s.t, api)
		s.url = server.URL
		return func(context.Context) { api.EndStreams(); server.Close() }
	}
	listening, err := api.Listen(s.t.Context(), httpapi.Listening{Address: "127.0.0.1:0"})
	if err != nil {
		s.t.Fatal(err)
	}
	s.url = "http://" + listening.Address()
	return listening.Close
}

// apiResponse is a response with its body parsed as JSON.
type apiResponse struct {
	gjson.Result

	status int
	header http.Header
}

// do sends a request with who as its bearer token, and validates the request and response against the OpenAPI
// document.
func (s *fixture) do(who, method, path string, body any, change ...func(*http.Request)) apiResponse {
	s.t.Helper()
	var sent []byte
	if body != nil {
		sent, _ = json.Marshal(body)
	}
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.url+path, bytes.NewReader(sent))
	if err != nil {
		s.t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+who)
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	for _, one := range change {
		one(request)
	}
	response, err := s.client.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	s.document.check(s.t, request, sent, response, got)
	return apiResponse{gjson.ParseBytes(got), response.StatusCode, response.Header}
}

type object = map[string]any

func (s *fixture) start(who, input string) string {
	s.t.Helper()
	return s.startOf(who, "support", input)
}

func (s *fixture) startOf(who, spec, input string) string {
	s.t.Helper()
	started := s.do(who, "POST", "/v1/runs", object{"spec": spec, "input": input})
	if started.status != http.StatusAccepted || started.header.Get("Location") != "/v1/runs/"+started.Get("run_id").String() {
		s.t.Fatalf("%d %s", started.status, started.Raw)
	}
	return started.Get("run_id").String()
}

func (s *fixture) awaitStatus(who, id, status string) apiResponse {
	s.t.Helper()
	for deadline := time.Now().Add(testenv.HangTimeout); ; time.Sleep(10 * time.Millisecond) {
		got := s.do(who, "GET", "/v1/runs/"+id, nil)
		if got.Get("status").String() == status {
			return got
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("the Run did not reach the status %s: %s", status, got.Raw)
		}
	}
}
