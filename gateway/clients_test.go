package gateway_test

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/mark3labs/mcp-go/client"
	"github.com/mark3labs/mcp-go/client/transport"
	mcpgo "github.com/mark3labs/mcp-go/mcp"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/tidwall/gjson"
	"golang.org/x/oauth2"

	"github.com/psych-systems/psych-go/internal/testutil/inspector"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

type mcpClient struct {
	list func() (names []string, err error)
	// call returns the tools/call result as JSON. An error is a protocol error.
	call func(tool string, arguments map[string]any) (result gjson.Result, err error)
}

// clients connects each MCP client implementation to a URL with a token.
var clients = map[string]func(t testing.TB, url, token string) mcpClient{
	"go-sdk of 2026-07-28": goSDK("2026-07-28"),
	"go-sdk of 2025-11-25": goSDK("2025-11-25"),
	"go-sdk of 2025-03-26": goSDK("2025-03-26"),
	"mcp-go of 2026-07-28": mcpGo(),
	"mcp-go of 2025-11-25": mcpGo(client.WithProtocolVersion("2025-11-25")),
	"the inspector":        inspectorClient,
}

func connect(t testing.TB, url, token, revision string, options *mcp.ClientOptions) *mcp.ClientSession {
	t.Helper()
	transport := &oauth2.Transport{Source: oauth2.StaticTokenSource(&oauth2.Token{AccessToken: token}), Base: nettest.Transport(t)}
	session, err := mcp.NewClient(&mcp.Implementation{Name: "go-sdk", Version: "1"}, options).Connect(t.Context(),
		&mcp.StreamableClientTransport{Endpoint: url, HTTPClient: &http.Client{Transport: transport}, DisableStandaloneSSE: true},
		&mcp.ClientSessionOptions{ProtocolVersion: revision})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = session.Close() })
	if spoken := session.InitializeResult().ProtocolVersion; spoken != revision {
		t.Errorf("negotiated %s, want %s", spoken, revision)
	}
	return session
}

func goSDK(revision string) func(testing.TB, string, string) mcpClient {
	return func(t testing.TB, url, token string) mcpClient {
		session := connect(t, url, token, revision, nil)
		return mcpClient{
			list: func() (names []string, err error) {
				for tool, err := range session.Tools(t.Context(), nil) {
					if err != nil {
						return nil, err
					}
					names = append(names, tool.Name)
				}
				return names, nil
			},
			call: func(tool string, arguments map[string]any) (gjson.Result, error) {
				result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: tool, Arguments: arguments})
				return asJSON(result), err
			},
		}
	}
}

func mcpGo(options ...client.ClientOption) func(testing.TB, string, string) mcpClient {
	return func(t testing.TB, url, token string) mcpClient {
		way, err := transport.NewStreamableHTTP(url, transport.WithHTTPHeaders(map[string]string{"Authorization": "Bearer " + token}))
		if err != nil {
			t.Fatal(err)
		}
		session := client.NewClient(way, options...)
		t.Cleanup(func() { _ = session.Close() })
		if err := session.Start(context.WithoutCancel(t.Context())); err != nil {
			t.Fatal(err)
		}
		if _, err := session.Initialize(t.Context(), mcpgo.InitializeRequest{Params: mcpgo.InitializeParams{
			ProtocolVersion: "2025-11-25", ClientInfo: mcpgo.Implementation{Name: "mcp-go", Version: "1"},
		}}); err != nil {
			t.Fatal(err)
		}
		return mcpClient{
			list: func() (names []string, err error) {
				listed, err := session.ListTools(t.Context(), mcpgo.ListToolsRequest{})
				if err != nil {
					return nil, err
				}
				for _, tool := range listed.Tools {
					names = append(names, tool.Name)
				}
				return names, nil
			},
			call: func(tool string, arguments map[string]any) (gjson.Result, error) {
				result, err := session.CallTool(t.Context(), mcpgo.CallToolRequest{Params: mcpgo.CallToolParams{Name: tool, Arguments: arguments}})
				return asJSON(result), err
			},
		}
	}
}

// inspectorClient runs the MCP Inspector once per request.
func inspectorClient(t testing.TB, url, token string) mcpClient {
	return mcpClient{
		list: func() (names []string, err error) {
			printed, err := inspector.Ask(t, url, token, "--method", "tools/list")
			for _, name := range gjson.Get(printed, "tools.#.name").Array() {
				names = append(names, name.String())
			}
			return names, err
		},
		call: func(tool string, arguments map[string]any) (gjson.Result, error) {
			asked := []string{"--method", "tools/call", "--tool-name", tool}
			for name, value := range arguments {
				text, _ := json.Marshal(value)
				asked = append(asked, "--tool-arg", name+"="+strings.Trim(string(text), `"`))
			}
			printed, err := inspector.Ask(t, url, token, asked...)
			if gjson.Get(printed, "isError").Bool() {
				err = nil // the Inspector exits with an error if the tool fails
			}
			return gjson.Parse(printed), err
		},
	}
}

func asJSON(result any) gjson.Result {
	text, _ := json.Marshal(result)
	return gjson.ParseBytes(text)
}

func TestDocs_NameTheTestedInspectorVersion(t *testing.T) {
	page, err := os.ReadFile("../docs/guides/gateway.md")
	if err != nil {
		t.Fatal(err)
	}
	lock, err := os.ReadFile("../internal/testutil/inspector/package-lock.json")
	if err != nil {
		t.Fatal(err)
	}
	pinned := gjson.GetBytes(lock, `packages.node_modules/@modelcontextprotocol/inspector`)
	version := pinned.Get("version").String()
	_, node, _ := strings.Cut(pinned.Get("engines.node").String(), ">=") // the ranges before it are for older major versions
	for _, said := range []string{"npx @modelcontextprotocol/inspector@" + version + " ", "Node.js " + node + " or later"} {
		if !strings.Contains(string(page), said) {
			t.Errorf("docs/guides/gateway.md does not say %q", said)
		}
	}
}
