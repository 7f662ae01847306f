package gateway_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/journalfile"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// callers maps tokens to a tenant's user, its approver, and another tenant's user.
var callers = access.Known{
	"token-of-ann": {Scope: messages.Scope{Tenant: "acme", Principal: "ann"}},
	"token-of-sam": {Scope: messages.Scope{Tenant: "acme", Principal: "sam"}, Roles: []access.Role{access.SelfApprover}},
	"token-of-cho": {Scope: messages.Scope{Tenant: "acme", Principal: "cho"}, Roles: []access.Role{access.Approver}},
	"token-of-eve": {Scope: messages.Scope{Tenant: "globex", Principal: "eve"}},
}

// unusedModel counts requests, of which there should be none.
type unusedModel struct{ requests atomic.Int64 }

func (s *unusedModel) Generate(context.Context, model.Request, func(string)) (model.Response, error) {
	s.requests.Add(1)
	return model.Response{Text: "unexpected model request"}, nil
}

// fixture is a serving runtime behind a gateway.
type fixture struct {
	testing.TB

	url     string
	server  *mcptest.Server
	model   *unusedModel
	runtime *psych.Runtime
	store   journal.Store
	version spec.Version
}

// shopTools returns the tools find and drop. Both report whose key they were called with.
func shopTools() []mcptest.Tool {
	tell := func(what string) func(context.Context, mcptest.Call) mcptest.Result {
		return func(_ context.Context, call mcptest.Call) mcptest.Result {
			got, _ := json.Marshal(map[string]any{
				"content":           []any{map[string]any{"type": "text", "text": what + " by " + strings.TrimPrefix(call.Token, "key-of-")}},
				"structuredContent": map[string]any{"arguments": call.Arguments},
			})
			return mcptest.Raw(string(got))
		}
	}
	return []mcptest.Tool{
		{Name: "find", Annotations: `{"readOnlyHint":true}`, InputSchema: `{"type":"object","properties":{"what":{"type":"string"}},"required":["what"]}`, Call: tell("found")},
		{Name: "drop", Annotations: `{"destructiveHint":true}`, Call: tell("dropped")},
	}
}

// newFixture starts a shop server. acme may use all its tools, and globex only find*.
func newFixture(t testing.TB, tools []mcptest.Tool, change ...func(*psych.Options, *spec.Spec)) *fixture {
	t.Helper()
	s := &fixture{TB: t, model: &unusedModel{}, server: mcptest.NewServer(t, mcptest.Tools(tools...))}
	keys := filepath.Join(t.TempDir(), "secrets.yaml")
	if err := os.WriteFile(keys, []byte(`{acme: {"*": {shop: key-of-acme}}, globex: {"*": {shop: key-of-globex}}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	var err error
	if s.store, err = sqlite.Open(t.Context(), journalfile.New(t)); err != nil {
		t.Fatal(err)
	}
	options := psych.Options{
		Model: psych.UseModel(s.model), Store: s.store, Approvals: approval.Rules{}, Lease: time.Minute,
		MCP:     &psych.MCP{Secrets: secret.NewFile(keys, secret.NewIdentities(secret.Text{}))},
		Egress:  egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, AllowHTTP: true},
		Tenants: map[string]psych.Tenant{"globex": {Allow: map[string][]string{"shop": {"find*"}}}},
	}
	definition := spec.Spec{
		Name: "support", Instructions: "Nothing for clients.", Model: spec.Model{Model: "gpt-5"},
		MCPServers: []spec.Server{{Name: "shop", URL: s.server.URL(), Credential: "shop"}},
	}
	for _, one := range change {
		one(&options, &definition)
	}
	if network := nettest.NetworkOf(t); network != nil {
		options = testhook.With(options, testhook.Settings{Dial: network.Dial})
	}
	if s.runtime, err = psych.New(options); err != nil {
		t.Fatal(err)
	}
	if s.version, err = spec.New(definition); err != nil {
		t.Fatal(err)
	}
	s.serve(func() map[string]spec.Version { return map[string]spec.Version{"support": s.version} })
	return s
}

func (s *fixture) serve(specs func() map[string]spec.Version) {
	api := httpapi.New(httpapi.Options{Runtime: s.runtime, Access: callers, Specs: specs, Rate: 1 << 20, Burst: 1 << 20})
	clients := gateway.New(gateway.Options{Runtime: s.runtime, Door: api, Specs: specs, Issuer: "https://id.example.com"})
	api.Mount(gateway.Path, clients)
	api.Mount(gateway.Metadata, clients)
	closeServer := s.listen(api)
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.runtime.Serve(ctx) }()
	s.Cleanup(func() {
		stop()
		if err := <-served; err != nil {
			s.Error(err)
		}
		ending, cancel := context.WithTimeout(context.Background(), testenv.HangTimeout)
		defer cancel()
		if err := s.runtime.Close(ending); err != nil {
			s.Error(err)
		}
		clients.EndListening()
		closeServer(ending)
		http.DefaultClient.CloseIdleConnections()
		if err := s.store.Close(); err != nil {
			s.Error(err)
		}
	})
}

// listen serves api and sets s.url. In a virtual test it uses the in-memory network instead of a socket.
func (s *fixture) listen(api *httpapi.API) (closeServer func(context.Context)) {
	if nettest.NetworkOf(s.TB) != nil {
		server := nettest.NewServer(s.TB, api)
		s.url = server.URL
		return func(context.Context) { api.EndStreams(); server.Close() }
	}
	listening, err := api.Listen(s.Context(), httpapi.Listening{Address: "127.0.0.1:0"})
	if err != nil {
		s.Fatal(err)
	}
	s.url = "http://" + listening.Address()
	return listening.Close
}

func (s *fixture) lastRecords() []journal.Record {
	s.Helper()
	found, err := s.runtime.Runs().List(s.Context(), journal.Query{})
	if err != nil || len(found) == 0 {
		s.Fatalf("%d runs, %v", len(found), err)
	}
	records, err := s.runtime.Runs().Records(s.Context(), found[0].RunID, 0)
	if err != nil {
		s.Fatal(err)
	}
	return records
}

func (s *fixture) checkAllRunsEnded() {
	s.Helper()
	found, err := s.runtime.Runs().List(s.Context(), journal.Query{})
	if err != nil {
		s.Fatal(err)
	}
	for _, one := range found {
		if !one.Status.Ended() {
			s.Errorf("the run %s is %s", one.RunID, one.Status)
		}
	}
}
