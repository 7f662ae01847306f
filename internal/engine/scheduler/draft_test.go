package scheduler

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

func TestDraft_AcknowledgesACallOnlyAfterOneCombinedWrite(t *testing.T) {
	for _, result := range []error{nil, errors.New("disk full")} {
		synctest.Test(t, func(t *testing.T) {
			d := newDraft(nil, []journal.Record{{Entry: journal.RunStarted{}}})
			call := []journal.Record{{Entry: journal.ToolCallStarted{}}}
			if !d.Buffer(1, []journal.Record{{Entry: journal.TurnStarted{}}, {Entry: journal.ModelCallFinished{}}}) || d.Buffer(3, call) {
				t.Fatal("want only the records without an effect buffered")
			}
			acknowledged := make(chan error, 1)
			go func() { acknowledged <- d.Append(t.Context(), "run", 3, call) }()
			start := time.Now()
			records := d.collect()
			synctest.Wait()
			if len(records) != 4 || time.Since(start) > 0 || len(acknowledged) > 0 {
				t.Fatalf("%d records after %s, %d early acknowledgements", len(records), time.Since(start), len(acknowledged))
			}
			d.resolve(result)
			if err := <-acknowledged; (err == nil) != (result == nil) {
				t.Errorf("the write returned %v and the append %v", result, err)
			}
		})
	}
}

func TestDraft_IsWrittenWhileAServerIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, start := newDraft(nil, []journal.Record{{Entry: journal.RunStarted{}}}), time.Now()
		if records := d.collect(); len(records) != 1 || time.Since(start) != maxDraftAge {
			t.Errorf("%d records after %s", len(records), time.Since(start))
		}
		if d.Buffer(1, []journal.Record{{Entry: journal.TurnStarted{}}}) {
			t.Error("a record was buffered after the write")
		}
	})
}
