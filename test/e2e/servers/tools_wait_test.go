package servers_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// Four pages take two seconds, and a turn waits three for an optional server. Their comparison would take another 1.5.
func TestOptionalServer_IsNotLateBecauseItsPagesAreCompared(t *testing.T) {
	for isOptional, wantRequests := range map[bool]int{true: 4, false: 7} {
		harness.Virtual(t, func(t testing.TB) {
			tools := mcptest.Tools(harness.Tool("a", nil), harness.Tool("b", nil), harness.Tool("c", nil), harness.Tool("d", nil))
			server := mcptest.NewServer(t, tools, mcptest.PageSize(1), mcptest.WithoutListChanged())
			server.On("tools/list", mcptest.Delay(500*time.Millisecond))
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: psych.UseModel(harness.ScriptFollower{}), Approvals: harness.NoApprovals})
			agent := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), Optional: isOptional})
			run, err := runtime.Start(t.Context(), harness.Acme, agent, harness.Steps("s__d {}"))
			check(t, err)
			_, err = run.Wait(t.Context())
			check(t, err)
			if calls, lists := len(server.Requests("tools/call")), len(server.Requests("tools/list")); calls != 1 || lists != wantRequests {
				t.Errorf("with optional %t, the server got %d calls and %d requests for pages", isOptional, calls, lists)
			}
		})
	}
}

func TestServerWithoutTools_IsListedOnce(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Stateless())
		server.On("initialize", mcptest.Answer(`{"protocolVersion":"2025-11-25","capabilities":{"resources":{}},"serverInfo":{"name":"s","version":"1"}}`))
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
		agent := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL()})
		for range 10 {
			countTools(t, runtime, harness.Acme, agent, "")
			time.Sleep(time.Second)
		}
		if got := len(server.Requests("tools/list")); got != 1 {
			t.Errorf("the server was listed %d times", got)
		}
	})
}

// allowPerSecond makes a server respond with 429 to the requests that exceed a rate.
func allowPerSecond(limit int64) mcptest.Behaviour {
	var second, used atomic.Int64
	return mcptest.Do("a rate limit", func(x *mcptest.Exchange) {
		if now := time.Now().Unix(); second.Swap(now) != now {
			used.Store(0)
		}
		if used.Add(1) > limit {
			x.Writer().Header().Set("Retry-After", "1")
			x.Writer().WriteHeader(http.StatusTooManyRequests)
			return
		}
		x.Ordinary()
	})
}
