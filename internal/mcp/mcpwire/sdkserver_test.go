package mcpwire_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/messages"
)

type query struct {
	Text   string `json:"text"`
	Region string `json:"region,omitempty"`
}

// sdkServer is go-sdk's own server, with tools of every kind of result.
func sdkServer() *mcp.Server {
	server := mcp.NewServer(&mcp.Implementation{Name: "real", Version: "1"}, &mcp.ServerOptions{Instructions: "Use it well."})
	mcp.AddTool(server, &mcp.Tool{Name: "echo", Description: "says it again"},
		func(_ context.Context, _ *mcp.CallToolRequest, in query) (*mcp.CallToolResult, any, error) {
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: in.Text}}}, nil, nil
		})
	mcp.AddTool(server, &mcp.Tool{Name: "structured", Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}},
		func(_ context.Context, _ *mcp.CallToolRequest, in query) (*mcp.CallToolResult, query, error) {
			return nil, in, nil
		})
	mcp.AddTool(server, &mcp.Tool{Name: "fails"},
		func(context.Context, *mcp.CallToolRequest, query) (*mcp.CallToolResult, any, error) {
			return &mcp.CallToolResult{IsError: true, Content: []mcp.Content{&mcp.TextContent{Text: "no"}}}, nil, nil
		})
	server.AddTool(&mcp.Tool{Name: "mirrored", InputSchema: json.RawMessage(
		`{"type":"object","properties":{"text":{"type":"string"},"region":{"type":"string","x-mcp-header":"Region"}}}`)},
		func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: r.Extra.Header.Get("Mcp-Param-Region")}}}, nil
		})
	return server
}

// A Session and go-sdk's client get the same tools and results from go-sdk's server.
func TestSession_MatchesSDKClient(t *testing.T) {
	calls := []struct{ tool, arguments string }{
		{"echo", `{"text":"größe"}`}, {"structured", `{"text":"a","region":"b"}`}, {"fails", `{"text":"x"}`},
		{"mirrored", `{"text":"x","region":"us-west1"}`}, {"mirrored", `{"region":"Zürich "}`}, {"mirrored", `{"region":null}`},
		{"nothing", `{}`}, {"echo", `{}`},
	}
	for name, stateless := range map[string]bool{modern: true, legacy: false} {
		t.Run(name, func(t *testing.T) {
			server := sdkServer()
			peer := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server },
				&mcp.StreamableHTTPOptions{Stateless: stateless}))
			t.Cleanup(peer.Close)
			bare, err := mcp.NewClient(&mcp.Implementation{Name: "bare", Version: "1"}, nil).Connect(t.Context(),
				&mcp.StreamableClientTransport{Endpoint: peer.URL, HTTPClient: newClient(t), DisableStandaloneSSE: true}, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer bare.Close()
			s, err := mcpwire.Connect(t.Context(), options(t, peer.URL), "")
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			if got, want := s.ProtocolVersion(), bare.InitializeResult().ProtocolVersion; got != want || got != name {
				t.Errorf("negotiated %s, the SDK %s", got, want)
			}
			if s.Instructions() != bare.InitializeResult().Instructions {
				t.Errorf("instructions %q", s.Instructions())
			}
			sameTools(t, s, bare)
			for _, c := range calls {
				want, wantErr := bare.CallTool(t.Context(), &mcp.CallToolParams{Name: c.tool, Arguments: json.RawMessage(c.arguments)})
				got, gotErr := s.CallTool(t.Context(), &messages.CallTool{Tool: c.tool, Arguments: []byte(c.arguments)})
				if (gotErr == nil) != (wantErr == nil) {
					t.Errorf("%s%s: %v, the SDK %v", c.tool, c.arguments, gotErr, wantErr)
				} else if gotErr == nil {
					sameResult(t, got, want)
				}
			}
		})
	}
}

func sameTools(t *testing.T, s *mcpwire.Session, bare *mcp.ClientSession) {
	t.Helper()
	theirs, err := bare.ListTools(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	ours := list(t, s, "").Tools
	if len(ours) != len(theirs.Tools) {
		t.Fatalf("%d tools, the SDK has %d", len(ours), len(theirs.Tools))
	}
	for i, tool := range theirs.Tools {
		var got any
		if err := json.Unmarshal(ours[i].InputSchema, &got); err != nil {
			t.Fatal(err)
		}
		if ours[i].Name != tool.Name || ours[i].Description != tool.Description || !reflect.DeepEqual(got, tool.InputSchema) {
			t.Errorf("%v is not %v", ours[i], tool)
		}
	}
}
