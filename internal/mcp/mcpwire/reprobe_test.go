package mcpwire_test

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

// The session is lost if the server is upgraded or downgraded across 2026-07-28, so that its owner reconnects.
func TestReprobe_DetectsChangedRevision(t *testing.T) {
	for name, c := range map[string]struct{ before, after, refusal string }{
		"older":                      {modern, legacy, ""},
		"newer":                      {legacy, modern, `"code":-32600,"message":"no metadata"`},
		"newer, lists its revisions": {legacy, modern, `"code":-32022,"message":"x","data":{"supported":["2026-07-28"],"requested":"2025-11-25"}`},
		"newer, in a draft's code":   {legacy, modern, `"code":-32004,"message":"x","data":{"supported":["2026-07-28"]}`},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPeer(t, c.before)
			s := connect(t, p)
			p.mu.Lock()
			p.version = c.after
			p.mu.Unlock()
			if c.refusal != "" {
				refuses := raw(400, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{`+c.refusal+`}}`)
				p.handle("echo", refuses)
				p.handle("tools/list", refuses)
				p.handle("initialize", raw(400, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32601,"message":"x"}}`))
			}
			if _, err := call(t.Context(), s, "echo"); err == nil || maybeRan(err) {
				t.Errorf("the first call after the change: %v", err)
			}
			waitClosed(t, "the session is lost", s.Lost().Done())
			p.handle("echo", nil)
			if text, err := call(t.Context(), connect(t, p, func(o *mcpwire.Options) { o.KnownVersion = c.before }), "echo"); err != nil || text != "ok" {
				t.Errorf("on a new session: %q, %v", text, err)
			}
		})
	}
}

func TestReprobe_ToolErrorKeepsSession(t *testing.T) {
	relayed := raw(200, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32022,"message":"upstream","data":{"supported":["2026-07-28"]}}}`)
	for _, c := range []struct {
		version string
		odd     behaviour
	}{{modern, raw(400, "text/plain", "no")}, {legacy, raw(400, "text/plain", "no")}, {legacy, relayed}} {
		nettest.Virtual(t, func(t testing.TB) {
			version := c.version
			p := newPeer(t, version)
			p.handle("odd", c.odd)
			s := connect(t, p)
			for range 4 {
				if _, err := call(t.Context(), s, "odd"); err == nil {
					t.Fatal("no error")
				}
			}
			if version == modern {
				eventually(t, "the server is probed", func() bool { return len(p.seen("server/discover")) == 2 })
			}
			select {
			case <-s.Lost().Done():
				t.Error("the session is lost")
			case <-time.After(20 * time.Millisecond):
			}
			if n := len(p.seen("server/discover")); n > 2 {
				t.Errorf("the server was probed %d times", n-1)
			}
		})
	}
}
