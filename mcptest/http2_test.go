package mcptest_test

import (
	"context"
	"crypto/tls"
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// A TLS server negotiates the HTTP version. A client may retry a request that HTTP/2 marks as unprocessed, but
// no other.
func TestTLS_HTTP2FailureBehaviours(t *testing.T) {
	protocols := map[bool]string{true: "HTTP/2.0", false: "HTTP/1.1"}
	for _, test := range []struct {
		behaviour mcptest.Behaviour
		http2     bool
		requests  int // that reach the server
		answered  bool
	}{
		{mcptest.Ordinary(), true, 1, true},
		{mcptest.Ordinary(), false, 1, true},
		{mcptest.GoAway(true), true, 1, true},
		{mcptest.GoAway(true).Then(mcptest.Reset()), true, 1, false},
		{mcptest.GoAway(false), true, 2, true},
		{mcptest.GoAway(false), false, 1, false},
		{mcptest.RefuseStream(), true, 2, true},
		{mcptest.RefuseStream(), false, 1, false},
		{mcptest.BreakConnection(), true, 1, false},
		{mcptest.BreakConnection(), false, 1, false},
		{mcptest.Reset(), true, 1, false},
		{mcptest.CutHalfway(), true, 1, false},
	} {
		t.Run(test.behaviour.String()+" "+protocols[test.http2], func(t *testing.T) {
			t.Parallel()
			s := mcptest.NewServer(t, mcptest.TLS(), mcptest.Tools(mcptest.Tool{Name: "run"}))
			transport := &http.Transport{
				TLSClientConfig: &tls.Config{RootCAs: mcptest.RootCAs(), MinVersion: tls.VersionTLS12}, ForceAttemptHTTP2: test.http2,
			}
			t.Cleanup(transport.CloseIdleConnections)
			client := &http.Client{Transport: transport}
			if got := send(client, callRequest(t, s, "run")); got.status != 200 {
				t.Fatalf("an ordinary call ended %+v", got)
			}
			s.On("tools/call", test.behaviour.Once())
			ctx, cancel := context.WithTimeout(t.Context(), testenv.HangTimeout)
			defer cancel()
			got := send(client, callRequest(t, s, "run").WithContext(ctx))
			if (got.err == nil) != test.answered || ctx.Err() != nil {
				t.Errorf("the client saw %+v", got)
			}
			if test.answered && !strings.Contains(got.body, `"ok"`) {
				t.Errorf("the client was answered %s", got.body)
			}
			requests := s.Requests("tools/call")
			if len(requests) != 1+test.requests {
				t.Errorf("%d requests came", len(requests)-1)
			}
			for _, one := range requests {
				if one.Proto != protocols[test.http2] {
					t.Errorf("a request came over %s", one.Proto)
				}
			}
		})
	}
}

// RefuseStream must reset its own request, even if a later one shares the connection.
func TestRefuseStream_ResetsOnlyItsOwnStream(t *testing.T) {
	s := mcptest.NewServer(t, mcptest.TLS(), mcptest.Tools(mcptest.Tool{Name: "run"}, mcptest.Tool{Name: "wait"}))
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: mcptest.RootCAs(), MinVersion: tls.VersionTLS12}, ForceAttemptHTTP2: true,
	}
	t.Cleanup(transport.CloseIdleConnections)
	client := &http.Client{Transport: transport}
	if got := send(client, callRequest(t, s, "run")); got.status != 200 { // both share its connection
		t.Fatalf("an ordinary call ended %+v", got)
	}
	later, repeated := make(chan struct{}), make(chan struct{})
	s.On(mcptest.CallOf("run"), mcptest.Do("the later one first", func(*mcptest.Exchange) { <-later }).Then(mcptest.RefuseStream()).Once())
	s.On(mcptest.CallOf("wait"), mcptest.Do("it has come", func(*mcptest.Exchange) { close(later) }).Then(mcptest.Until(repeated), mcptest.Ordinary()).Once())
	ctx, cancel := context.WithTimeout(t.Context(), testenv.HangTimeout)
	defer cancel()
	refused := make(chan received, 1)
	go func() {
		refused <- send(client, callRequest(t, s, "run").WithContext(ctx))
		close(repeated)
	}()
	s.WaitFor(mcptest.CallOf("run"), 2)
	if got := send(client, callRequest(t, s, "wait").WithContext(ctx)); got.err != nil {
		t.Errorf("the later request ended %+v", got)
	}
	if got := <-refused; got.err != nil || len(s.Requests(mcptest.CallOf("run"))) != 3 || len(s.Requests(mcptest.CallOf("wait"))) != 1 {
		t.Errorf("the refused request ended %+v", got)
	}
}
