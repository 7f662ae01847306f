package runs_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/engine/schedules"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

func TestSchedules_Times(t *testing.T) {
	for _, test := range []struct{ cron, zone, after, want string }{
		{"0 8 1 * mon", "UTC", "2026-03-29T00:00:00Z", "2026-03-30T08:00:00Z 2026-04-01T08:00:00Z 2026-04-06T08:00:00Z"},
		{"0 8 * * 7", "Asia/Kathmandu", "2026-03-29T02:15:00Z", "2026-04-05T08:00:00+05:45"},
		{"0 */24 * * *", "UTC", "2026-03-29T00:00:00Z", "2026-03-30T00:00:00Z 2026-03-31T00:00:00Z"},
		{"*/60 * * * *", "UTC", "2026-03-29T00:10:00Z", "2026-03-29T01:00:00Z 2026-03-29T02:00:00Z"},
		{"5-10/30 8 * */12 *", "UTC", "2026-01-31T00:00:00Z", "2026-01-31T08:05:00Z 2027-01-01T08:05:00Z"},
		{"0 0 29 2 *", "UTC", "2096-03-01T00:00:00Z", "2104-02-29T00:00:00Z"},
		{"*/30 2,3 * * *", "Europe/Berlin", "2026-03-29T00:00:00Z", "2026-03-29T03:00:00+02:00 2026-03-29T03:30:00+02:00 2026-03-30T02:00:00+02:00"},
		{"30 * * * *", "Europe/Berlin", "2026-10-25T00:00:00Z", "2026-10-25T02:30:00+02:00 2026-10-25T03:30:00+01:00"},
		{"30 2 * * *", "Europe/Berlin", "2026-10-25T02:10:00+01:00", "2026-10-26T02:30:00+01:00"},
		{"30 1 * * *", "America/New_York", "2026-11-01T00:00:00Z", "2026-11-01T01:30:00-04:00 2026-11-02T01:30:00-05:00"},
		{"0 0 * * *", "America/Havana", "2026-03-07T12:00:00Z", "2026-03-08T01:00:00-04:00 2026-03-09T00:00:00-04:00"},
		{"15 2 * * *", "Australia/Lord_Howe", "2026-10-03T00:00:00Z", "2026-10-04T02:30:00+11:00 2026-10-05T02:15:00+11:00"},
	} {
		timing, err := schedule.ParseTiming(journal.ScheduleSettings{Cron: test.cron, TimeZone: test.zone})
		if err != nil {
			t.Fatal(err)
		}
		at, _ := time.Parse(time.RFC3339, test.after)
		for want := range strings.FieldsSeq(test.want) {
			if at = timing.Next(at); at.Format(time.RFC3339) != want {
				t.Errorf("%s in %s: got %s, want %s", test.cron, test.zone, at, want)
			}
		}
	}
}

// scheduleWorld is a store whose Runs finish as soon as they are admitted.
type scheduleWorld struct {
	// storesSpec is set if the Spec is in the store instead of a file.
	storesSpec bool
	*memory.Store

	mu sync.Mutex
	// admitted holds the IDs of the Runs by their input, including those that have been deleted.
	admitted map[string][]string
}

func (*scheduleWorld) Durable() bool { return true }

// scheduleNode is one process's connection to a scheduleWorld. It crashes before or after a write with the
// probability crashes, and then writes nothing until it is restarted.
type scheduleNode struct {
	*scheduleWorld

	crashes   float64
	random    *rand.Rand
	admitTime time.Duration
	// lacksSpec is set if the node publishes other Specs only.
	lacksSpec bool
	down      atomic.Bool
}

func (n *scheduleNode) write(do func() error) (err error) {
	alive := func() bool {
		if n.crashes > 0 && n.random.Float64() < n.crashes {
			n.down.Store(true)
		}
		return !n.down.Load()
	}
	if alive() {
		if err = do(); alive() {
			return err
		}
	}
	return errCrashed
}

func (n *scheduleNode) PutSchedule(ctx context.Context, one journal.StoredSchedule, events ...journal.Delivery) error {
	return n.write(func() error { return n.Store.PutSchedule(ctx, one, events...) })
}

