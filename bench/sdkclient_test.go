package bench_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"golang.org/x/sync/errgroup"
)

// sdkClient is go-sdk's client in typical use: one session that has listed its tools, with a keep-alive
// connection for each caller.
type sdkClient struct{ session *mcp.ClientSession }

func newSDKClient(t testing.TB, url string) sdkClient {
	t.Helper()
	transport := &http.Transport{MaxIdleConnsPerHost: 256}
	t.Cleanup(transport.CloseIdleConnections)
	session, err := mcp.NewClient(&mcp.Implementation{Name: "bare", Version: "1"}, nil).Connect(t.Context(),
		&mcp.StreamableClientTransport{Endpoint: url, HTTPClient: &http.Client{Transport: transport}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = session.Close() })
	if _, err := session.ListTools(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	return sdkClient{session}
}

// calls is like [fixture.calls], but uses this client.
func (c sdkClient) calls(t testing.TB, callers, each int) []time.Duration {
	t.Helper()
	return timed(t, callers, each, func(ctx context.Context) error {
		result, err := c.session.CallTool(ctx, &mcp.CallToolParams{Name: "echo", Arguments: map[string]any{"text": "hello"}})
		if err == nil && (result.IsError || textOf(result) != "ok") {
			err = fmt.Errorf("unexpected tool result: %v", result.Content)
		}
		return err
	})
}

func textOf(result *mcp.CallToolResult) string {
	if len(result.Content) == 1 {
		if content, ok := result.Content[0].(*mcp.TextContent); ok {
			return content.Text
		}
	}
	return ""
}

// concurrently is like [timed], but returns the total duration.
func concurrently(t testing.TB, callers, each int, call func(context.Context) error) time.Duration {
	t.Helper()
	began := time.Now()
	timed(t, callers, each, call)
	return time.Since(began)
}

// timed runs the call function from the given number of goroutines and returns the duration of every call. The
// parameter named each is the number of calls per goroutine.
func timed(t testing.TB, callers, each int, call func(context.Context) error) []time.Duration {
	t.Helper()
	group, ctx := errgroup.WithContext(context.Background())
	took := make([]time.Duration, callers*each)
	for caller := range callers {
		group.Go(func() error {
			for i := range each {
				began := time.Now()
				if err := call(ctx); err != nil {
					return err
				}
				took[caller*each+i] = time.Since(began)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
	return took
}
