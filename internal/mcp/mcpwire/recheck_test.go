package mcpwire_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/messages"
)

func withEndedCredential(o *mcpwire.Options) {
	o.Recheck = func(context.Context, *messages.CallTool) error { return messages.ErrStaleKey }
}

// A listing is not repeated with a credential that has ended. The handshake is, because its first attempt is not checked either.
func TestRepeat_RechecksAllButTheHandshake(t *testing.T) {
	p := newPeer(t, modern)
	for _, method := range []string{"server/discover", "tools/list"} {
		p.handle(method, func(w http.ResponseWriter, r *request) {
			if len(p.seen(method)) == 1 {
				writeAndReset(w, "")
				return
			}
			p.standard(w, r)
		})
	}
	s := connect(t, p, withEndedCredential)
	_, err := s.ListTools(t.Context(), "", "")
	if sent := len(p.seen("tools/list")); sent != 1 || !errors.Is(err, messages.ErrStaleKey) {
		t.Errorf("the listing was sent %d times, and its error is %v", sent, err)
	}
}

// The credential ends while the session refreshes its headers. That stops a call unless the server has started it.
func TestCallTool_RechecksAfterHeaderRefresh(t *testing.T) {
	mismatch := raw(400, "application/json", `{"jsonrpc":"2.0","id":$ID,"error":{"code":-32020,"message":"Header mismatch"}}`)
	for name, test := range map[string]struct {
		responses []behaviour
		wantSent  int
		want      error
	}{
		"first round": {[]behaviour{mismatch, withResult(okResult)}, 1, messages.ErrStaleKey},
		"later round": {[]behaviour{withState("s"), mismatch, withResult(okResult)}, 3, nil},
	} {
		p := newPeer(t, modern)
		s := connect(t, p, withEndedCredential)
		p.handle("tools/list", lists("", `[{"name":"sql","inputSchema":{"type":"object","properties":{"a":{"type":"string","x-mcp-header":"A"}}}}]`))
		p.handle("sql", func(w http.ResponseWriter, r *request) { test.responses[len(p.seen("sql"))-1](w, r) })
		_, err := s.CallTool(t.Context(), &messages.CallTool{Tool: "sql", Arguments: []byte(`{"a":"x"}`)})
		sent := len(p.seen("sql"))
		if sent != test.wantSent || !errors.Is(err, test.want) || (err != nil && maybeRan(err)) {
			t.Errorf("%s: the call was sent %d times, and its error is %v", name, sent, err)
		}
	}
}

// A page may take long, and the credential may end meanwhile. The requests are two pages, a comparison that finds a change,
// and the first page again.
func TestListTools_RechecksBeforeEachFurtherRequest(t *testing.T) {
	for allowed := 1; allowed <= 3; allowed++ {
		p := newPeer(t, modern)
		p.handle("tools/list", byOffset(func(n int) string { return fmt.Sprintf("a%d b c", n) }))
		s := connect(t, p, func(o *mcpwire.Options) {
			o.Recheck = func(context.Context, *messages.CallTool) error {
				if len(p.seen("tools/list")) < allowed {
					return nil
				}
				return messages.ErrStaleKey
			}
		})
		_, err := s.ListTools(t.Context(), "", "")
		if sent := len(p.seen("tools/list")); sent != allowed {
			t.Errorf("the credential ended after %d requests, but %d were sent: %v", allowed, sent, err)
		}
	}
}
