package journal_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

var firstLoss = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func orderArguments(order int) []byte { return fmt.Appendf(nil, `{"order":%d,"why":"broken"}`, order) }

// lostRefunds returns the entry for the refunds of the given orders. Order n was lost after n seconds.
func lostRefunds(orders ...int) journal.UnknownWrite {
	var list []journal.UnknownWrite
	for _, order := range orders {
		list = journal.MergeUnknown(list, journal.UnknownWrite{Name: "refund"}.WithEarlierCalls([]journal.EarlierCall{{
			RunID:     "run_a",
			Turn:      1,
			CallID:    fmt.Sprint(order),
			At:        firstLoss.Add(time.Duration(order) * time.Second),
			Arguments: string(orderArguments(order)),
		}}))
	}
	return list[0]
}

func openCalls(entry journal.UnknownWrite) string {
	var ids []string
	for _, call := range entry.EarlierCalls() {
		if !call.Cleared {
			ids = append(ids, call.CallID)
		}
	}
	return strings.Join(ids, " ")
}

// asReleased returns an entry as 0.7.0 stored it.
func asReleased(u journal.UnknownWrite) journal.UnknownWrite {
	return journal.UnknownWrite{Name: u.Name, RunID: u.RunID, CallID: u.CallID, At: u.At, Arguments: u.Arguments, Cleared: u.Cleared}
}

func mergeTwo(a, b journal.UnknownWrite) journal.UnknownWrite {
	return journal.MergeUnknown([]journal.UnknownWrite{a}, b)[0]
}

func TestApprove_ClearsAtMostOneCall(t *testing.T) {
	const second, reworded = `{ "why": "broken", "order": 2 }`, `{"order":2,"why":"damaged"}`
	for name, test := range map[string]struct {
		repeats []string
		want    string
	}{
		"the equal one":          {[]string{second}, "1 3"},
		"otherwise the oldest":   {[]string{reworded}, "2 3"},
		"not twice the same":     {[]string{second, second}, "1 3"},
		"one for each approval":  {[]string{reworded, reworded, reworded}, ""},
		"none that is not shown": {[]string{reworded, reworded, reworded, reworded}, ""},
	} {
		shown := lostRefunds(1, 2, 3)
		entry := lostRefunds(1, 2, 3, 4)
		for _, repeat := range test.repeats {
			entry = entry.Approve(shown.ShownFor([]byte(repeat)), []byte(repeat))
		}
		if got, want := openCalls(entry), strings.TrimSpace(test.want+" 4"); got != want || entry.Cleared {
			t.Errorf("%s: the open calls are %q, want %q", name, got, want)
		}
	}
}

func TestApprove_KeepsTheRuleOfAReleasedWait(t *testing.T) {
	entry := lostRefunds(1, 2, 3).Approve(asReleased(lostRefunds(1, 2)), orderArguments(1))
	if got := openCalls(mergeTwo(entry, lostRefunds(1, 2))); got != "3" {
		t.Errorf("the open calls are %q, want 3", got)
	}
}

func TestShownFor_NamesTheRepeatedCall(t *testing.T) {
	if shown := lostRefunds(1, 2).ShownFor(orderArguments(1)); shown.CallID != "1" {
		t.Errorf("the repeat of 1 names %s", shown.CallID)
	}
}

func TestMergeUnknown_CombinesBranchesInAnyOrder(t *testing.T) {
	cleared := lostRefunds(1, 2).Approve(lostRefunds(1, 2), orderArguments(2))
	for _, other := range []journal.UnknownWrite{lostRefunds(1, 2, 3), asReleased(lostRefunds(3))} {
		forward := mergeTwo(cleared, other)
		backward := mergeTwo(other, cleared)
		if openCalls(forward) != "1 3" || forward != backward {
			t.Errorf("got %+v and %+v, want 1 and 3 open in both", forward, backward)
		}
	}
}

func TestMergeUnknown_HoldsAnEqualCallUntilABranchHasApprovedOne(t *testing.T) {
	open := lostRefunds(7)
	byOther := open.Approve(open, orderArguments(8))
	byEqual := byOther.Approve(open, orderArguments(7))
	for name, test := range map[string]struct {
		other journal.UnknownWrite
		want  bool
	}{
		"an open call":      {open, true},
		"an approved equal": {byEqual, false},
	} {
		for _, merged := range []journal.UnknownWrite{mergeTwo(byOther, test.other), mergeTwo(test.other, byOther)} {
			if call := merged.EarlierCalls()[0]; !call.Cleared || call.HoldsEqual != test.want {
				t.Errorf("with %s, got %+v", name, call)
			}
		}
	}
}

// One branch has approved the repeat of a lost refund, and another has lost a later refund. Either entry may be one that
// 0.7.0 has stored.
func TestMergeUnknown_OlderClearedEntryDoesNotHideANewerOpenOne(t *testing.T) {
	first := lostRefunds(1)
	for _, cleared := range []journal.UnknownWrite{first.Approve(first, orderArguments(1)), first.Clear()} {
		if !cleared.Cleared {
			t.Fatalf("%+v is not cleared", cleared)
		}
		for _, open := range []journal.UnknownWrite{lostRefunds(2), asReleased(lostRefunds(2))} {
			for _, merged := range []journal.UnknownWrite{mergeTwo(cleared, open), mergeTwo(open, cleared)} {
				if merged.Cleared || merged.CallID != "2" || openCalls(merged) != "2" {
					t.Errorf("%+v and %+v merge to %+v, want call 2 open", cleared, open, merged)
				}
			}
		}
	}
}

func TestUnknownWrite_CountsTheCallsBeyondItsLimit(t *testing.T) {
	var orders []int
	for order := range 103 {
		orders = append(orders, order)
	}
	inherited := lostRefunds(orders[:101]...)
	entry := mergeTwo(lostRefunds(orders...), inherited)
	if listed := len(entry.EarlierCalls()); listed != 100 || entry.UnlistedOpen != 3 {
		t.Fatalf("it lists %d calls and counts %d, want 100 and 3", listed, entry.UnlistedOpen)
	}
	approvals := 0
	for ; !entry.Cleared && approvals < 200; approvals++ {
		before := entry
		entry = mergeTwo(before, entry.Approve(entry.ShownFor(nil), []byte(`{"reworded":true}`)))
	}
	if approvals != len(orders) {
		t.Errorf("%d approvals cleared %d calls", approvals, len(orders))
	}

	large := lostRefunds(orders...).EarlierCalls()
	for i := range large {
		large[i].Arguments = `"` + strings.Repeat("x", 4000) + `"`
	}
	if size := len(entry.WithEarlierCalls(large).Calls); size > 32<<10 {
		t.Errorf("the list has %d bytes", size)
	}
}

func TestState_TakesUnknownWritesFromAnOlderHistory(t *testing.T) {
	twice := model.Write{RunID: "run_a", Tool: "refund", Arguments: string(orderArguments(1)), Outcome: "unknown", Times: 2}
	history := []model.Message{{Role: model.RoleTool, Writes: []model.Write{twice, {Tool: "note", Outcome: "ok", Times: 1}}}}
	state, err := journal.Fold(slices.Values([]journal.Record{{RunID: "run_b", Seq: 1, Entry: journal.RunStarted{History: history}}}))
	if err != nil || len(state.Unknown) != 1 {
		t.Fatalf("got %+v, %v", state, err)
	}
	if calls := mergeTwo(state.Unknown[0], lostRefunds(1)).EarlierCalls(); len(calls) != 2 {
		t.Errorf("with the record of one of the two calls, there are %+v", calls)
	}
}
