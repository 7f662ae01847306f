package gateway_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// The HTTP server's read and write timeouts do not limit a tool call.
func TestCall_OutlastsHTTPServerTimeouts(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t, []mcptest.Tool{{Name: "wait", Annotations: `{"readOnlyHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result {
			time.Sleep(3 * time.Second)
			return mcptest.Text("waited")
		}}})
		specs := func() map[string]spec.Version { return map[string]spec.Version{"support": s.version} }
		impatient := nettest.NewServer(t, gateway.New(gateway.Options{
			Runtime: s.runtime, Specs: specs, Door: httpapi.New(httpapi.Options{Runtime: s.runtime, Access: callers, Specs: specs}),
		}), func(server *http.Server) { server.ReadTimeout, server.WriteTimeout = 2*time.Second, 2*time.Second })
		defer impatient.Close()
		for _, revision := range []string{"2025-11-25", "2026-07-28"} {
			visitor := goSDK(revision)(t, impatient.URL+"/mcp/support", "token-of-ann")
			if result, err := visitor.call("shop__wait", nil); err != nil || result.Get("content.0.text").String() != "waited" {
				t.Errorf("%s: %s, %v", revision, result.Raw, err)
			}
		}
	})
}

func TestCall_IsCancelledWithClientRequest(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		begun, ended := make(chan struct{}), make(chan struct{})
		s := newFixture(t, []mcptest.Tool{{Name: "wait", Annotations: `{"readOnlyHint":true}`, Call: func(ctx context.Context, _ mcptest.Call) mcptest.Result {
			close(begun)
			<-ctx.Done()
			close(ended)
			return mcptest.Text("too late")
		}}})
		session := connect(t, s.url+"/mcp/support", "token-of-ann", "2026-07-28", nil)
		ctx, giveUp := context.WithCancel(t.Context())
		go func() {
			<-begun
			giveUp()
		}()
		if result, err := session.CallTool(ctx, &mcp.CallToolParams{Name: "shop__wait"}); err == nil {
			t.Errorf("the client got %s", asJSON(result).Raw)
		}
		select {
		case <-ended:
		case <-time.After(20 * time.Second):
			t.Fatal("the call was not cancelled")
		}
		for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) {
			records := s.lastRecords()
			if end, ok := records[len(records)-1].Entry.(journal.RunFinished); ok {
				if end.State != journal.StateAborted {
					t.Errorf("the run ended %+v", end)
				}
				return
			}
			if time.Now().After(deadline) {
				t.Fatal("the Run did not finish")
			}
		}
	})
}
