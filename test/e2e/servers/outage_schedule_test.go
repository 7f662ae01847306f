package servers_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// The schedule has a catch_up of ten seconds. The outage is measured from its time.
func TestSchedule_WaitsForAServerUntilCatchUp(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	down := mcptest.Status(http.StatusServiceUnavailable, "text/plain", "restarting")
	busy := mcptest.TooMany("1")
	notReady := mcptest.Status(http.StatusTooEarly, "text/plain", "starting") // unlike after a 503, a write is known not to have run
	ofWrite := mcptest.CallOf("write")
	const read, write, drop = "shop__read {}", "shop__write {}", "shop__drop {}"
	const justInTime = 9900 * time.Millisecond
	byHelper := func(step string) string { return fmt.Sprintf(`helper {"task":%q}`, harness.Steps(step)) }
	for name, test := range map[string]struct {
		outage time.Duration
		// failing selects the requests that get the response with during the outage.
		failing string
		with    mcptest.Behaviour
		// steps holds the Run's calls, if they are more than one write.
		steps []string
		// together means that one response makes all steps.
		together bool
		// byHelper means that only a sub-agent uses the server.
		byHelper bool
		// isCached means that an earlier Run has listed the server's tools.
		isCached bool
		// isPolled means that others keep listing the tools during the outage, which opens the circuit breaker.
		isPolled bool
		status   string
		writes   int32
	}{
		"a short outage":      {outage: 7 * time.Second, failing: mcptest.Any, with: down, status: "completed", writes: 1},
		"just in time":        {outage: justInTime, failing: mcptest.Any, with: down, status: "completed", writes: 1},
		"just too late":       {outage: 12 * time.Second, failing: mcptest.Any, with: down, status: "failed"},
		"a long outage":       {outage: time.Minute, failing: mcptest.Any, with: down, status: "failed"},
		"a short one, cached": {outage: justInTime, failing: mcptest.Any, with: down, isCached: true, status: "completed", writes: 1},
		"a long one, cached":  {outage: time.Minute, failing: mcptest.Any, with: down, isCached: true, status: "failed"},

		"a long rate limit":           {outage: time.Minute, failing: mcptest.Any, with: busy, status: "completed", writes: 1},
		"a long rate limit, cached":   {outage: time.Minute, failing: mcptest.Any, with: busy, isCached: true, status: "completed", writes: 1},
		"a long rate limit at a call": {outage: time.Minute, failing: ofWrite, with: busy, status: "completed", writes: 1},

		"a short one, with an open breaker": {
			outage: justInTime, failing: mcptest.Any, with: down, isCached: true, isPolled: true, status: "completed", writes: 1,
		},

		"a short one at the first call": {outage: 8 * time.Second, failing: ofWrite, with: notReady, status: "completed", writes: 1},
		"a long one at the first call":  {outage: time.Minute, failing: ofWrite, with: notReady, status: "failed"},
		"a long one after a read":       {outage: time.Minute, failing: ofWrite, with: notReady, steps: []string{read, write}, status: "failed"},
		"a long one after a write": {
			outage: time.Minute, failing: ofWrite, with: notReady, steps: []string{drop, write}, status: "completed", writes: 1,
		},

		"a short one in a sub-agent":       {outage: justInTime, failing: mcptest.Any, with: down, byHelper: true, status: "completed", writes: 1},
		"a long one in a sub-agent":        {outage: time.Minute, failing: mcptest.Any, with: down, byHelper: true, status: "completed"},
		"a long one at a sub-agent's call": {outage: time.Minute, failing: ofWrite, with: notReady, byHelper: true, status: "completed"},
		"in a sub-agent, after its parent's write": {
			outage: time.Minute, failing: ofWrite, with: notReady, steps: []string{drop, byHelper(write)}, status: "completed", writes: 1,
		},
		"in a sub-agent, beside another's write": {
			outage: time.Minute, failing: ofWrite, with: notReady, steps: []string{byHelper(drop), byHelper(write)}, together: true, status: "completed", writes: 1,
		},
		"after a sub-agent's write": {
			outage: time.Minute, failing: ofWrite, with: notReady, steps: []string{byHelper(drop), write}, status: "completed", writes: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				shop := harness.NewLedger(t, mcptest.Cache(time.Hour, "private"))
				helper := harness.Agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()}).Spec()
				agent := harness.Agent(t, func(s *spec.Spec) {
					s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
					if !test.byHelper {
						s.MCPServers = helper.MCPServers
					}
				})
				input := harness.Steps(write)
				if test.byHelper {
					input = harness.Steps(byHelper(write))
				} else if test.together {
					input = harness.Script(test.steps)
				} else if test.steps != nil {
					input = harness.Steps(test.steps...)
				}
				runtime := serveSchedules(t, agent)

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
				backAt := at.Add(test.outage)
				for test.isPolled && time.Until(backAt) > 100*time.Millisecond {
					_, _ = runtime.Refresh(t.Context(), ann, "") // it fails
					time.Sleep(50 * time.Millisecond)
				}
				time.Sleep(time.Until(backAt))
				shop.On(test.failing)
				time.Sleep(2 * time.Minute)

				after, err := schedules.Get(t.Context(), created.ID)
				check(t, err)
				if len(after.Recent) != 1 || after.Recent[0].Status != test.status || shop.Writes.Load() != test.writes {
					t.Errorf("got %+v after %d writes", after.Recent, shop.Writes.Load())
				}
			})
		})
	}
}

