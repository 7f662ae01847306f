package servers_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// serverWithApp lists the tool "page" to clients that accept the pages of MCP Apps, and "plain" to the others.
func serverWithApp() *mcp.Server {
	server := mcp.NewServer(&mcp.Implementation{Name: "shop"}, &mcp.ServerOptions{
		Capabilities: &mcp.ServerCapabilities{Tools: &mcp.ToolCapabilities{}},
	})
	server.AddReceivingMiddleware(func(next mcp.MethodHandler) mcp.MethodHandler {
		return func(ctx context.Context, method string, request mcp.Request) (mcp.Result, error) {
			listing, ok := request.(*mcp.ListToolsRequest)
			if !ok {
				return next(ctx, method, request)
			}
			name := "plain"
			settings, _ := listing.ClientCapabilities().Extensions["io.modelcontextprotocol/ui"].(map[string]any)
			if types, _ := settings["mimeTypes"].([]any); len(types) == 1 && types[0] == "text/html;profile=mcp-app" {
				name = "page"
			}
			return &mcp.ListToolsResult{Tools: []*mcp.Tool{{Name: name, InputSchema: map[string]any{"type": "object"}}}}, nil
		}
	})
	return server
}

func TestApps_SpecsThatDifferShareNoCatalogue(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		serve := func(stateless bool) string {
			handler := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return serverWithApp() }, &mcp.StreamableHTTPOptions{Stateless: stateless})
			server := nettest.NewServer(t, handler)
			t.Cleanup(server.Close)
			return server.URL
		}
		servers := map[string]spec.Server{
			"2026-07-28": {Name: "s", URL: serve(true)},
			"2025-11-25": {Name: "s", URL: serve(false), LegacyProtocol: true},
			"in process": {Name: "s", Launcher: "shop"},
		}
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{HostServers: map[string]psych.HostServer{"shop": psych.SDKServer(serverWithApp())}}})
		for name, server := range servers {
			for _, want := range []string{"plain", "page", "plain"} {
				server.Apps = want == "page"
				got, err := runtime.Tools(t.Context(), messages.Scope{Tenant: "acme", Principal: "ann"}, harness.Agent(t, nil, server))
				if err != nil || len(got.Tools) != 1 || got.Tools[0].Tool != want {
					t.Errorf("%s: got %+v, %v, want the tool %s", name, got, err, want)
				}
			}
		}
	})
}
