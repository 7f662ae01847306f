package bench_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	mcpclient "github.com/mark3labs/mcp-go/client"
	"github.com/mark3labs/mcp-go/client/transport"
	"github.com/mark3labs/mcp-go/mcp"
)

// mcpGo is mcp-go's client, set up like [sdkClient].
type mcpGo struct{ session *mcpclient.Client }

func newMCPGo(t testing.TB, url string) mcpGo {
	t.Helper()
	pooled := &http.Transport{MaxIdleConnsPerHost: 256}
	t.Cleanup(pooled.CloseIdleConnections)
	way, err := transport.NewStreamableHTTP(url, transport.WithHTTPBasicClient(&http.Client{Transport: pooled}))
	if err != nil {
		t.Fatal(err)
	}
	session := mcpclient.NewClient(way)
	t.Cleanup(func() { _ = session.Close() })
	if err := session.Start(context.WithoutCancel(t.Context())); err != nil {
		t.Fatal(err)
	}
	if _, err := session.Initialize(t.Context(), mcp.InitializeRequest{Params: mcp.InitializeParams{
		ClientInfo: mcp.Implementation{Name: "mcp-go", Version: "1"},
	}}); err != nil {
		t.Fatal(err)
	}
	if _, err := session.ListTools(t.Context(), mcp.ListToolsRequest{}); err != nil {
		t.Fatal(err)
	}
	return mcpGo{session}
}

// calls is like [fixture.calls], but uses this client.
func (c mcpGo) calls(t testing.TB, callers, each int) []time.Duration {
	t.Helper()
	return timed(t, callers, each, func(ctx context.Context) error {
		result, err := c.session.CallTool(ctx, mcp.CallToolRequest{Params: mcp.CallToolParams{
			Name: "echo", Arguments: map[string]any{"text": "hello"},
		}})
		if err == nil && (result.IsError || len(result.Content) != 1 || mcp.GetTextFromContent(result.Content[0]) != "ok") {
			err = fmt.Errorf("unexpected tool result: %v", result.Content)
		}
		return err
	})
}