// Each Run fails at its first call, after ten seconds. Five ordinary failures in a row would pause the schedule.
func TestSchedule_IsNotPausedByRunsThatEndAtCatchUp(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		shop := harness.NewLedger(t)
		shop.On(mcptest.CallOf("write"), mcptest.Status(http.StatusTooEarly, "text/plain", "starting"))
		agent := harness.Agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()})
		runtime := serveSchedules(t, agent)

		schedules := runtime.Schedules(psych.Scope{Tenant: "acme", Principal: "ann"})
		input := harness.Steps("shop__write {}")
		settings := journal.ScheduleSettings{Spec: "agent", Input: input, Cron: "* * * * *", CatchUp: journal.CatchUp(10 * time.Second)}
		created, err := schedules.Create(t.Context(), settings)
		check(t, err)
		time.Sleep(6*time.Minute + 30*time.Second)
		shop.On(mcptest.CallOf("write"))
		time.Sleep(time.Minute)

		after, err := schedules.Get(t.Context(), created.ID)
		check(t, err)
		if after.PausedReason != "" || shop.Writes.Load() != 1 {
			t.Errorf("got %+v after %d writes", after, shop.Writes.Load())
		}
	})
}

func TestSchedule_RunsThatWaitForOneServerShareTheirDials(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		var requests atomic.Int32
		down := nettest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.WriteHeader(http.StatusServiceUnavailable)
		}))
		t.Cleanup(down.Close)
		runtime := serveSchedules(t, harness.Agent(t, nil, spec.Server{Name: "shop", URL: down.URL}))
		settings := journal.ScheduleSettings{Spec: "agent", Input: "go", At: time.Now().Add(5 * time.Second), CatchUp: journal.CatchUp(10 * time.Second)}
		for range 20 {
			_, err := runtime.Schedules(harness.Acme).Create(t.Context(), settings)
			check(t, err)
		}
		time.Sleep(time.Minute)
		// The Runs wait for 10 seconds, and their last attempts take a little longer. A dial sends up to two requests.
		if got := requests.Load(); got == 0 || got > 2*15 {
			t.Errorf("the server got %d requests, want about one dial a second", got)
		}
	})
}

func TestSchedule_RateLimitCausesNoListingAndNoFailure(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	const count = 10
	for _, isCached := range []bool{false, true} {
		harness.Virtual(t, func(t testing.TB) {
			shop := harness.NewLedger(t, mcptest.Cache(time.Hour, "private"), mcptest.WithoutListChanged())
			agent := harness.Agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()})
			runtime := serveSchedules(t, agent)
			if isCached {
				countTools(t, runtime, harness.Acme, agent, "")
			}
			before := len(shop.Requests("tools/list"))
			shop.On(mcptest.Any, allowPerSecond(2))
			for i := range count {
				input := harness.Steps(fmt.Sprintf(`shop__write {"n":%d}`, i))
				settings := journal.ScheduleSettings{Spec: "agent", Input: input, At: time.Now().Add(10 * time.Second), CatchUp: journal.MinCatchUp}
				_, err := runtime.Schedules(harness.Acme).Create(t.Context(), settings)
				check(t, err)
			}
			time.Sleep(2 * time.Minute)
			if listings := len(shop.Requests("tools/list")) - before; listings != 1 || shop.Writes.Load() != count {
				t.Errorf("with a cached list %t, the server got %d listings and %d writes", isCached, listings, shop.Writes.Load())
			}
		})
	}
}

