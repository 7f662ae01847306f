package mcpwire_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/peertest"
	"github.com/psych-systems/psych-go/messages"
)

// expectLeaseIsChecked makes a call after its lease has expired, and then within its lease. Only the second may reach
// the server. received returns the number of calls that have.
func expectLeaseIsChecked(t *testing.T, s *mcpwire.Session, call *messages.CallTool, received func() int) {
	t.Helper()
	call.SendByUnixMs = time.Now().UnixMilli()
	_, err := s.CallTool(t.Context(), call)
	if !messages.FailureOf(err).GetLeaseExpired() || maybeRan(err) || received() != 0 {
		t.Fatalf("after the lease expired, the server received %d calls and the error is %v", received(), err)
	}
	call.SendByUnixMs = time.Now().Add(time.Hour).UnixMilli()
	if _, err := s.CallTool(t.Context(), call); received() != 1 {
		t.Fatalf("within the lease, the server received %d calls and the error is %v", received(), err)
	}
}

// Another process may own the Run once its lease has expired, and may already have recorded the call's outcome.
func TestCallTool_IsNotSentAfterLeaseExpires(t *testing.T) {
	for _, version := range []string{"2025-11-25", "2026-07-28"} {
		t.Run(version, func(t *testing.T) {
			p := newPeer(t, version)
			s := connect(t, p)
			expectLeaseIsChecked(t, s, &messages.CallTool{Tool: "echo"}, func() int { return countMethod(p, "tools/call") })
		})
	}
	t.Run("resource", func(t *testing.T) {
		p := newPeer(t, "2026-07-28")
		read := &messages.CallTool{Tool: "read_resource", Arguments: toolcall.ForResources([]byte(`{"uri":"note:1"}`))}
		expectLeaseIsChecked(t, connect(t, p), read, func() int { return countMethod(p, "resources/read") })
	})
	t.Run("HTTP+SSE", func(t *testing.T) {
		p := newSSEPeer(t)
		expectLeaseIsChecked(t, connectSSE(t, p), &messages.CallTool{Tool: "echo"}, func() int { return p.count("tools/callecho") })
	})
	t.Run("A2A", func(t *testing.T) {
		var tasks atomic.Int32
		server := nettest.NewServer(t, peertest.Handler(func(context.Context, string) string {
			tasks.Add(1)
			return "done"
		}))
		t.Cleanup(server.Close)
		o := options(t, server.URL)
		o.Transport = messages.TransportA2A
		s, err := mcpwire.Connect(t.Context(), o, "")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		call := &messages.CallTool{Tool: names(list(t, s, "")), Arguments: []byte(`{"task":"pay"}`)}
		expectLeaseIsChecked(t, s, call, func() int { return int(tasks.Load()) })
	})
}

func countMethod(p *peer, method string) (count int) {
	for _, r := range p.seen("") {
		if strings.Contains(r.Body, `"method":"`+method+`"`) {
			count++
		}
	}
	return count
}
