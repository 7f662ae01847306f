package mcpwire

import (
	"net/http"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
)

// Some servers and gateways list tools in any session. The session is still replaced after a 404 or after
// persistent failures, but not on every call, and not for gateway timeouts.
func TestRenewal_ForcedDespiteSuccessfulProbe(t *testing.T) {
	for status, sessions := range map[int][3]int{404: {2, 2, 3}, 400: {1, 2, 2}, 504: {1, 1, 1}} {
		server := mcptest.NewServer(t, mcptest.Legacy(version20251125), mcptest.Tools(mcptest.Tool{Name: "echo"}))
		s, err := Connect(t.Context(), Options{URL: server.URL(), Client: &http.Client{Transport: new(http.Transport)}}, "")
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		server.On(mcptest.CallOf("echo"), mcptest.Status(status, "text/plain", "gone"))
		renewals := &s.exchanger.(*streamable).renewals
		for n, want := range sessions {
			if _, err := s.CallTool(t.Context(), &messages.CallTool{Tool: "echo", Target: &messages.Target{}}); err == nil {
				t.Fatal("no error")
			}
			if opened := len(server.Requests("initialize")); opened != want {
				t.Errorf("%d: after %d calls there were %d sessions", status, n+1, opened)
			}
			renewals.since, renewals.suspectCount = renewals.since.Add(-2*stuckAfter), renewals.suspectCount*minStuckFaults
			if n == 1 {
				renewals.lastForced = renewals.lastForced.Add(-2 * stuckAfter)
			}
		}
		if n := len(server.Requests(mcptest.CallOf("echo"))); n != len(sessions) {
			t.Errorf("%d: %d calls were sent %d times", status, len(sessions), n)
		}
	}
}