func (*scheduleNode) Precheck(context.Context, admission.Request) (admission.Checked, error) {
	return admission.Checked{}, nil
}

func (n *scheduleNode) Admit(ctx context.Context, request admission.Request) (admission.Result, error) {
	time.Sleep(n.admitTime)
	id := request.Position.ID
	return admission.Result{ID: id}, n.write(func() error {
		err := n.Append(ctx, id, 0, []journal.Record{
			{RunID: id, Seq: 1, At: time.Now(), Entry: journal.RunStarted{Spec: "agent", Scope: request.Scope, Input: request.Input}},
			{RunID: id, Seq: 2, At: time.Now(), Entry: journal.RunFinished{State: journal.StateCompleted}},
		})
		if n.mu.Lock(); err == nil {
			n.admitted[request.Input] = append(n.admitted[request.Input], id)
		}
		n.mu.Unlock()
		// Retention runs at the worst moment: before the schedule has recorded that the Run exists.
		_, sweepErr := n.DeleteRuns(ctx, journal.Deletion{Tenant: request.Scope.Tenant, FinishedBefore: time.Now().Add(time.Second)})
		return errors.Join(err, sweepErr)
	})
}

func (n *scheduleNode) service(poll time.Duration) *schedules.Service {
	service := &schedules.Service{
		Store: n, Schedules: n, Admitter: n, PollInterval: poll, Logger: zap.NewNop(),
		Sources: &schedules.Sources{
			Sync: func(context.Context) error { return nil },
			PublishedSpec: func(string, string, map[string]spec.Version) (spec.Version, bool) {
				return spec.Version{}, !n.lacksSpec
			},
			PermitsSpec: func(string, string) bool { return !n.lacksSpec },
		},
		CheckQuota: func(context.Context, messages.Scope) error { return nil },
		ErasedAt:   func(messages.Scope) time.Time { return time.Time{} },
		Refusal:    func() error { return nil },
		Webhooks:   func(string) map[string]journal.Webhook { return nil },
	}
	agent, _ := spec.New(spec.Spec{Name: "agent", Model: spec.Model{Model: "m"}}) // it is valid
	if !n.storesSpec {
		service.Sources.Add(func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} }, nil)
	}
	return service
}

func newScheduleWorld() *scheduleWorld {
	return &scheduleWorld{Store: memory.New(0), admitted: map[string][]string{}}
}

func (w *scheduleWorld) create(t *testing.T, tenant string, settings journal.ScheduleSettings) (get func() journal.Schedule) {
	t.Helper()
	client := schedules.Client{
		Service: (&scheduleNode{scheduleWorld: w}).service(0), Caller: access.Caller{Scope: messages.Scope{Tenant: tenant, Principal: "ann"}}, Trusted: true,
	}
	settings.Spec = "agent"
	created, err := client.Create(t.Context(), settings)
	if err != nil {
		t.Fatal(err)
	}
	return func() journal.Schedule {
		current, err := client.Get(t.Context(), created.ID)
		if err != nil {
			t.Fatal(err)
		}
		return current
	}
}

// serve runs nodes for a duration, and restarts those that have crashed after each poll.
func (w *scheduleWorld) serve(t *testing.T, duration, poll time.Duration, nodes ...*scheduleNode) {
	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	var running sync.WaitGroup
	seed := harness.Seed(t)
	for i, node := range nodes {
		node.scheduleWorld = w
		node.random = testenv.SharedRandom(seed + uint64(i))
		service := node.service(poll)
		running.Go(func() { service.Serve(ctx) })
	}
	for time.Sleep(poll / 2); ctx.Err() == nil; time.Sleep(poll) {
		for _, node := range nodes {
			node.down.Store(false)
		}
	}
	running.Wait()
}

