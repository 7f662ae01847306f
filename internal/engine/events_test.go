package engine

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

// slowStore has one connection, which takes a second to read the records of a finished Run.
type slowStore struct {
	journal.Store

	reads *connshare.Share
}

func (s slowStore) Read(ctx context.Context, id string, after int64) (records []journal.Record, err error) {
	err = s.reads.Do(ctx, "acme", func() error {
		time.Sleep(time.Second)
		records = []journal.Record{
			{RunID: id, Seq: 1, Entry: journal.RunStarted{}},
			{RunID: id, Seq: 2, Entry: journal.RunFinished{State: journal.StateCompleted}},
		}
		return nil
	})
	return records[min(int(after), len(records)):], err
}

func TestEvents_SurviveAQueueOfMoreThanThirtySeconds(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		engine := &Engine{Store: slowStore{reads: connshare.New(1)}, Hub: &live.Hub{}}
		var streams sync.WaitGroup
		for range 100 {
			streams.Go(func() {
				var last journal.Type
				for event, err := range engine.Events(t.Context(), "run", 1, journal.DetailWhole) {
					if err != nil {
						t.Errorf("the stream failed: %v", err)
						return
					}
					last = event.Type
				}
				if last != journal.TypeRunFinished {
					t.Errorf("the stream ended with %q", last)
				}
			})
		}
		streams.Wait()
	})
}
