package servers_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// concurrency records how many requests a server delays at the same time.
type concurrency struct {
	mu            sync.Mutex
	current, peak int
}

func (c *concurrency) add(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current += n
	c.peak = max(c.peak, c.current)
}

func (c *concurrency) highest() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.peak
}

func (c *concurrency) respondAfter(delay time.Duration) mcptest.Behaviour {
	return mcptest.Do("counted", func(*mcptest.Exchange) {
		c.add(1)
		defer c.add(-1)
		time.Sleep(delay)
	}).Then(mcptest.Ordinary())
}

// Work that takes longer than [fair.LimiterPatience] gives up its slot. On the real clock, a busy machine could therefore
// exceed the limits.
func TestConnect_LimitsConcurrencyPerServer(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		var dials, listings concurrency
		server := silentServer(t)
		server.On("server/discover", dials.respondAfter(100*time.Millisecond))
		server.On("tools/list", listings.respondAfter(time.Second))
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
		version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL()})

		const keys = 2 * fair.DialsPerServer
		var tenants sync.WaitGroup
		for i := range keys {
			tenants.Go(func() {
				if _, err := bridge.Engine(runtime).Offer(t.Context(), psych.Scope{Tenant: fmt.Sprint("t", i)}, version, psych.Client{}, nil); err != nil {
					t.Error(err)
				}
			})
		}
		tenants.Wait()

		if dials.highest() != fair.DialsPerServer || listings.highest() != fair.ListingsPerServer {
			t.Errorf("the server had up to %d discovery requests and %d listings at a time", dials.highest(), listings.highest())
		}
		if sent := len(server.Requests("server/discover")); sent != keys {
			t.Errorf("%d keys sent %d discovery requests", keys, sent)
		}
	})
}