func TestSchedules_OneRunPerTimeOverAYearOfCrashes(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		world := newScheduleWorld()
		time.Sleep(time.Until(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)))
		world.create(t, "acme", journal.ScheduleSettings{Input: "nightly", Cron: "30 2 * * *", TimeZone: "Europe/Berlin", CatchUp: journal.CatchUp(20 * time.Hour)})
		world.serve(t, 365*24*time.Hour, 30*time.Minute, &scheduleNode{crashes: 0.15}, &scheduleNode{crashes: 0.15})

		got := world.admitted["nightly"]
		if len(got) != 365 {
			t.Fatalf("got %d Runs", len(got))
		}
		spring, autumn := time.Date(2026, 3, 29, 0, 30, 0, 0, time.UTC), time.Date(2026, 10, 26, 0, 0, 0, 0, time.UTC)
		for day, id := range got {
			want := time.Date(2026, 1, 1+day, 1, 30, 0, 0, time.UTC)
			if want.YearDay() == spring.YearDay() {
				want = want.Add(-30 * time.Minute) // 03:00, just after the change
			} else if want.After(spring) && want.Before(autumn) {
				want = want.Add(-time.Hour)
			}
			if !strings.HasSuffix(id, fmt.Sprint(want.Unix())) {
				t.Fatalf("Run %s is not that of %s", id, want)
			}
		}
	})
}

func TestSchedules_CatchUpOnlyTheNewestTime(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		world := newScheduleWorld()
		hourly := world.create(t, "acme", journal.ScheduleSettings{Input: "hourly", Cron: "0 * * * *"})
		strict := world.create(t, "acme", journal.ScheduleSettings{Input: "strict", Cron: "0 * * * *", CatchUp: journal.CatchUp(10 * time.Minute)})
		time.Sleep(1000*time.Hour + 20*time.Minute)
		world.serve(t, time.Minute, time.Second, &scheduleNode{})

		recent := hourly().Recent
		if len(world.admitted["hourly"]) != 1 || recent[0].Status != "completed" || !recent[0].Time.Equal(time.Now().Truncate(time.Hour)) ||
			len(recent) != 20 || recent[1].Status != "skipped" {
			t.Errorf("got the Runs %v and the times %+v", world.admitted, recent)
		}
		if newest := strict().Recent[0]; len(world.admitted["strict"]) != 0 || !strings.Contains(newest.Reason, "catch_up") {
			t.Errorf("got the Runs %v and the time %+v", world.admitted, newest)
		}
	})
}

func TestSchedules_TenantsTakeTurns(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		world, at := newScheduleWorld(), time.Now().Add(time.Second)
		for i := range 300 {
			world.create(t, fmt.Sprint("noisy", i%3), journal.ScheduleSettings{Input: "noisy", At: at})
		}
		world.create(t, "quiet", journal.ScheduleSettings{Input: "quiet", At: at.Add(time.Second / 4)})
		world.serve(t, 2*time.Second, time.Second/2, &scheduleNode{admitTime: time.Second / 10})
		if noisy, quiet := len(world.admitted["noisy"]), len(world.admitted["quiet"]); quiet != 1 || noisy == 0 || noisy > 150 {
			t.Errorf("the noisy tenants got %d Runs, and the quiet one %d", noisy, quiet)
		}
	})
}

// During a rollout, the node without the new Spec polls first.
func TestSchedules_AreLeftToNodeWithTheirSpec(t *testing.T) {
	t.Run("in a file", func(t *testing.T) { testScheduleIsLeft(t, false) })
	t.Run("stored, and not in that node's specs", func(t *testing.T) { testScheduleIsLeft(t, true) })
}

func testScheduleIsLeft(t *testing.T, storesSpec bool) {
	testenv.Bubble(t, func(t *testing.T) {
		world := newScheduleWorld()
		world.storesSpec = storesSpec
		const count = 200 // more than one query lists
		var get func() journal.Schedule
		for range count {
			get = world.create(t, "acme", journal.ScheduleSettings{Input: "new", Cron: "* * * * *"})
		}
		world.serve(t, time.Minute+2*time.Second, time.Second/2, &scheduleNode{lacksSpec: true})
		world.serve(t, 5*time.Second, time.Second/2, &scheduleNode{})
		if got := get(); len(world.admitted["new"]) != count || got.Status != "active" {
			t.Errorf("got %d Runs and %+v", len(world.admitted["new"]), got)
		}
		world.serve(t, time.Minute, time.Second/2, &scheduleNode{lacksSpec: true})
		if got := get(); len(world.admitted["new"]) != count || !strings.Contains(got.PausedReason, "no longer available") {
			t.Errorf("without the Spec, got %d Runs and %+v", len(world.admitted["new"]), got)
		}
	})
}
