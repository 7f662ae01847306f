package pool_test

import (
	"context"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/actors/catalog"
	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/actors/pool"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

// droppingDialer dials sessions that the server closes immediately.
type droppingDialer struct{ *server }

func (b droppingDialer) Dial(ctx context.Context, to *messages.Target) (connection.Session, error) {
	time.Sleep(10 * time.Millisecond)
	opened, err := b.server.Dial(ctx, to)
	if err == nil {
		opened.(*session).lose()
	}
	return opened, err
}

func TestConnection_BacksOffWhenSessionsCloseImmediately(t *testing.T) {
	plan := func(_ *pool.Deps, c *connection.Deps, _ *catalog.Deps) { c.Dialer = droppingDialer{c.Dialer.(*server)} }
	withPool(t, plan, func(t *testing.T, h *harness) {
		for began := time.Now(); time.Since(began) < 10*time.Minute; time.Sleep(time.Second) {
			if got := outcome(await(t, h.start(call(t, "1")))); got != string(failure.KindMcpServerUnreachable) {
				t.Fatalf("call outcome = %s", got)
			}
		}
		if dials := len(h.server.dials); dials > 60 {
			t.Errorf("%d sessions were opened in ten minutes", dials)
		}
	})
}

func TestConnection_ToolThatClosesSessionFailsOnlyItsOwnCalls(t *testing.T) {
	withPool(t, nil, func(t *testing.T, h *harness) {
		h.server.call = func(_ context.Context, asked *messages.CallTool) (*messages.ToolResult, error) {
			if asked.GetTool() != "odd" {
				return &messages.ToolResult{Text: "ok"}, nil
			}
			h.server.set(func() { h.server.sessions[len(h.server.sessions)-1].lose() })
			return nil, lostResponse{failure.New(failure.KindMcpServerUnreachable, "the session is unknown", nil)}
		}
		for range 20 {
			odd := call(t, "1")
			odd.Tool = "odd"
			odd.ReadOnly = true // a write would be restricted after ten failures
			if got := outcome(await(t, h.start(odd))); got != "OutcomeUnknown, sent" {
				t.Errorf("a call of the odd tool ended %s", got)
			}
			if got := outcome(await(t, h.start(call(t, "2")))); got != "ok" {
				t.Fatalf("a call of another tool ended %s", got)
			}
		}
	})
}
