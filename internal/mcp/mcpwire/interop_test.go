package mcpwire_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
)

// serverKinds lists the combinations of revision and transport.
var serverKinds = map[string]struct {
	options   []mcptest.Option
	transport messages.Transport
	version   string
}{
	"2026-07-28":            {[]mcptest.Option{mcptest.Modern()}, messages.TransportHTTP, modern},
	"2026-07-28, streams":   {[]mcptest.Option{mcptest.Modern(), mcptest.EventStream()}, messages.TransportHTTP, modern},
	"both":                  {[]mcptest.Option{mcptest.Dual(legacy)}, messages.TransportHTTP, modern},
	"2025-11-25":            {[]mcptest.Option{mcptest.Legacy(legacy)}, messages.TransportHTTP, legacy},
	"2025-11-25, stateless": {[]mcptest.Option{mcptest.Legacy(legacy), mcptest.Stateless()}, messages.TransportHTTP, legacy},
	"2025-06-18, streams":   {[]mcptest.Option{mcptest.Legacy("2025-06-18"), mcptest.EventStream()}, messages.TransportHTTP, "2025-06-18"},
	"2025-03-26":            {[]mcptest.Option{mcptest.Legacy("2025-03-26")}, messages.TransportHTTP, "2025-03-26"},
	"HTTP+SSE":              {[]mcptest.Option{mcptest.HTTPSSE()}, messages.TransportSSE, "2024-11-05"},
}

func TestSession_ListsCallsAndWatchesInAllRevisions(t *testing.T) {
	for name, era := range serverKinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			echo := mcptest.Tool{Name: "echo", Description: "says it again", Call: func(_ context.Context, c mcptest.Call) mcptest.Result {
				var in struct{ Text string }
				_ = json.Unmarshal(c.Arguments, &in)
				return mcptest.Text(in.Text)
			}}
			server := mcptest.NewServer(t, append(era.options, mcptest.Instructions("Use it well."), mcptest.PageSize(1),
				mcptest.Tools(echo, mcptest.Tool{Name: "größe", Annotations: `{"readOnlyHint":true}`}))...)
			o := options(t, server.URL())
			o.Transport = era.transport
			s, err := mcpwire.Connect(t.Context(), o, "")
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			if s.ProtocolVersion() != era.version || s.Instructions() != "Use it well." {
				t.Errorf("%s, %q", s.ProtocolVersion(), s.Instructions())
			}
			first := list(t, s, "")
			if names(first) != "echo größe" || first.Tools[1].Class != "read-only" {
				t.Errorf("%v", first)
			}
			result, err := s.CallTool(t.Context(), &messages.CallTool{Tool: "echo", Arguments: []byte(`{"text":"größe"}`)})
			if err != nil || result.GetText() != "größe" {
				t.Errorf("%v, %v", result, err)
			}
			if text, err := call(t.Context(), s, "größe"); err != nil || text != "ok" {
				t.Errorf("%q, %v", text, err)
			}
			if name == "2025-11-25, stateless" {
				return // it has no notification stream
			}
			ctx, cancel := context.WithCancel(t.Context())
			opened, changed, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
			go func() {
				defer close(done)
				if again, _ := s.Watch(ctx, "", func() { close(opened) }, func() { close(changed) }); !again {
					t.Error("Watch returned again = false")
				}
			}()
			waitClosed(t, "the stream is opened", opened)
			server.WaitStreams(1)
			server.SetTools(echo)
			server.NotifyToolsChanged()
			waitClosed(t, "the change is reported", changed)
			if l := list(t, s, first.Etag); l.Unchanged || names(l) != "echo" {
				t.Errorf("%v", l)
			}
			cancel()
			<-done
		})
	}
}

// In every revision, a bad response ends only its own call, with a result or a typed failure.
func TestCallTool_IsolatesFaultsInAllRevisions(t *testing.T) {
	for name, era := range serverKinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nettest.Virtual(t, func(t testing.TB) {
				release := make(chan struct{})
				slow := mcptest.Tool{Name: "slow", Call: func(ctx context.Context, _ mcptest.Call) mcptest.Result {
					select {
					case <-release:
					case <-ctx.Done():
					}
					return mcptest.Text("slow")
				}}
				server := mcptest.NewServer(t, append(era.options, mcptest.Tools(slow, mcptest.Tool{Name: "bad"}, mcptest.Tool{Name: "echo"}))...)
				o := options(t, server.URL())
				o.Transport = era.transport
				o.MaxResponseBytes = func() int64 { return sizeLimit }
				s, err := mcpwire.Connect(t.Context(), o, "")
				if err != nil {
					t.Fatal(err)
				}
				defer s.Close()
				slowly := make(chan error, 8)
				for range cap(slowly) {
					go func() { _, err := call(t.Context(), s, "slow"); slowly <- err }()
				}
				server.WaitFor(mcptest.CallOf("slow"), cap(slowly))
				try := func(fault mcptest.Behaviour, timeout time.Duration) {
					server.On(mcptest.CallOf("bad"), fault)
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					if text, err := call(ctx, s, "bad"); err != nil {
						checkErrorText(t, err)
						if failure.KindOf(err) == failure.KindInternal || timeout > time.Second && ctx.Err() != nil {
							t.Errorf("%s: %v", fault, err)
						}
					} else if text != "ok" && len(text) > 100 {
						t.Errorf("%s: %q", fault, text)
					}
					ctx, cancel = context.WithTimeout(t.Context(), testenv.HangTimeout)
					defer cancel()
					if text, err := call(ctx, s, "echo"); err != nil || text != "ok" {
						t.Fatalf("after %s: %q, %v", fault, text, err)
					}
				}
				timeout := testenv.HangTimeout
				if era.transport == messages.TransportSSE {
					timeout = 20 * time.Millisecond // the POST's response is ignored, so most of these calls time out
				}
				for _, fault := range mcptest.Faults(sizeLimit) {
					try(fault, timeout)
				}
				for _, fault := range mcptest.Stalls() {
					try(fault, 50*time.Millisecond)
				}
				close(release)
				for range cap(slowly) {
					if err := <-slowly; err != nil {
						t.Errorf("a concurrent call failed: %v", err)
					}
				}
			})
		})
	}
}
