package servers_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// The schedule has a catch_up of ten seconds. The outage is measured from its time.
func TestSchedule_WaitsForAServerUntilCatchUp(t *testing.T) {
	t.Parallel()
	down := mcptest.Status(http.StatusServiceUnavailable, "text/plain", "restarting")
	busy := mcptest.TooMany("1")
	for name, test := range map[string]struct {
		outage time.Duration
		// failing selects the requests that get the response with during the outage.
		failing string
		with    mcptest.Behaviour
		// byHelper means that only a sub-agent uses the server.
		byHelper bool
		// isCached means that an earlier Run has listed the server's tools.
		isCached bool
		status   string
		writes   int32
	}{
		"a short outage":           {outage: 7 * time.Second, failing: mcptest.Any, with: down, status: "completed", writes: 1},
		"a long outage":            {outage: time.Minute, failing: mcptest.Any, with: down, status: "failed"},
		"a short one, cached":      {outage: 7 * time.Second, failing: mcptest.Any, with: down, isCached: true, status: "completed", writes: 1},
		"a long one, cached":       {outage: time.Minute, failing: mcptest.Any, with: busy, isCached: true, status: "failed"},
		"a long rate limit":        {outage: time.Minute, failing: mcptest.Any, with: busy, status: "failed"},
		"after the first response": {outage: time.Minute, failing: mcptest.CallOf("write"), with: busy, status: "completed", writes: 1},
		"in a sub-agent":           {outage: time.Minute, failing: mcptest.Any, with: down, byHelper: true, status: "completed", writes: 1},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				shop := harness.NewLedger(t, mcptest.Cache(time.Hour, "private"))
				agent := harness.Agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()})
				input := harness.Steps("shop__write {}")
				if test.byHelper {
					helper := agent.Spec()
					agent = harness.Agent(t, func(s *spec.Spec) { s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}} })
					input = harness.Steps(fmt.Sprintf(`helper {"task":%q}`, input))
				}
				runtime := harness.Start(t, psych.Options{
					Store:     harness.NewStore(t),
					Model:     psych.UseModel(harness.ScriptFollower{}),
					MCP:       &psych.MCP{},
					Approvals: harness.NoApprovals,
				})
				runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} }})
				go runtime.Serve(t.Context())

				ann := psych.Scope{Tenant: "acme", Principal: "ann"}
				if test.isCached {
					earlier, err := runtime.Start(t.Context(), ann, agent, harness.Steps())
					check(t, err)
					_, err = earlier.Wait(t.Context())
					check(t, err)
					time.Sleep(30 * time.Second) // the list is fetched again once the connection listens for changes
				}
				shop.On(test.failing, test.with)

				schedules := runtime.Schedules(ann)
				at := time.Now().Add(5 * time.Second)
				settings := journal.ScheduleSettings{Spec: "agent", Input: input, At: at, CatchUp: journal.CatchUp(10 * time.Second)}
				created, err := schedules.Create(t.Context(), settings)
				check(t, err)
				time.Sleep(time.Until(at) + test.outage)
				shop.On(test.failing)
				time.Sleep(2 * time.Minute)

				read, err := schedules.Get(t.Context(), created.ID)
				check(t, err)
				if len(read.Recent) != 1 || read.Recent[0].Status != test.status || shop.Writes.Load() != test.writes {
					t.Errorf("got %+v after %d writes", read.Recent, shop.Writes.Load())
				}
			})
		})
	}
}
