package models_test

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/peertest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// tokenLifetime is shorter than an episode, so tokens are also refreshed while Runs execute.
const tokenLifetime = 30 * time.Second

// peer is a server that the simulation restarts.
type peer interface {
	Start()
	Stop()
}

// startPeers starts the servers: "crm" requires OAuth, "old" has sessions, "sdk" is the official Go SDK, and "peer"
// is an A2A agent.
func (s *simulation) startPeers() {
	tools := []mcptest.Tool{
		{Name: toolRead, Annotations: `{"readOnlyHint":true}`}, {Name: toolDelete, Annotations: `{"destructiveHint":true}`},
		{Name: toolWrite}, {Name: toolLost}, {Name: toolGarbled}, {Name: toolLarge}, {Name: toolSecret}, {Name: toolSend},
	}
	sdk := mcp.NewServer(&mcp.Implementation{Name: "sdk", Version: "1"}, nil)
	for i := range tools {
		tool := &tools[i]
		tool.Annotations = cmp.Or(tool.Annotations, `{"destructiveHint":false}`)
		tool.Call = func(ctx context.Context, c mcptest.Call) mcptest.Result {
			return mcptest.Text(s.execute(ctx, tool.Name, argumentsOf(c.Arguments)))
		}
		definition := &mcp.Tool{Name: tool.Name, InputSchema: json.RawMessage(`{"type":"object"}`)}
		s.must(json.Unmarshal([]byte(tool.Annotations), &definition.Annotations))
		sdk.AddTool(definition, func(ctx context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: s.execute(ctx, tool.Name, argumentsOf(r.Params.Arguments))}}}, nil
		})
	}
	s.tools = tools
	s.authority = mcptest.NewAuthorizationServer(s.t, mcptest.Authority{Lifetime: tokenLifetime})
	s.authority.On(mcptest.TokenEndpoint, mcptest.Do("track grants", s.trackGrants))
	s.crm = mcptest.NewServer(s.t, mcptest.Tools(tools...), mcptest.Protected(s.authority, mcptest.Protection{}))
	s.old = mcptest.NewServer(s.t, mcptest.Tools(tools...), mcptest.Legacy(mcptest.Version20251125))
	s.sdk = mcptest.NewHost(s.t, mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return sdk }, &mcp.StreamableHTTPOptions{Stateless: true}))
	s.peer = mcptest.NewHost(s.t, peertest.Handler(func(ctx context.Context, task string) string {
		return s.execute(ctx, toolPeer, taskArguments(task))
	}))
	s.peers = map[string]peer{"authority": s.authority, "crm": s.crm, "old": s.old, "sdk": s.sdk, "peer": s.peer}
	s.servers = []spec.Server{
		{Name: "crm", URL: s.crm.URL(), OAuth: harness.UserGrant},
		{Name: "old", URL: s.old.URL(), Credential: "key"},
		{Name: "sdk", URL: s.sdk.URL(), Credential: "key"},
	}
}

// The ways in which the mock servers respond to toolLost and toolGarbled.
var (
	lostResponses    = []mcptest.Behaviour{mcptest.Reset(), mcptest.Close(), mcptest.Hang()}
	garbledResponses = []mcptest.Behaviour{
		mcptest.JSON("<<<"), mcptest.WrongID(), mcptest.CutHalfway(), mcptest.ResetHalfway(), mcptest.Body("text/html", "<p>Log in."),
	}
)

// execute implements every tool. It takes time, so that faults occur while calls are in flight.
func (s *simulation) execute(ctx context.Context, tool string, args arguments) string {
	if args.ID == "" {
		s.t.Errorf("%s received the arguments %+v", tool, args)
	}
	s.mu.Lock()
	s.history.executions[args.ID]++
	s.mu.Unlock()
	select {
	case <-time.After(time.Duration(s.randomFor(args.ID).IntN(2000)) * time.Millisecond):
	case <-ctx.Done():
	}
	return resultOf(tool, args.ID)
}

// trackGrants serves a token request and records the loss of a grant: its refresh token is rejected, or another
// consent replaces it.
func (s *simulation) trackGrants(x *mcptest.Exchange) {
	form, reply := x.Request.Form(), gjson.Parse(x.Reply())
	owner, issued := s.authority.Owner(reply.Get("access_token").String())
	s.mu.Lock()
	switch {
	case issued:
		if form.Has("code") && slices.Contains(slices.Collect(maps.Values(s.refreshOwners)), owner.Subject) {
			s.lostGrants = append(s.lostGrants, lostGrant{caller: owner.Subject, from: time.Now()})
		}
		s.refreshOwners[reply.Get("refresh_token").String()] = owner.Subject
	case form.Has("refresh_token"):
		s.lostGrants = append(s.lostGrants, lostGrant{caller: s.refreshOwners[form.Get("refresh_token")], from: time.Now()})
	}
	s.mu.Unlock()
	x.Ordinary()
}

// requests returns the calls that the servers and the peer received.
func (s *simulation) requests() (all []request) {
	for _, r := range s.peer.Requests() {
		if task := peertest.Task(r.Body); task != "" {
			all = append(all, request{taskArguments(task), strings.TrimPrefix(r.Token(), "key-of-"), r.At, false})
		}
	}
	for name, log := range map[string][]mcptest.Request{
		"crm": s.crm.Requests(mcptest.Any), "old": s.old.Requests(mcptest.Any), "sdk": s.sdk.Requests(),
	} {
		for _, r := range log {
			if r.Method != "tools/call" {
				continue
			}
			var params struct{ Arguments arguments }
			s.must(json.Unmarshal(r.Params, &params))
			owner := strings.TrimPrefix(r.Token(), "key-of-")
			if issued, ok := s.authority.Owner(r.Token()); ok {
				owner = issued.Subject
			}
			all = append(all, request{params.Arguments, owner, r.At, name == "crm"})
		}
	}
	return all
}

func nameOf(scope messages.Scope) string { return scope.Tenant + "/" + scope.Principal }

// keys resolves a token that names its scope. All tokens have the same identity, so only the
// scope keeps their connections apart.
type keys struct{}

func (keys) Resolve(_ context.Context, scope messages.Scope, _ string) (secret.Credential, error) {
	return secret.Credential{Value: secret.NewText("key-of-" + nameOf(scope)), Identity: "1"}, nil
}

// consent signs users in as "tenant/principal", because tenants share principal names.
type consent struct{ *harness.Consent }

func (c consent) Begin(ctx context.Context, about psych.Authorization) (psych.Redirection, error) {
	about.Scope.Principal = nameOf(about.Scope)
	return c.Consent.Begin(ctx, about)
}
