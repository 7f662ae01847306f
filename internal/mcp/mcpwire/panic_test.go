package mcpwire_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
)

// Authorize is the embedder's code. On every transport, its panic fails only one call and does not prevent
// Close.
func TestAuthorize_PanicFailsOnlyItsCall(t *testing.T) {
	var broken atomic.Bool
	resolving := func(o *mcpwire.Options) {
		o.Authorize = func(context.Context, string) (mcpwire.Token, error) {
			if broken.Load() {
				panic("the resolver is broken")
			}
			return mcpwire.Token{}, nil
		}
	}
	for name, open := range map[string]func(t *testing.T) *mcpwire.Session{
		modern: func(t *testing.T) *mcpwire.Session { return connect(t, newPeer(t, modern), resolving) },
		legacy: func(t *testing.T) *mcpwire.Session { return connect(t, newPeer(t, legacy), resolving) },
		oldest: func(t *testing.T) *mcpwire.Session { return connectSSE(t, newSSEPeer(t), resolving) },
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			broken.Store(true)
			if _, err := call(t.Context(), s, "echo"); failure.KindOf(err) != failure.KindInternal {
				t.Errorf("the call failed with %v", err)
			}
			broken.Store(false)
			if text, err := call(t.Context(), s, "echo"); err != nil || text != "ok" {
				t.Errorf("the next call got %q, %v", text, err)
			}
			broken.Store(true)
			s.Close()
			broken.Store(false)
		})
	}
}
