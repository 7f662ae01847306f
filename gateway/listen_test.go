package gateway_test

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// inSession sends a request without a body in the given session, as an older client does.
func (s *fixture) inSession(method, token, session string) *http.Response {
	s.Helper()
	request, err := http.NewRequestWithContext(s.Context(), method, s.url+"/mcp/support", nil)
	if err != nil {
		s.Fatal(err)
	}
	request.Header = http.Header{"Accept": {"text/event-stream"}, "Authorization": {"Bearer " + token}, "Mcp-Session-Id": {session}}
	response, err := nettest.Transport(s.TB).RoundTrip(request)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = response.Body.Close() })
	return response
}

// openStream opens the notification stream of one of Ann's sessions. The channel receives the data of each event, and
// is closed when the stream ends.
func (s *fixture) openStream(session string) <-chan string {
	s.Helper()
	response := s.inSession(http.MethodGet, "token-of-ann", session)
	if response.StatusCode != http.StatusOK {
		s.Fatalf("the stream has the status %d", response.StatusCode)
	}
	events := make(chan string, 16)
	go func() {
		defer close(events)
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				events <- data
			}
		}
	}()
	return events
}

// next returns the next event, "ended", or "nothing" if there is none in time.
func next(events <-chan string, within time.Duration) string {
	select {
	case event, open := <-events:
		if !open {
			return "ended"
		}
		return event
	case <-time.After(within):
		return "nothing"
	}
}

func toolNames(t testing.TB, session *mcp.ClientSession) string {
	t.Helper()
	listed, err := session.ListTools(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, tool := range listed.Tools {
		names = append(names, tool.Name)
	}
	return strings.Join(names, " ")
}

func TestHandshake_DoesNotWaitForHangingServer(t *testing.T) {
	for _, revision := range []string{"2025-03-26", "2025-11-25", "2026-07-28"} {
		nettest.Virtual(t, func(t testing.TB) {
			released := make(chan struct{})
			late := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "wake"}))
			late.On("server/discover", mcptest.Until(released).Then(mcptest.Ordinary()))
			late.On("initialize", mcptest.Until(released).Then(mcptest.Ordinary()))
			s := newFixture(t, shopTools(), func(_ *psych.Options, definition *spec.Spec) {
				definition.MCPServers = append(definition.MCPServers, spec.Server{Name: "late", URL: late.URL()})
			})
			changed := make(chan string, 16)
			began := time.Now()
			session := connect(t, s.url+"/mcp/support", "token-of-ann", revision, &mcp.ClientOptions{
				ToolListChangedHandler: func(context.Context, *mcp.ToolListChangedRequest) { changed <- "list_changed" },
			})
			if took := time.Since(began); took > 3*time.Second || !session.InitializeResult().Capabilities.Tools.ListChanged {
				t.Errorf("%s: the handshake took %s and returned %s", revision, took, asJSON(session.InitializeResult()).Raw)
			}
			if names := toolNames(t, session); names != "shop__find shop__drop" || time.Since(began) > 8*time.Second {
				t.Errorf("%s: the tools are %q after %s", revision, names, time.Since(began))
			}

			// An older client opens its stream only after the server has arrived, and is still notified.
			close(released)
			events := (<-chan string)(changed)
			if session.ID() != "" {
				time.Sleep(time.Second)
				events = s.openStream(session.ID())
			}
			if event := next(events, 5*time.Second); !strings.Contains(event, "list_changed") {
				t.Errorf("%s: the client got %s", revision, event)
			}
			if names := toolNames(t, session); names != "shop__find shop__drop late__wake" {
				t.Errorf("%s: the tools are %q", revision, names)
			}
		})
	}
}

func TestList_WaitsForOnlyServerUnlessClientListens(t *testing.T) {
	for listens, want := range map[bool]string{false: "shop__find shop__drop", true: ""} {
		nettest.Virtual(t, func(t testing.TB) {
			s := newFixture(t, shopTools())
			started := make(chan struct{})
			time.AfterFunc(12*time.Second, func() { close(started) })
			s.server.On("tools/list", mcptest.Until(started).Then(mcptest.Ordinary()))
			session := connect(t, s.url+"/mcp/support", "token-of-ann", "2025-11-25", nil)
			if listens {
				s.openStream(session.ID())
			}
			if names := toolNames(t, session); names != want {
				t.Errorf("listens = %t: the tools are %q, want %q", listens, names, want)
			}
			<-started
		})
	}
}