func TestSchedule_OutageFetchesNoListOfAnotherSession(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		healthy := silentServer(t, mcptest.Legacy("2025-11-25"))
		own := spec.Server{Name: "healthy", URL: healthy.URL(), Session: spec.SessionRun}
		shop := harness.NewLedger(t)
		shop.On(mcptest.Any, mcptest.Status(http.StatusServiceUnavailable, "text/plain", "restarting"))
		runtime := serveSchedules(t, harness.Agent(t, nil, own, spec.Server{Name: "shop", URL: shop.URL()}))
		before := countTools(t, runtime, harness.Acme, harness.Agent(t, nil, own), "client")

		healthy.SetTools(harness.Tool("a", nil), harness.Tool("b", nil)) // only a new listing would show this
		settings := journal.ScheduleSettings{Spec: "agent", Input: "go", At: time.Now().Add(5 * time.Second), CatchUp: journal.CatchUp(10 * time.Second)}
		_, err := runtime.Schedules(harness.Acme).Create(t.Context(), settings)
		check(t, err)
		time.Sleep(20 * time.Second)
		if after := countTools(t, runtime, harness.Acme, harness.Agent(t, nil, own), "client"); after != before {
			t.Errorf("the client's session has %d tools, and had %d", after, before)
		}
	})
}

func TestSchedule_RetriesListOnlyTheFailingServer(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		healthy := silentServer(t, mcptest.Legacy("2025-11-25"))
		shop := harness.NewLedger(t)
		shop.On(mcptest.Any, mcptest.Status(http.StatusServiceUnavailable, "text/plain", "restarting"))
		runtime := serveSchedules(t, harness.Agent(t, nil, spec.Server{Name: "healthy", URL: healthy.URL()}, spec.Server{Name: "shop", URL: shop.URL()}))
		settings := journal.ScheduleSettings{Spec: "agent", Input: "go", At: time.Now().Add(5 * time.Second), CatchUp: journal.CatchUp(50 * time.Second)}
		_, err := runtime.Schedules(harness.Acme).Create(t.Context(), settings)
		check(t, err)
		time.Sleep(time.Minute) // the TTL sweep comes later
		if got := len(healthy.Requests("tools/list")); got != 2 {
			t.Errorf("the healthy server was listed %d times, want once for the first attempt and once for the last", got)
		}
	})
}

// Both servers have cached lists, and are down when the Run starts. Its catch_up is one minute.
func TestSchedule_WaitsForEachOfTwoServers(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	const justInTime = 59900 * time.Millisecond
	for name, outages := range map[string][2]time.Duration{
		"both are just in time": {justInTime, justInTime},
		"the first is earlier":  {5 * time.Second, justInTime},
		"the second is earlier": {justInTime, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				shop := harness.NewLedger(t, mcptest.Cache(time.Hour, "private"))
				bank := harness.NewLedger(t, mcptest.Cache(time.Hour, "private"))
				agent := harness.Agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()}, spec.Server{Name: "bank", URL: bank.URL()})
				runtime := serveSchedules(t, agent)
				countTools(t, runtime, harness.Acme, agent, "")
				time.Sleep(30 * time.Second) // the lists are fetched again once the connections listen for changes

				at := time.Now().Add(5 * time.Second)
				for i, server := range []*mcptest.Server{shop.Server, bank.Server} {
					server.On(mcptest.Any, mcptest.Status(http.StatusServiceUnavailable, "text/plain", "restarting"))
					time.AfterFunc(time.Until(at)+outages[i], func() { server.On(mcptest.Any) })
				}
				input := harness.Steps("shop__write {}", "bank__write {}")
				settings := journal.ScheduleSettings{Spec: "agent", Input: input, At: at, CatchUp: journal.CatchUp(time.Minute)}
				_, err := runtime.Schedules(harness.Acme).Create(t.Context(), settings)
				check(t, err)
				time.Sleep(3 * time.Minute)
				if shop.Writes.Load() != 1 || bank.Writes.Load() != 1 {
					t.Errorf("got %d and %d writes", shop.Writes.Load(), bank.Writes.Load())
				}
			})
		})
	}
}

// serveSchedules starts a runtime whose schedules can name the Spec "agent".
func serveSchedules(t testing.TB, agent spec.Version) *psych.Runtime {
	runtime := harness.Start(t, psych.Options{
		Store:     harness.NewStore(t),
		Model:     psych.UseModel(harness.ScriptFollower{}),
		MCP:       &psych.MCP{},
		Approvals: harness.NoApprovals,
	})
	runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} }})
	go runtime.Serve(t.Context())
	return runtime
}
