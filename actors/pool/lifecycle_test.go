package pool_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/actors/catalog"
	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/actors/pool"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

// start sends a request without waiting for its response.
func (h *harness) start(req any) *actor.Future {
	future := h.system.Root.RequestFuture(h.pool, req, time.Hour)
	synctest.Wait()
	return future
}

func await(t *testing.T, future *actor.Future) *messages.CallDone {
	t.Helper()
	answer, err := future.Result()
	if err != nil {
		t.Fatalf("a call got no response: %v", err)
	}
	return answer.(*messages.CallDone)
}

func outcome(done *messages.CallDone) string {
	switch {
	case done.GetStaleKey():
		return "stale"
	case done.GetFailure() != nil && done.GetSent():
		return done.GetFailure().GetKind() + ", sent"
	case done.GetFailure() != nil:
		return done.GetFailure().GetKind()
	default:
		return done.GetResult().GetText()
	}
}

func call(t *testing.T, id string) *messages.CallTool {
	return &messages.CallTool{CallId: id, Target: target(t, "acme"), Tool: "x"}
}

func catalogueOf(t *testing.T) *messages.GetCatalogue {
	return &messages.GetCatalogue{RequestId: "catalogue", Target: target(t, "acme")}
}

// connections lists the pool's connections after pending status reports have arrived.
func (h *harness) connections(t *testing.T) []*messages.ConnectionStatus {
	t.Helper()
	time.Sleep(100 * time.Millisecond)
	return ask[*messages.Connections](t, h, &messages.ListConnections{RequestId: "list"}).GetConnections()
}

func TestConnection_RetriesOnlyRepeatableCallsAfterSessionLoss(t *testing.T) {
	withPool(t, nil, func(t *testing.T, h *harness) {
		var cut context.Context
		cut, lose := context.WithCancel(t.Context())
		h.server.call = func(context.Context, *messages.CallTool) (*messages.ToolResult, error) {
			<-cut.Done()
			return nil, lostResponse{errors.New("the stream ended")}
		}
		harmless := call(t, "1")
		harmless.Repeatable = true
		first, second := h.start(harmless), h.start(call(t, "2"))
		h.server.set(func() {
			h.server.sessions[0].lose()
			h.server.call = nil
		})
		lose()
		if got := outcome(await(t, first)); got != "acme" {
			t.Errorf("the repeatable call ended %s", got)
		}
		done := await(t, second)
		if got := outcome(done); got != "OutcomeUnknown, sent" {
			t.Errorf("the other call ended %s", got)
		}
		for _, part := range []string{`"x"`, `"crm"`, "verify before repeating it"} {
			if sentence := done.GetFailure().GetMessage(); !strings.Contains(sentence, part) {
				t.Errorf("%q does not say %s", sentence, part)
			}
		}
		synctest.Wait()
		if len(h.server.sessions) != 2 {
			t.Errorf("%d sessions were opened", len(h.server.sessions))
		}
	})
}

func TestConnection_ClosesAfterSecretRotation(t *testing.T) {
	withPool(t, nil, func(t *testing.T, h *harness) {
		ask[*messages.Catalogue](t, h, catalogueOf(t))
		release := make(chan struct{})
		h.server.set(func() {
			h.server.call = func(_ context.Context, call *messages.CallTool) (*messages.ToolResult, error) {
				if call.GetCallId() == "slow" {
					<-release
					return &messages.ToolResult{Text: "slow"}, nil
				}
				return nil, fmt.Errorf("not asked: %w", messages.ErrStaleKey)
			}
		})
		slow := h.start(call(t, "slow"))
		if got := outcome(await(t, h.start(call(t, "1")))); got != "stale" {
			t.Errorf("call outcome = %s", got)
		}
		if list := h.connections(t); len(list) != 1 || list[0].GetLastError() != "the credential was rotated" {
			t.Errorf("while it is in use, connections = %v", list)
		}
		close(release)
		if got := outcome(await(t, slow)); got != "slow" {
			t.Errorf("the slow call ended %s", got)
		}
		h.server.set(func() { h.server.dialErr = messages.ErrStaleKey })
		time.Sleep(time.Second)
		if got := outcome(await(t, h.start(call(t, "2")))); got != "stale" {
			t.Errorf("call outcome = %s", got)
		}
		got := ask[*messages.Catalogue](t, h, catalogueOf(t)).GetFailure()
		if got.GetKind() != string(failure.KindMcpServerUnreachable) || got.GetMessage() != "the credential was rotated" {
			t.Errorf("the listing returned %v", got)
		}
		if list := h.connections(t); len(list) != 0 {
			t.Errorf("at last, connections = %v", list)
		}
	})
}

