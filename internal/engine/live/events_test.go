package live

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

// localRun is a Run in one process, whose first turn has started.
type localRun struct {
	*Publisher

	log     []journal.Record
	readErr error
	reads   int
}

func newLocalRun() *localRun {
	r := &localRun{Publisher: new(Hub).Publisher(runID)}
	r.record(journal.TurnStarted{Turn: 1})
	return r
}

func (r *localRun) record(entry journal.Entry) {
	r.log = append(r.log, journal.Record{Seq: int64(len(r.log)) + 1, Entry: entry})
	r.Recorded(r.log)
}

// watch returns a function that reads one event and checks its type and text.
func (r *localRun) watch(t *testing.T, hub *Hub) func(journal.Type, string) Event {
	read := func(_ context.Context, after int64, _ journal.Detail) ([]journal.Record, bool, error) {
		r.reads++
		return r.log[after:], false, r.readErr
	}
	next, stop := iter.Pull2(hub.Events(t.Context(), read, runID, 0, journal.DetailWhole))
	t.Cleanup(stop)
	expect := func(kind journal.Type, text string) Event {
		t.Helper()
		event, err, _ := next()
		if !errors.Is(err, r.readErr) || event.Type != kind || event.Text != text {
			t.Fatalf("got %s %.40q, %v; want %s %.40q", event.Type, event.Text, err, kind, text)
		}
		return event
	}
	expect(journal.TypeTurnStarted, "")
	return expect
}

func TestEvents_StalledWatcherCatchesUpWithoutPolling(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		r, started, text := newLocalRun(), time.Now(), strings.Repeat("x", 10_000)
		expect := r.watch(t, r.hub)
		for range len(text) {
			r.Text("x")
		}
		expect(TextDelta, text)
		r.record(journal.ModelCallDiscarded{})
		expect(journal.TypeModelCallDiscarded, "")
		r.record(journal.ModelCallFinished{Text: text})
		r.record(journal.ToolCallStarted{CallID: "a"})
		for i := range 1000 {
			r.Progress(run.Progress{CallID: "a", Progress: float64(i)})
		}
		r.record(journal.ToolCallFinished{CallID: "a", Raw: []byte(`{"content":[{"type":"text","text":"done"}]}`)})
		expect(journal.TypeModelCallFinished, "")
		expect(journal.TypeToolCallStarted, "")
		for i := 1000 - maxReports; i < 1000; i++ {
			if got := expect(ToolProgress, "").Progress.Progress; got != float64(i) {
				t.Fatalf("got report %v, want %d", got, i)
			}
		}
		if got := expect(journal.TypeToolCallFinished, "").Record.Entry.(journal.ToolCallFinished).Result; got != "done" {
			t.Errorf("got result %q, want done", got)
		}
		if waited := time.Since(started); waited != 0 {
			t.Errorf("the watcher waited %v", waited)
		}
	})
}

func TestEvents_WithoutPublisherYieldsWholeResponsesAndStoreErrors(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		r := newLocalRun()
		expect := r.watch(t, new(Hub))
		r.Text("Hel")
		r.record(journal.ModelCallFinished{Text: "Hello"})
		expect(TextDelta, "Hello")
		expect(journal.TypeModelCallFinished, "")
		r.readErr = errors.New("the run was deleted")
		expect("", "")
	})
}

func TestEvents_PollsRarelyWhileTheOwnerPublishes(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		r := newLocalRun()
		expect := r.watch(t, r.hub)
		r.Text("a")
		expect(TextDelta, "a")
		time.AfterFunc(2*time.Second, func() { r.Text("b") })
		if expect(TextDelta, "b"); r.reads != 1 {
			t.Errorf("got %d reads, want only the first", r.reads)
		}

		// A process that only shares the store takes over.
		r.log = append(r.log, journal.Record{Seq: 2, Entry: journal.RunContinued{}})
		expect(TextReset, "")
		expect(journal.TypeRunContinued, "")

		r.record(journal.Suspended{})
		expect(journal.TypeSuspended, "")
		r.log = append(r.log, journal.Record{Seq: 4, Entry: journal.Resumed{}})
		decided := time.Now()
		if expect(journal.TypeResumed, ""); time.Since(decided) > minPoll {
			t.Errorf("the decision arrived after %v", time.Since(decided))
		}
	})
}

func TestEvents_ReusedIDDoesNotReplayTheDeletedRun(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		deleted := newLocalRun()
		deleted.watch(t, deleted.hub) // a stalled watcher keeps the state
		deleted.record(journal.ModelCallFinished{Text: "deleted"})
		deleted.record(journal.RunFinished{})

		r := &localRun{Publisher: deleted.hub.Publisher(runID)}
		r.record(journal.TurnStarted{})
		expect := r.watch(t, r.hub)
		r.record(journal.ModelCallFinished{Text: "new"})
		expect(TextDelta, "new")
	})
}

