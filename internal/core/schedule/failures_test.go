package schedule_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
)

func startNext(state *schedule.State) *schedule.Entry { return state.Entry(state.Advance(state.Next)) }

func TestOutage_CountsOnceAnHour(t *testing.T) {
	for cron, want := range map[string]int{"* * * * *": 241, "*/30 * * * *": 9, "0 * * * *": 5, "0 8 * * *": 5} {
		state := &schedule.State{ID: schedule.NewID()}
		configure(t, state, journal.ScheduleSettings{Cron: cron}, at(7, 57))
		runs := 0
		for ; state.Paused == "" && runs <= want; runs++ {
			state.ObserveOutage(startNext(state))
			stored, err := state.Encode(state.Last)
			testfail.On(t, err)
			state, err = schedule.Decode(stored)
			testfail.On(t, err)
		}
		if runs != want {
			t.Errorf("%q had %d Runs before its pause, want %d", cron, runs, want)
		}
	}
}

func TestOutage_CountsEveryManualAndHourlyRun(t *testing.T) {
	state := hourly(t)
	state.Settings.Overlap = journal.OverlapAllow
	for i := range 3 {
		id := fmt.Sprint("manual", i)
		testfail.On(t, state.AddManual(id, at(7, 40+i)))
		state.ObserveOutage(state.Entry(id))
	}
	earlier := startNext(state).RunID
	state.Observe(state.Entry(earlier), "running")
	state.ObserveOutage(startNext(state))
	state.ObserveOutage(state.Entry(earlier))
	if state.Paused == "" {
		t.Errorf("only %d of 5 failures count", state.Failures)
	}
}

func TestFailures_AreReset(t *testing.T) {
	for name, reset := range map[string]func(*schedule.State){
		"a completed Run": func(state *schedule.State) { state.Observe(startNext(state), "completed") },
		"a deleted Run":   func(state *schedule.State) { state.Observe(startNext(state), schedule.Deleted) },
		"resuming": func(state *schedule.State) {
			state.Pause("paused by ann")
			state.Resume(state.Last.Add(time.Second))
		},
	} {
		state := &schedule.State{ID: schedule.NewID()}
		configure(t, state, journal.ScheduleSettings{Cron: "* * * * *"}, at(8, 0))
		state.ObserveOutage(startNext(state))
		state.Observe(startNext(state), "failed")
		reset(state)
		state.ObserveOutage(startNext(state))
		if state.Failures != 1 {
			t.Errorf("after %s and a new outage, the count is %d", name, state.Failures)
		}
	}
}