func TestConnection_KeepsPrivateSessionUntilReleasedOrAbandoned(t *testing.T) {
	idle := func(_ *pool.Deps, c *connection.Deps, _ *catalog.Deps) { c.IdleClose = time.Minute }
	withPool(t, idle, func(t *testing.T, h *harness) {
		ask[*messages.Catalogue](t, h, catalogueOf(t))
		for _, run := range []string{"run1", "run2"} {
			own := catalogueOf(t)
			own.Target.Session = run
			if got := ask[*messages.Catalogue](t, h, own); got.GetFailure() != nil {
				t.Fatal(got)
			}
		}
		release := &messages.ReleaseSession{Target: target(t, "acme")}
		release.Target.Session = "run1"
		h.system.Root.Send(h.pool, release)
		synctest.Wait()
		if open := h.server.open(); open != 2 {
			t.Errorf("%d sessions are open after one of 3 was released", open)
		}
		time.Sleep(time.Hour) // the other Run waits for its model
		if open := h.server.open(); open != 2 {
			t.Errorf("%d sessions are open while a Run has one", open)
		}
		time.Sleep(27 * time.Hour) // longer than any Run
		if open := h.server.open(); open != 0 {
			t.Errorf("%d sessions are open after their Run must have ended", open)
		}
		h.server.stall = make(chan struct{})
		own := call(t, "1")
		own.Target.Session = "run1"
		waiting := h.start(own)
		h.system.Root.Send(h.pool, release)
		if got := outcome(await(t, waiting)); got != "Cancelled" {
			t.Errorf("a call that waited for a session which was released ended %s", got)
		}
	})
}

func TestConnection_EachRequestHasItsOwnDeadline(t *testing.T) {
	one := func(_ *pool.Deps, c *connection.Deps, _ *catalog.Deps) { c.MaxCalls, c.ConnectTimeout = 1, time.Minute }
	withPool(t, one, func(t *testing.T, h *harness) {
		soon := func() int64 { return time.Now().Add(5 * time.Second).UnixMilli() }
		h.server.stall = make(chan struct{})
		began := time.Now()
		tools, tool := catalogueOf(t), call(t, "1")
		tools.DeadlineUnixMs, tool.DeadlineUnixMs = soon(), soon()
		calling := h.start(tool)
		if got := ask[*messages.Catalogue](t, h, tools).GetFailure(); got.GetMessage() != "the connection timed out" {
			t.Errorf("the listing returned %v", got)
		}
		if got := outcome(await(t, calling)); got != "DeadlineExceeded" || time.Since(began) != 5*time.Second {
			t.Errorf("a call that waited for the session ended %s after %s", got, time.Since(began))
		}
		close(h.server.stall)
		h.server.set(func() {
			h.server.call = func(ctx context.Context, _ *messages.CallTool) (*messages.ToolResult, error) {
				<-ctx.Done()
				return nil, lostResponse{failure.New(failure.KindDeadlineExceeded, "late", nil)}
			}
		})
		running, queued, late := call(t, "2"), call(t, "3"), call(t, "4")
		running.DeadlineUnixMs = time.Now().Add(time.Minute).UnixMilli()
		queued.DeadlineUnixMs = soon()
		late.DeadlineUnixMs = time.Now().Add(-time.Second).UnixMilli()
		first, second := h.start(running), h.start(queued)
		if got := outcome(await(t, h.start(late))); got != "DeadlineExceeded" {
			t.Errorf("a call that came too late ended %s", got)
		}
		if got := outcome(await(t, second)); got != "DeadlineExceeded" {
			t.Errorf("a call that waited behind another ended %s", got)
		}
		if got := outcome(await(t, first)); got != "OutcomeUnknown, sent" || time.Since(began) < time.Minute {
			t.Errorf("the call that ran ended %s after %s", got, time.Since(began))
		}
	})
}