func TestUpdate_FitsAClusterMessage(t *testing.T) {
	r, large := newLocalRun(), "\xff"+strings.Repeat("€", 1<<17)
	r.Text(large)
	for range 2 * maxReports {
		r.Progress(run.Progress{CallID: large, Tool: large, Message: large})
	}
	if data, err := proto.Marshal(r.topic.state.since(nil)); err != nil || len(data) > 256<<10 {
		t.Errorf("the update has %d bytes: %v", len(data), err)
	}
}

func TestPublisher_UnwatchedDeltaDoesNotAllocate(t *testing.T) {
	r := newLocalRun()
	if got := testing.AllocsPerRun(1000, func() { r.Text("word ") }); got != 0 {
		t.Errorf("%v allocations per delta", got)
	}
}

func BenchmarkPublisher_UnwatchedResponseOf300Deltas(b *testing.B) {
	for b.Loop() {
		r := newLocalRun()
		for range 300 {
			r.Text("word ")
		}
		r.Close()
	}
}

func TestEvents_EndWhenTheStoreHasLostTheLastRecord(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		log := []journal.Record{{Seq: 1, Entry: journal.TurnStarted{Turn: 1}}, {Seq: 2, Entry: journal.ModelCallFinished{Turn: 1}}}
		read := func(_ context.Context, after int64, _ journal.Detail) ([]journal.Record, bool, error) {
			if after < 2 && len(log) == 2 {
				defer func() { log = log[:1] }()
			}
			return log[min(after, int64(len(log))):], false, nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var last error
		for _, err := range new(Hub).Events(ctx, read, runID, 0, journal.DetailWhole) {
			last = err
		}
		if !errors.Is(last, ErrRewound) {
			t.Errorf("the stream ended with %v", last)
		}
	})
}

func TestEvents_AreNeverDelayed(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		r := newLocalRun()
		expect := r.watch(t, r.hub)
		// after publishes a change once the watcher is waiting, and checks that its event takes no time.
		after := func(pause time.Duration, publish func(), kind journal.Type, text string) {
			t.Helper()
			published := time.Now().Add(pause)
			time.AfterFunc(pause, publish)
			if expect(kind, text); time.Since(published) != 0 {
				t.Errorf("%s %q took %v", kind, text, time.Since(published))
			}
		}
		say := func(text string) func() { return func() { r.Text(text) } }
		const soon = time.Millisecond
		after(soon, say("first"), TextDelta, "first")
		after(soon, say("second"), TextDelta, "second")
		after(soon, say("third"), TextDelta, "third")
		after(soon, r.Reset, TextReset, "")
		after(soon, say("again"), TextDelta, "again")
		after(soon, func() { r.record(journal.ModelCallFinished{Text: "again"}) }, journal.TypeModelCallFinished, "")
	})
}

func TestEvents_EndAsSoonAsTheContextIsCancelled(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		r, started := newLocalRun(), time.Now()
		read := func(_ context.Context, after int64, _ journal.Detail) ([]journal.Record, bool, error) {
			return r.log[after:], false, nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), 1234*time.Millisecond)
		defer cancel()
		for _, err := range r.hub.Events(ctx, read, runID, 0, journal.DetailWhole) {
			if err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(started); took != 1234*time.Millisecond {
			t.Errorf("the stream ended after %v", took)
		}
	})
}

func TestCursor_ResetsAfterACompactionOnlyIfTheTextWasDiscarded(t *testing.T) {
	for name, test := range map[string]struct {
		next func(*localRun)
		want []journal.Type
	}{
		"kept": {
			func(r *localRun) { r.record(journal.ModelCallFinished{Text: "Hello."}) },
			[]journal.Type{journal.TypeModelCallFinished},
		},
		"replaced":  {func(r *localRun) { r.Text("Bye.") }, []journal.Type{TextReset, TextDelta}},
		"discarded": {func(r *localRun) { r.Reset() }, []journal.Type{TextReset}},
	} {
		r := newLocalRun()
		position := newCursor(0)
		expect := func(want ...journal.Type) {
			var got []journal.Type
			for _, event := range position.advance(r.log[position.seq:], r.topic.snapshot()) {
				got = append(got, event.Type)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", name, got, want)
			}
		}
		r.Text("Hello.")
		expect(journal.TypeTurnStarted, TextDelta)
		r.record(journal.ContextCompacted{})
		expect(journal.TypeContextCompacted)
		test.next(r)
		expect(test.want...)
	}
}
