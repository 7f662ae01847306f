package chat

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

// workingChild is a store whose only Run has started one call. It counts its reads.
type workingChild struct {
	journal.Store

	reads int
}

func (s *workingChild) Read(_ context.Context, id string, after int64) ([]journal.Record, error) {
	s.reads++
	if after > 0 {
		return nil, nil
	}
	return []journal.Record{{RunID: id, Seq: 1, Entry: journal.ToolCallStarted{CallID: "a", Name: "shop__find"}}}, nil
}

// progressLog is a textLog that also records progress, as JSON.
type progressLog struct{ textLog }

func (l *progressLog) ReportProgress(progress Progress) {
	data, _ := json.Marshal(progress) // it has only strings
	l.steps = append(l.steps, string(data))
}

// A poller that outlives close would use the encoder while the stream writes its last events. The stream's context is
// not yet cancelled then.
func TestSubAgents_FollowsTheChildOfAProgramUntilClosed(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		store := &workingChild{}
		engine := &engine.Engine{Store: store}
		log := &progressLog{}
		stream := newTranslator(testRun, Known{}, log)
		agents := &subAgents{runs: agentrun.RunsOf(engine), flush: func(bool) {}, translate: stream.apply, t: stream}
		for _, entry := range []journal.Entry{
			journal.TurnStarted{Turn: 1},
			journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "program", Name: "run_code"}}},
			journal.ToolCallStarted{CallID: "nested", ParentCallID: "program", Name: "helper", Child: "child"},
		} {
			agents.apply(t.Context(), live.Event{Type: entry.Type(), Record: journal.Record{Entry: entry}})
		}
		time.Sleep(5 * progressInterval / 2)
		if err := agents.close(t.Context()); err != nil {
			t.Fatal(err)
		}
		want := []string{"run_code", `{"agent":"helper","run_id":"child","tool_call_id":"` + testRun + `-1-c1","calls":[{"name":"shop__find"}]}`}
		if !slices.Equal(log.steps, want) {
			t.Errorf("got %q, want %q", log.steps, want)
		}

		agents.working = []*child{{seq: 1}} // a poller would read it
		reads := store.reads
		time.Sleep(5 * progressInterval)
		if store.reads != reads {
			t.Errorf("the store was read %d times after close", store.reads-reads)
		}
	})
}
