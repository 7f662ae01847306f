package storetest

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
)

// runModel applies random operations to the stores and compares them with an in-memory model. Each check uses
// its own Run IDs.
func runModel(t *testing.T, stores ...journal.Store) {
	check := 0
	rapid.Check(t, func(t *rapid.T) {
		check++
		m := &storeModel{stores: stores, prefix: fmt.Sprint("check", check, "-"), logs: map[string][]journal.Record{}}
		t.Repeat(map[string]func(*rapid.T){"append": m.append, "read": m.read, "list": m.list})
	})
}

// storeModel holds stores that share a database, and the records that they must contain.
type storeModel struct {
	stores []journal.Store
	prefix string
	logs   map[string][]journal.Record
	// admitted lists the Run IDs, oldest first.
	admitted []string
}

func (m *storeModel) store(t *rapid.T) journal.Store {
	return rapid.SampledFrom(m.stores).Draw(t, "store")
}

func (m *storeModel) run(t *rapid.T) string {
	return m.prefix + rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "run")
}

func (m *storeModel) append(t *rapid.T) {
	id := m.run(t)
	at := int64(len(m.logs[id]))
	expected := rapid.Int64Range(0, at+1).Draw(t, "expected")
	var entries []journal.Entry
	for i := range rapid.IntRange(0, 3).Draw(t, "records") {
		if expected == 0 && i == 0 {
			entries = append(entries, started("p"))
		} else {
			entries = append(entries, rapid.SampledFrom(laterEntries).Draw(t, "entry"))
		}
	}
	records := Numbered(id, expected, entries...)
	err := m.store(t).Append(t.Context(), id, expected, records)
	conflict, refused := errors.AsType[*journal.Conflict](err)
	switch {
	case expected == at && err == nil:
		if at == 0 && len(records) > 0 {
			m.admitted = append(m.admitted, id)
		}
		m.logs[id] = append(m.logs[id], records...)
	case expected != at && refused && conflict.Actual == at && conflict.Expected == expected:
	default:
		t.Fatalf("an append at %d of %d got %v", expected, at, err)
	}
}

// laterEntries may follow the first record in any order. Only [journal.Fold] checks consistency.
var laterEntries = []journal.Entry{
	journal.RunContinued{Owner: "q"},
	journal.TurnStarted{Turn: 1, Tools: []journal.OfferedTool{{Name: "a"}}, Servers: []journal.OfferedServer{}},
	journal.Suspended{Reason: journal.ReasonApproval, CallID: "a", ExpiresAt: noon},
	journal.Resumed{CallID: "a", By: "ann", Reason: journal.ReasonApproval},
	journal.CancelRequested{By: "bob"},
	journal.RunFinished{State: journal.StateFailed},
}

func (m *storeModel) read(t *rapid.T) {
	id := m.run(t)
	after := rapid.Int64Range(-1, int64(len(m.logs[id]))+1).Draw(t, "after")
	got, err := m.store(t).Read(t.Context(), id, after)
	want := m.logs[id][min(max(after, 0), int64(len(m.logs[id]))):]
	same := slices.EqualFunc(got, want, func(a, b journal.Record) bool {
		return a.Seq == b.Seq && a.RunID == b.RunID && a.At.Equal(b.At) && a.Entry.Type() == b.Entry.Type()
	})
	if err != nil || !same {
		t.Fatalf("after %d of %d: %d records (%v)", after, len(m.logs[id]), len(got), err)
	}
}

func (m *storeModel) list(t *rapid.T) {
	status := rapid.SampledFrom([]journal.Status{"", journal.StatusRunning, journal.StatusSuspended, journal.StatusCancelling, "failed"}).Draw(t, "status")
	found, err := m.store(t).Runs(t.Context(), journal.Query{Status: status, Limit: 1 << 30})
	testfail.On(t, err)
	var got, want []string
	for _, summary := range found {
		if _, mine := m.logs[summary.RunID]; mine {
			got = append(got, fmt.Sprint(summary.RunID, summary.Standing))
		}
	}
	for _, id := range slices.Backward(m.admitted) {
		standing, _ := journal.Standing{}.After(m.logs[id])
		if status == "" || standing.Status == status {
			want = append(want, fmt.Sprint(id, standing))
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("of %d logs %v are listed, want %v", len(m.logs), got, want)
	}
}
