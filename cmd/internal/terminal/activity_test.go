package terminal

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

func TestActivity_ShowsPhaseAndElapsedTime(t *testing.T) {
	now := time.Date(2026, 8, 1, 12, 0, 0, 0, time.UTC)
	activity := &Activity{}
	after := func(d time.Duration, want string) {
		t.Helper()
		now = now.Add(d)
		if got := activity.Describe(now); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	record := func(entry journal.Entry) { activity.Record(journal.Record{Entry: entry}, now) }
	after(0, "")
	record(journal.RunStarted{})
	after(2500*time.Millisecond, "  listing tools 2.5 s")
	record(journal.TurnStarted{Turn: 1})
	after(300*time.Millisecond, "  the model is thinking 0.3 s")
	for _, delta := range []string{"Let me", " look\n", "\x1b[2J it up"} {
		activity.Say(delta)
	}
	after(time.Second, "  responding 1.3 s  Let me look [2J it up")
	record(journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a"}, {CallID: "b"}}})
	record(journal.ToolCallStarted{CallID: "a", Name: "desk__find"})
	after(time.Second, "  running  desk__find 1.0 s")
	record(journal.ToolCallStarted{CallID: "b", Name: "crm__find"})
	after(time.Second, "  running  desk__find 2.0 s, crm__find 1.0 s")
	record(journal.ToolCallFinished{CallID: "a"})
	record(journal.ToolCallFinished{CallID: "never started"})
	after(time.Second, "  running  crm__find 2.0 s")
	record(journal.ToolCallFinished{CallID: "b"})
	after(time.Second, "  listing tools 1.0 s")
	record(journal.TurnStarted{Turn: 2})
	record(journal.ModelCallFinished{Turn: 2})
	after(time.Second, "")
	record(journal.RunFinished{})
	after(time.Second, "")
}

func TestActivity_ShowsResetAndRetry(t *testing.T) {
	now, activity := time.Now(), &Activity{}
	expect := func(want string) {
		t.Helper()
		if got := activity.Describe(now); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	activity.Record(journal.Record{Entry: journal.TurnStarted{Turn: 1}}, now)
	activity.Say("discarded")
	activity.Reset()
	activity.Say("kept")
	expect("  responding 0.0 s  kept")
	activity.Record(journal.Record{Entry: journal.RetryScheduled{Dependency: journal.DependencyModel, Name: "azure", RetryAt: now.Add(time.Minute)}}, now)
	expect("  waiting for model azure, retry in 60.0 s")
	activity.Record(journal.Record{Entry: journal.RunContinued{}}, now)
	expect("  the model is thinking 0.0 s")
}

func TestActivity_ShowsProgress(t *testing.T) {
	now, activity := time.Now(), &Activity{}
	for _, id := range []string{"a", "b", "c"} {
		activity.Record(journal.Record{Entry: journal.ToolCallStarted{CallID: id, Name: id}}, now)
	}
	activity.Progress("a", 1, 4, "copying\x1b\nrows")
	activity.Progress("c", 7, 0, "")
	if got, want := activity.Describe(now), "  running  a 0.0 s  25% copying rows, b 0.0 s, c 0.0 s  7 done"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
