package pool_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

// retire notifies the pool that a key has moved to another node.
func (h *harness) retire(t *testing.T, of *messages.Target) {
	t.Helper()
	key, err := messages.PoolKeyOf(of.GetKey())
	if err != nil {
		t.Fatal(err)
	}
	h.system.Root.Send(h.pool, &messages.Retire{Id: key.Digest()})
}

func TestRetire_LetsCallsFinish(t *testing.T) {
	withPool(t, nil, func(t *testing.T, h *harness) {
		release := make(chan struct{})
		h.server.call = func(context.Context, *messages.CallTool) (*messages.ToolResult, error) {
			<-release
			return &messages.ToolResult{Text: "done"}, nil
		}
		slow := h.start(call(t, "1"))
		h.retire(t, target(t, "acme"))
		time.Sleep(time.Minute)
		cancelled := h.start(call(t, "2"))
		h.retire(t, target(t, "acme"))
		h.system.Root.Send(h.pool, &messages.CancelCall{CallId: "none", Target: target(t, "acme")})
		time.Sleep(time.Minute)
		if open := h.server.open(); open != 1 {
			t.Fatalf("%d sessions are open", open)
		}
		close(release)
		if got := outcome(await(t, slow)) + outcome(await(t, cancelled)); got != "donedone" {
			t.Errorf("the calls ended %s", got)
		}
		time.Sleep(3 * time.Second)
		if open := h.server.open(); open != 0 {
			t.Errorf("%d sessions are open after retiring", open)
		}
		h.server.set(func() { h.server.call = nil })
		if got := outcome(await(t, h.start(call(t, "3")))); got != "acme" {
			t.Errorf("next call outcome = %s", got)
		}
	})
}

func TestRetire_NewRequestKeepsSessionOpen(t *testing.T) {
	withPool(t, nil, func(t *testing.T, h *harness) {
		ask[*messages.Catalogue](t, h, catalogueOf(t))
		h.retire(t, target(t, "acme"))
		ask[*messages.Catalogue](t, h, catalogueOf(t))
		synctest.Wait()
		time.Sleep(10 * time.Second)
		if open, dials := h.server.open(), len(h.server.dials); open != 1 || dials != 1 {
			t.Errorf("%d sessions are open of %d", open, dials)
		}
		h.retire(t, target(t, "acme"))
		time.Sleep(3 * time.Second)
		if open := h.server.open(); open != 0 {
			t.Errorf("%d sessions are open", open)
		}
	})
}
