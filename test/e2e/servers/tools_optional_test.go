package servers_test

import (
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// withSlowServer returns a Spec with the servers fast and slow. The optional server slow needs 20 seconds to
// list its tools.
func withSlowServer(t testing.TB) spec.Version {
	tools := mcptest.Tools(harness.Tool("find", nil))
	fast, slow := mcptest.NewServer(t, tools), mcptest.NewServer(t, tools, mcptest.Cache(time.Hour, "private"))
	slow.On("tools/list", mcptest.Delay(20*time.Second).Then(mcptest.Ordinary()))
	return harness.Agent(t, nil,
		spec.Server{Name: "fast", URL: fast.URL(), Preload: new(false)},
		spec.Server{Name: "slow", URL: slow.URL(), Preload: new(false), Optional: true})
}

func TestOffer_WaitsBrieflyForOptionalServer(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		runtime, version := harness.Start(t, psych.Options{MCP: &psych.MCP{}}), withSlowServer(t)
		start := time.Now()
		first, err := bridge.Engine(runtime).Offer(t.Context(), harness.Acme, version, psych.Client{}, nil)
		if err != nil || !first.Servers[0].Reachable || first.Servers[1].Reachable || time.Since(start) > 3*time.Second {
			t.Fatalf("after %s: %+v, %v", time.Since(start), first, err)
		}
		if _, err := bridge.Engine(runtime).Offer(t.Context(), harness.Acme, version, psych.Client{}, first); err != nil || time.Since(start) > 4*time.Second {
			t.Errorf("a poll ended after %s: %v", time.Since(start), err)
		}
		time.Sleep(20 * time.Second)
		if later, err := bridge.Engine(runtime).Offer(t.Context(), harness.Acme, version, psych.Client{}, first); err != nil || !later.Servers[1].Reachable {
			t.Errorf("the listing did not continue in the background: %+v, %v", later, err)
		}
	})
}

func TestByClient_WaitsOnlyForOptionalServerThatItNames(t *testing.T) {
	for call, limit := range map[psych.Client]time.Duration{
		{Tool: "list_tools", Arguments: `{}`}:                             3 * time.Second,
		{Tool: "call_tool", Arguments: `{"server":"fast","tool":"find"}`}: 3 * time.Second,
		{Tool: "call_tool", Arguments: `{"server":"slow","tool":"find"}`}: 20 * time.Second,
	} {
		harness.Virtual(t, func(t testing.TB) {
			runtime, version := harness.Start(t, psych.Options{MCP: &psych.MCP{}}), withSlowServer(t)
			start := time.Now()
			run, err := runtime.Start(t.Context(), harness.Acme, version, call.Tool, psych.ByClient("test", call))
			if err != nil {
				t.Fatal(err)
			}
			if got := harness.Follow(t, run).Finished["call"]; got.Outcome != journal.OutcomeOK || time.Since(start) > limit+time.Second {
				t.Errorf("%s %s: after %s: %+v", call.Tool, call.Arguments, time.Since(start), got)
			}
		})
	}
}