func TestConnection_CancelsQueuedAndRunningCalls(t *testing.T) {
	one := func(_ *pool.Deps, c *connection.Deps, _ *catalog.Deps) { c.MaxCalls = 1 }
	withPool(t, one, func(t *testing.T, h *harness) {
		h.server.call = func(ctx context.Context, call *messages.CallTool) (*messages.ToolResult, error) {
			<-ctx.Done()
			stopped := failure.New(failure.KindCancelled, "stopped", nil)
			if call.GetTool() == "unsent" {
				return nil, stopped
			}
			return nil, lostResponse{stopped}
		}
		for tool, want := range map[string]string{"sent": "OutcomeUnknown, sent", "unsent": "Cancelled"} {
			running, queued := call(t, "1"), call(t, "2")
			running.Tool = tool
			first, second := h.start(running), h.start(queued)
			cancel := func(future *actor.Future, id string) {
				h.system.Root.RequestWithCustomSender(h.pool, &messages.CancelCall{CallId: id, Target: target(t, "acme")}, future.PID())
			}
			cancel(first, "2") // same call ID, different caller
			cancel(second, "2")
			if got := outcome(await(t, second)); got != "Cancelled" {
				t.Errorf("a call that waited ended %s", got)
			}
			cancel(first, "1")
			if got := outcome(await(t, first)); got != want {
				t.Errorf("a call that was %s ended %s", tool, got)
			}
		}
	})
}

func TestDisconnect_FailsCallsInFlight(t *testing.T) {
	withPool(t, nil, func(t *testing.T, h *harness) {
		h.server.call = func(ctx context.Context, _ *messages.CallTool) (*messages.ToolResult, error) {
			<-ctx.Done()
			time.Sleep(time.Second)
			return nil, ctx.Err()
		}
		running := h.start(call(t, "1"))
		got := ask[*messages.Disconnected](t, h, &messages.Disconnect{RequestId: "d", Tenant: "acme"})
		if got.GetClosed() != 1 {
			t.Errorf("disconnected: %v", got)
		}
		began := time.Now()
		if got := outcome(await(t, running)); got != "OutcomeUnknown, sent" || time.Since(began) != 0 {
			t.Errorf("call outcome = %s after %s", got, time.Since(began))
		}
		time.Sleep(time.Second)
		if open := h.server.open(); open != 0 {
			t.Errorf("%d sessions are open", open)
		}
		h.server.set(func() { h.server.call = nil })
		if got := outcome(await(t, h.start(call(t, "2")))); got != "acme" {
			t.Errorf("next call outcome = %s", got)
		}
	})
}

func TestPool_RejectsInvalidKey(t *testing.T) {
	withPool(t, nil, func(t *testing.T, h *harness) {
		bad := &messages.Target{Key: &messages.Key{Tenant: "acme", Url: "ftp://x", Transport: "http"}}
		got := ask[*messages.CallDone](t, h, &messages.CallTool{CallId: "1", Target: bad})
		if got.GetFailure().GetKind() != string(failure.KindSpecInvalid) {
			t.Errorf("got %v", got)
		}
		h.system.Root.Send(h.pool, &messages.ReleaseSession{Target: bad})
		if none := ask[*messages.Catalogue](t, h, &messages.GetCatalogue{RequestId: "c"}); none.GetFailure() == nil {
			t.Errorf("got %v", none)
		}
	})
}

func TestConnection_ClosesWhenListingFindsRotatedSecret(t *testing.T) {
	withPool(t, nil, func(t *testing.T, h *harness) {
		ask[*messages.Catalogue](t, h, catalogueOf(t))
		h.server.set(func() { h.server.listErr = fmt.Errorf("not asked: %w", messages.ErrStaleKey) })
		again := catalogueOf(t)
		again.Fresh = true
		got := ask[*messages.Catalogue](t, h, again).GetFailure()
		if got.GetKind() != string(failure.KindMcpServerUnreachable) || got.GetMessage() != "the credential was rotated" {
			t.Errorf("the listing returned %v", got)
		}
		if list := h.connections(t); len(list) != 0 {
			t.Errorf("connections = %v", list)
		}
	})
}

func TestConnection_ReportsDialTimeoutAsUnreachable(t *testing.T) {
	withPool(t, nil, func(t *testing.T, h *harness) {
		h.server.stall = make(chan struct{})
		began := time.Now()
		got := ask[*messages.Catalogue](t, h, catalogueOf(t)).GetFailure()
		if got.GetMessage() != `the server "crm" could not be reached: the connection timed out; the limit is timeouts.connect` || time.Since(began) != 30*time.Second {
			t.Errorf("after %s the listing returned %v", time.Since(began), got)
		}
		if list := h.connections(t); len(list) != 1 || list[0].GetState() == "ready" || list[0].GetLastError() != got.GetMessage() {
			t.Errorf("connections = %v", list)
		}
	})
}