func TestStream_ReportsOnlyChangesAndEndsWithSession(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t, shopTools())
		session := connect(t, s.url+"/mcp/support", "token-of-ann", "2025-06-18", nil).ID()
		events := s.openStream(session)
		if event := next(events, 2*time.Minute); event != "nothing" {
			t.Errorf("without a change, the client got %s", event)
		}
		s.server.SetTools(append(shopTools(), mcptest.Tool{Name: "wrap"})...)
		if event := next(events, 15*time.Second); !strings.Contains(event, `"notifications/tools/list_changed"`) {
			t.Errorf("after a change, the client got %s", event)
		}
		s.inSession(http.MethodDelete, "token-of-ann", session)
		if event := next(events, 2*time.Second); event != "ended" {
			t.Errorf("after DELETE, the client got %s", event)
		}
	})
}

func TestStream_LogsDeadServerOnce(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		core, logs := observer.New(zap.DebugLevel)
		s := newFixture(t, shopTools(), func(options *psych.Options, _ *spec.Spec) { options.Logger = zap.New(core) })
		down := mcptest.Status(http.StatusServiceUnavailable, "text/plain", "down for maintenance")
		s.server.On("server/discover", down)
		s.server.On("initialize", down)
		s.openStream(connect(t, s.url+"/mcp/support", "token-of-ann", "2025-11-25", nil).ID())
		time.Sleep(5 * time.Minute)
		dials := logs.FilterMessage("could not connect")
		if shown := dials.FilterLevelExact(zap.InfoLevel).Len(); shown != 1 || dials.Len() < 5 {
			t.Errorf("%d of %d failed dials were logged above the debug level", shown, dials.Len())
		}
	})
}

func TestStream_EndsWhenTenantLosesSpec(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t, shopTools())
		events := s.openStream(connect(t, s.url+"/mcp/support", "token-of-ann", "2025-11-25", nil).ID())
		if err := s.runtime.SetTenants(map[string]psych.Tenant{"acme": {Specs: []string{"other"}}}); err != nil {
			t.Fatal(err)
		}
		if event := next(events, 2*time.Second); event != "ended" {
			t.Errorf("the client got %s", event)
		}
	})
}

func TestStream_NeedsOwnSessionAndIsLimited(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t, shopTools())
		session := connect(t, s.url+"/mcp/support", "token-of-ann", "2025-11-25", nil).ID()
		for range 32 {
			s.openStream(session)
		}
		for _, test := range []struct {
			token, session string
			want           int
		}{
			{"token-of-ann", session, http.StatusTooManyRequests},
			{"token-of-ann", "", http.StatusMethodNotAllowed},
			{"token-of-eve", session, http.StatusNotFound},
			{"unknown", session, http.StatusUnauthorized},
		} {
			response := s.inSession(http.MethodGet, test.token, test.session)
			if response.StatusCode != test.want {
				t.Errorf("%s got %d, want %d", test.token, response.StatusCode, test.want)
				continue
			}
			_, _ = io.Copy(io.Discard, response.Body)
		}
	})
}

func TestList_ReportsAMissingRequiredServer(t *testing.T) {
	for want, status := range []int{0, http.StatusServiceUnavailable} {
		s := newFixture(t, shopTools())
		if status != 0 {
			s.server.On("tools/list", mcptest.Status(status, "text/plain", "down for maintenance"))
		}
		if _, err := connect(t, s.url+"/mcp/support", "token-of-ann", "2025-11-25", nil).ListTools(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		if got := bridge.Engine(s.runtime).Warnings.Count(warning.GatewayServerMissing); got != int64(want) {
			t.Errorf("status %d: %d missing servers were reported", status, got)
		}
	}
}

func TestCall_SaysWhyServerIsUnavailable(t *testing.T) {
	s := newFixture(t, shopTools())
	s.server.On("tools/list", mcptest.Status(http.StatusServiceUnavailable, "text/plain", "down for maintenance"))
	session := connect(t, s.url+"/mcp/support", "token-of-ann", "2025-11-25", nil)
	result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__find"})
	if err != nil {
		t.Fatal(err)
	}
	text := asJSON(result).Get("content.0.text").String()
	if !result.IsError || !strings.Contains(text, `the server "shop" is unavailable`) || !strings.Contains(text, "503") {
		t.Errorf("the result is %s", asJSON(result).Raw)
	}
}

func TestCall_KeepsAdviceOnAnUnavailableServerFromTheModel(t *testing.T) {
	s := newFixture(t, shopTools())
	for _, method := range []string{"server/discover", "initialize"} {
		s.server.On(method, mcptest.Status(http.StatusMethodNotAllowed, "text/plain", "use GET"))
	}
	session := connect(t, s.url+"/mcp/support", "token-of-ann", "2025-11-25", nil)
	result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__find"})
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{asJSON(result).Raw, session.InitializeResult().Instructions} {
		if !strings.Contains(text, "405") || strings.Contains(text, "transport: sse") {
			t.Errorf("the model reads %s", text)
		}
	}
}
