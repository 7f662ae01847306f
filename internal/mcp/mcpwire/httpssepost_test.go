package mcpwire_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
)

// A failed POST does not fail the call if its reply arrives on the stream shortly afterwards.
func TestSSE_AcceptsReplyAfterFailedPOST(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		p := newSSEPeer(t)
		s := connectSSE(t, p)
		p.on["echo"] = func(id string) string {
			time.AfterFunc(50*time.Millisecond, func() { p.result(id, okResult) })
			panic(http.ErrAbortHandler)
		}
		if text, err := call(t.Context(), s, "echo"); err != nil || text != "ok" || p.count("tools/callecho") != 1 {
			t.Errorf("got %q (%v), sent %d times", text, err, p.count("tools/callecho"))
		}
		p.status = http.StatusGatewayTimeout
		p.on["echo"] = func(id string) string {
			time.AfterFunc(50*time.Millisecond, func() { p.result(id, okResult) })
			return ""
		}
		if text, err := call(t.Context(), s, "echo"); err != nil || text != "ok" {
			t.Errorf("after a gateway timeout: %q (%v)", text, err)
		}
		p.on["echo"] = func(string) string { panic(http.ErrAbortHandler) }
		if _, err := call(t.Context(), s, "echo"); failure.KindOf(err) != failure.KindOutcomeUnknown && failure.KindOf(err) != failure.KindMcpServerUnreachable {
			t.Errorf("without a reply: %v", err)
		}
	})
}

// lateSender is a transport that sends a request shortly after it was cancelled.
type lateSender struct{ http.RoundTripper }

func (s lateSender) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Method == http.MethodPost && request.Context().Value(lateSender{}) != nil {
		<-request.Context().Done()
		time.Sleep(10 * time.Millisecond)
		_, _ = io.Copy(io.Discard, request.Body)
		return nil, request.Context().Err()
	}
	return s.RoundTripper.RoundTrip(request)
}

// A call is reported as unsent only once it can no longer be sent.
func TestSSE_CallWrittenAfterCancelCountsAsSent(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		p := newSSEPeer(t)
		s := connectSSE(t, p, func(o *mcpwire.Options) {
			client := *o.Client
			client.Transport = lateSender{client.Transport}
			o.Client, o.Calls = &client, nil
		})
		ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), lateSender{}, true), 10*time.Millisecond)
		defer cancel()
		if _, err := call(ctx, s, "echo"); !maybeRan(err) {
			t.Error(err)
		}
	})
}

func TestConnect_SuggestsSSEIfServerRejectsPost(t *testing.T) {
	for status, suggests := range map[int]bool{400: true, 404: true, 405: true, 401: false, 503: false} {
		server := mcptest.NewServer(t)
		server.On("server/discover", mcptest.Status(status, "", ""))
		server.On("initialize", mcptest.Status(status, "", ""))
		_, err := mcpwire.Connect(t.Context(), options(t, server.URL()), "")
		if err == nil || strings.Contains(err.Error(), "transport: sse") != suggests || strings.Contains(modeltext.Of(err), "sse") {
			t.Errorf("status %d: %v", status, err)
		}
	}
}
