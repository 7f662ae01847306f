package schedule_test

import (
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/journal"
)

// at returns a time of the tests' first day. Hours past 23 reach later days.
func at(hour, minute int) time.Time { return time.Date(2026, 3, 2, hour, minute, 0, 0, time.UTC) }

func configure(t *testing.T, state *schedule.State, settings journal.ScheduleSettings, now time.Time) {
	t.Helper()
	if err := state.Configure(settings, now); err != nil {
		t.Fatal(err)
	}
}

// hourly returns a schedule whose first time is 8:00.
func hourly(t *testing.T) *schedule.State {
	t.Helper()
	state := &schedule.State{ID: schedule.NewID()}
	configure(t, state, journal.ScheduleSettings{Cron: "0 * * * *"}, at(7, 30))
	return state
}

// wantRecent stores and reads a schedule, and compares its recent times with a list such as "09:00 skipped, 08:00 starting".
func wantRecent(t *testing.T, state *schedule.State, now time.Time, want string) {
	t.Helper()
	stored, err := state.Encode(now)
	if err != nil {
		t.Fatal(err)
	}
	read, err := schedule.Decode(stored)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, one := range read.View(now).Recent {
		got = append(got, one.Time.Format("15:04 ")+one.Status)
	}
	if strings.Join(got, ", ") != want {
		t.Errorf("the recent times are %q, want %q", got, want)
	}
}

func TestPause_TimesAreListedAsSkipped(t *testing.T) {
	state := hourly(t)
	state.Pause("paused by ann")
	wantRecent(t, state, at(7, 59), "")
	wantRecent(t, state, at(9, 10), "09:00 skipped, 08:00 skipped")
	if reason := state.View(at(9, 10)).Recent[0].Reason; reason != "the schedule was paused" || len(state.Entries) > 0 {
		t.Errorf("the reason is %q, and reading has added %+v", reason, state.Entries)
	}
	if err := state.AddManual("manual", at(9, 20)); err != nil {
		t.Fatal(err)
	}
	state.Observe(state.Entry("manual"), "completed")
	state.Resume(at(10, 5))
	if id := state.Advance(at(10, 5)); id != "" {
		t.Errorf("a time of the pause started %s", id)
	}
	state.Advance(at(11, 0))
	wantRecent(t, state, at(11, 0), "11:00 starting, 10:00 skipped, 09:20 completed, 09:00 skipped, 08:00 skipped")
	if state.Failures != 0 {
		t.Errorf("got %d failures", state.Failures)
	}
}

func TestPause_KeepsTheLimitAndTheUnfinishedRun(t *testing.T) {
	state := hourly(t)
	id := state.Advance(at(8, 0))
	state.Observe(state.Entry(id), "suspended")
	state.Pause("paused by ann")
	now := at(10_000, 30)
	during := state.View(now).Recent
	state.Resume(now)
	for _, recent := range [][]journal.ScheduledTime{during, state.View(now).Recent} {
		if len(recent) != 21 || !recent[0].Time.Equal(at(10_000, 0)) || !recent[19].Time.Equal(at(9981, 0)) || recent[20].RunID != id {
			t.Errorf("got %+v", recent)
		}
	}
}

func TestPause_KeepsTheFailuresThatCausedIt(t *testing.T) {
	state := hourly(t)
	for hour := 8; state.Paused == ""; hour++ {
		status := "completed"
		if hour >= 40 {
			status = "failed"
		}
		state.Observe(state.Entry(state.Advance(at(hour, 0))), status)
	}
	now := at(1000, 30)
	want := strings.Repeat("skipped ", 10) + strings.Repeat("failed ", 5) + strings.Repeat("completed ", 5)
	during := state.View(now).Recent
	state.Resume(now)
	for _, recent := range [][]journal.ScheduledTime{during, state.View(now).Recent} {
		got := ""
		for _, one := range recent {
			got += one.Status + " "
		}
		if got != want || !recent[0].Time.Equal(at(1000, 0)) {
			t.Errorf("got %+v", recent)
		}
	}
}

func TestPause_SingleTimeIsListedOnce(t *testing.T) {
	state := &schedule.State{}
	configure(t, state, journal.ScheduleSettings{At: at(8, 0)}, at(7, 0))
	state.Pause("paused by ann")
	wantRecent(t, state, at(30, 0), "08:00 skipped")
	state.Resume(at(30, 0))
	wantRecent(t, state, at(31, 0), "08:00 skipped")
}

func TestConfigure_ListsTheDueTimesThatItReplaces(t *testing.T) {
	for paused, reason := range map[bool]string{true: "was paused", false: "times were changed"} {
		state := hourly(t)
		if paused {
			state.Pause("paused by ann")
		}
		configure(t, state, journal.ScheduleSettings{Cron: "45 * * * *"}, at(9, 10))
		wantRecent(t, state, at(9, 10), "09:00 skipped, 08:00 skipped")
		if got := state.Entries[0].Reason; !strings.Contains(got, reason) || !state.Next.Equal(at(9, 45)) {
			t.Errorf("the reason is %q, and the next time %s", got, state.Next)
		}
	}
}

func TestConfigure_UnchangedTimeStaysDue(t *testing.T) {
	state := hourly(t)
	configure(t, state, journal.ScheduleSettings{Cron: "0 * * * *", Input: "another"}, at(8, 1))
	state.Advance(at(8, 1))
	wantRecent(t, state, at(8, 1), "08:00 starting")
}

func TestConfigure_RejectsANewStepThatExceedsItsField(t *testing.T) {
	for expression, isValid := range map[string]bool{
		"*/60 */24 */31 */12 */7": true,
		"0-30/45 * * * *":         true,
		"*/90 * * * *":            false,
		"5,0-59/61 * * * *":       false,
		"0 */36 * * *":            false,
		"0 0 */45 * *":            false,
		"0 0 1 */18 *":            false,
		"0 0 * * */14":            false,
	} {
		err := new(schedule.State).Configure(journal.ScheduleSettings{Cron: expression}, at(7, 30))
		if (err == nil) != isValid || (err != nil && !strings.Contains(err.Error(), "that field restarts")) {
			t.Errorf("%s: got %v", expression, err)
		}
	}
	stored, err := schedule.Decode(journal.StoredSchedule{Body: []byte(`{"settings": {"cron": "*/90 * * * *", "time_zone": "UTC"}}`)})
	if err != nil {
		t.Fatal(err)
	}
	configure(t, stored, journal.ScheduleSettings{Cron: "*/90 * * * *", Input: "another"}, at(7, 30))
}

func TestAdvance_RunsATimeThatAnApprovalHasDelayed(t *testing.T) {
	state := hourly(t)
	first := state.Advance(at(8, 0))
	state.Observe(state.Entry(first), "suspended")
	state.Advance(at(9, 0))
	state.Observe(state.Entry(first), "completed")
	state.Advance(at(9, 10))
	wantRecent(t, state, at(9, 10), "09:00 starting, 08:00 completed")
	if !schedule.IsTimed(first) || schedule.IsTimed(schedule.NewManualRunID(state.ID)) {
		t.Error("IsTimed must hold for a timed Run, and not for a manual Run")
	}
}
