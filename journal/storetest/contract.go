package storetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// Run tests a store. Each call of open must return an empty store, which the test closes.
func Run(t *testing.T, open func(t *testing.T) journal.Store) {
	runEach(t, open, map[string]func(*testing.T, journal.Store){
		"records read back equal":           testRoundTrip,
		"append checks the sequence number": testExpectedSeq,
		"one racing append wins":            testRacingAppends,
		"concurrent runs":                   testConcurrentRuns,
		"cancelled context":                 testCancelledContext,
		"runs are listed":                   testListing,
		"standings":                         testStandings,
		"orphans and owners":                testOrphans,
		"tenants take turns":                testOrphanFairness,
		"follow-up history":                 testHistory,
		"random operations":                 func(t *testing.T, store journal.Store) { runModel(t, store) },
	})
}

func runEach(t *testing.T, open func(t *testing.T) journal.Store, tests map[string]func(*testing.T, journal.Store)) {
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := open(t)
			t.Cleanup(func() {
				testfail.Note(t, store.Close())
			})
			test(t, store)
		})
	}
}

var (
	ann  = messages.Scope{Tenant: "acme", Principal: "ann"}
	spec = []byte(`{"name":"support"}`)
)

// specVersion is the digest of spec.
const specVersion = "6ad7b17b2bae8d7a0ce5c8c7f3d5d6f1"

func started(owner string) journal.RunStarted {
	return journal.RunStarted{
		Spec:       "support",
		Version:    specVersion,
		Scope:      ann,
		Input:      "go",
		Owner:      owner,
		Definition: spec,
	}
}

var noon = time.Date(2026, 1, 2, 12, 0, 0, 123456789, time.UTC)

// Numbered converts entries to records of a Run, with sequence numbers from after+1.
func Numbered(run string, after int64, entries ...journal.Entry) []journal.Record {
	records := make([]journal.Record, len(entries))
	for i, entry := range entries {
		seq := after + int64(i) + 1
		records[i] = journal.Record{RunID: run, Seq: seq, At: noon.Add(time.Duration(seq) * time.Second), Entry: entry}
	}
	return records
}

// write appends entries to a Run's log and fails the test on error.
func write(t *testing.T, store journal.Store, run string, after int64, entries ...journal.Entry) {
	t.Helper()
	testfail.On(t, store.Append(t.Context(), run, after, Numbered(run, after, entries...)))
}

func checkLength(t *testing.T, store journal.Store, run string, want int) {
	t.Helper()
	if got, err := store.Read(t.Context(), run, 0); err != nil || len(got) != want {
		t.Errorf("the log of %s has %d records (%v), want %d", run, len(got), err, want)
	}
}

// everyEntry returns a log with an entry of each basic type and unusual characters.
func everyEntry() []journal.Entry {
	state := "opaque\x00\xff{}"
	odd := "a\x00b \u2028 \U0001F9F8 <&> " + strings.Repeat("long", 50_000)
	tools := []journal.OfferedTool{{Name: "crm__find", Server: "crm", Tool: "find", Class: "read-only"}}
	state = strings.ToValidUTF8(state, "?")
	return []journal.Entry{
		started("p"),
		journal.TurnStarted{
			Turn:    1,
			Tools:   tools,
			Servers: []journal.OfferedServer{{Name: "crm", Reachable: true, ToolCount: 1, Reason: odd}},
		},
		journal.ModelCallFinished{
			Turn:         1,
			Text:         odd,
			Usage:        model.Usage{Input: new(int64(3))},
			RequestBytes: 9,
			DurationMS:   4,
			Cut:          "length",
			ToolCalls:    []journal.RequestedCall{{CallID: "a", Name: "crm__find", Arguments: `{"q":"\u0000"}`}, {CallID: "b", Name: "x", Arguments: "{"}},
		},
		journal.ToolCallStarted{
			CallID:    "a",
			Name:      "crm__find",
			Server:    "crm",
			Tool:      "find",
			Arguments: json.RawMessage(`{"q":"\u0000"}`),
		},
		journal.Suspended{
			Reason:    journal.ReasonInput,
			CallID:    "a",
			Name:      "crm__find",
			Input:     &journal.Input{Requests: json.RawMessage(`{"1":{}}`), State: &state},
			ExpiresAt: noon.Add(24 * time.Hour),
		},
		journal.Resumed{
			Reason:   journal.ReasonInput,
			CallID:   "a",
			Approved: true,
			By:       "ann",
			Answer:   json.RawMessage(`{"1":{}}`),
		},
		journal.RunContinued{Owner: "q"},
		journal.ToolCallFinished{
			CallID:     "a",
			Name:       "crm__find",
			Outcome:    journal.OutcomeOK,
			Result:     odd,
			Structured: json.RawMessage(`[1]`),
			DurationMS: 7,
		},
		journal.ToolCallFinished{
			CallID:  "b",
			Name:    "x",
			Outcome: journal.OutcomeRefused,
			Result:  "no",
			Error:   &journal.Error{Kind: failure.KindUnknownTool, Message: "no"},
		},
		journal.TurnStarted{Turn: 2, Tools: tools, Servers: []journal.OfferedServer{}},
		journal.CancelRequested{By: "bob"},
		journal.RunFinished{State: journal.StateAborted, Error: &journal.Error{Kind: failure.KindCancelled, Message: "off"}},
	}
}

func testRoundTrip(t *testing.T, store journal.Store) {
	want := Numbered("run", 0, everyEntry()...)
	for i, record := range want {
		testfail.On(t, store.Append(t.Context(), "run", int64(i), []journal.Record{record}))
	}
	for _, after := range []int64{-1, 0, 1, 7, 11, 12, 99} {
		got, err := store.Read(t.Context(), "run", after)
		rest := want[min(max(after, 0), int64(len(want))):]
		if err != nil || len(got) != len(rest) {
			t.Fatalf("after %d: %d records (%v), want %d", after, len(got), err, len(rest))
		}
		for i := range got {
			if !reflect.DeepEqual(got[i], rest[i]) {
				t.Errorf("after %d, record %d reads back unequal: %s", after, got[i].Seq, got[i].Entry.Type())
			}
		}
	}
	checkLength(t, store, "unknown", 0)
}

func testExpectedSeq(t *testing.T, store journal.Store) {
	write(t, store, "run", 0, started(""), journal.TurnStarted{Turn: 1})
	for name, test := range map[string]struct {
		expected int64
		records  []journal.Record
		conflict bool
	}{
		"an older sequence number":  {0, Numbered("run", 0, started("")), true},
		"the one before the last":   {1, Numbered("run", 1, journal.TurnStarted{Turn: 1}), true},
		"a later one":               {3, Numbered("run", 3, journal.TurnStarted{Turn: 2}), true},
		"a later one of a new run":  {1, Numbered("other", 1, journal.TurnStarted{Turn: 1}), true},
		"nothing at an older one":   {1, nil, true},
		"a gap":                     {2, Numbered("run", 3, journal.TurnStarted{Turn: 2}), false},
		"a gap within":              {2, append(Numbered("run", 2, journal.RunContinued{}), Numbered("run", 4, journal.RunContinued{})...), false},
		"a new run without a start": {0, Numbered("other", 0, journal.TurnStarted{Turn: 1}), false},
		"another run's record":      {2, Numbered("other", 2, journal.TurnStarted{Turn: 2}), false},
	} {
		run := "run"
		if strings.Contains(name, "new run") {
			run = "other"
		}
		err := store.Append(t.Context(), run, test.expected, test.records)
		var conflict *journal.Conflict
		if test.conflict && !errors.As(err, &conflict) {
			t.Errorf("%s: got %v, want a conflict", name, err)
		}
		var contradiction *journal.Contradiction
		if !test.conflict && !errors.As(err, &contradiction) {
			t.Errorf("%s: got %v, want a contradiction", name, err)
		}
		if conflict != nil && (conflict.Expected != test.expected || (run == "run" && conflict.Actual != 2)) {
			t.Errorf("%s: got %+v", name, conflict)
		}
	}
	testfail.Note(t, store.Append(t.Context(), "run", 2, nil), "empty append:")
	checkLength(t, store, "run", 2)
	write(t, store, "run", 2, journal.RunContinued{}, journal.RunContinued{})
}

func testRacingAppends(t *testing.T, store journal.Store) {
	const owners, rounds = 16, 10
	for round := range int64(rounds) {
		var won, lost int
		var mu sync.Mutex
		var racing sync.WaitGroup
		for owner := range owners {
			racing.Go(func() {
				entry := journal.Entry(journal.RunContinued{Owner: fmt.Sprint(owner)})
				if round == 0 {
					entry = started(fmt.Sprint(owner))
				}
				err := store.Append(t.Context(), "run", 2*round, Numbered("run", 2*round, entry, journal.RunContinued{Owner: fmt.Sprint(owner)}))
				mu.Lock()
				defer mu.Unlock()
				switch conflict, ok := errors.AsType[*journal.Conflict](err); {
				case err == nil:
					won++
				case ok && conflict.Actual == 2*round+2:
					lost++
				default:
					t.Error(err)
				}
			})
		}
		racing.Wait()
		if won != 1 || lost != owners-1 {
			t.Errorf("round %d: %d won and %d lost", round, won, lost)
		}
	}
	checkLength(t, store, "run", 2*rounds)
}

func testConcurrentRuns(t *testing.T, store journal.Store) {
	const runs, records = 64, 20
	var writing sync.WaitGroup
	for run := range runs {
		writing.Go(func() {
			id := fmt.Sprint("run", run)
			for seq := range int64(records) {
				entry := journal.Entry(journal.RunContinued{Owner: id})
				if seq == 0 {
					entry = started(id)
				}
				testfail.Note(t, store.Append(t.Context(), id, seq, Numbered(id, seq, entry)))
				// A conflicting append must not affect the other Runs.
				var conflict *journal.Conflict
				if err := store.Append(t.Context(), id, seq, Numbered(id, seq, entry)); !errors.As(err, &conflict) {
					t.Errorf("a second append at %d: %v", seq, err)
				}
			}
		})
	}
	writing.Wait()
	for run := range runs {
		checkLength(t, store, fmt.Sprint("run", run), records)
	}
}

func testCancelledContext(t *testing.T, store journal.Store) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := store.Append(ctx, "run", 0, Numbered("run", 0, started(""))); !errors.Is(err, context.Canceled) {
		t.Errorf("an append got %v", err)
	}
	if _, err := store.Read(ctx, "run", 0); !errors.Is(err, context.Canceled) {
		t.Errorf("a read got %v", err)
	}
	checkLength(t, store, "run", 0)
	// An append that is cancelled in flight writes all of its records or none.
	for i := range 50 {
		ctx, cancel := context.WithCancel(t.Context())
		id := fmt.Sprint("run", i)
		go cancel()
		err := store.Append(ctx, id, 0, Numbered(id, 0, started(""), journal.TurnStarted{Turn: 1}))
		got, readErr := store.Read(t.Context(), id, 0)
		allOrNone := len(got) == 2 || (err != nil && len(got) == 0)
		if readErr != nil || !allOrNone {
			t.Errorf("an append that got %v left %d records (%v)", err, len(got), readErr)
		}
	}
}

func idsOf(summaries []journal.Summary) []string {
	ids := []string{}
	for _, summary := range summaries {
		ids = append(ids, summary.RunID)
	}
	return ids
}

func testListing(t *testing.T, store journal.Store) {
	for i, scope := range []messages.Scope{ann, {Tenant: "acme", Principal: "bob"}, {Tenant: "globex", Principal: "ann"}, ann} {
		first := started("p")
		first.Scope = scope
		write(t, store, fmt.Sprint("r", i), 0, first)
	}
	write(t, store, "r3", 1, journal.RunFinished{State: journal.StateFailed})
	for name, test := range map[string]struct {
		query journal.Query
		want  []string
	}{
		"all, newest first":     {journal.Query{}, []string{"r3", "r2", "r1", "r0"}},
		"of a tenant":           {journal.Query{Tenant: "acme"}, []string{"r3", "r1", "r0"}},
		"of a principal":        {journal.Query{Tenant: "acme", Principal: "ann"}, []string{"r3", "r0"}},
		"by status":             {journal.Query{Status: journal.StatusRunning, Tenant: "acme"}, []string{"r1", "r0"}},
		"that ended":            {journal.Query{Status: "failed"}, []string{"r3"}},
		"the newest two":        {journal.Query{Limit: 2}, []string{"r3", "r2"}},
		"the page after":        {journal.Query{Limit: 2, Before: "r2"}, []string{"r1", "r0"}},
		"after the last":        {journal.Query{Before: "r0"}, []string{}},
		"before an unknown run": {journal.Query{Before: "nobody"}, []string{}},
		"unknown tenant":        {journal.Query{Tenant: "nobody"}, []string{}},
		"one":                   {journal.Query{RunID: "r2"}, []string{"r2"}},
		"another tenant's run":  {journal.Query{RunID: "r2", Tenant: "acme"}, []string{}},
	} {
		got, err := store.Runs(t.Context(), test.query)
		if ids := idsOf(got); err != nil || !slices.Equal(ids, test.want) {
			t.Errorf("%s: %v (%v), want %v", name, ids, err, test.want)
		}
	}
	got, err := store.Runs(t.Context(), journal.Query{Limit: 1})
	want := journal.Summary{
		RunID:     "r3",
		Scope:     ann,
		Spec:      "support",
		Version:   specVersion,
		Standing:  journal.Standing{Status: "failed"},
		StartedAt: noon.Add(time.Second),
		ChangedAt: noon.Add(2 * time.Second),
	}
	if err != nil || len(got) != 1 || got[0] != want {
		t.Errorf("got %+v (%v), want %+v", got, err, want)
	}
}

func testStandings(t *testing.T, store journal.Store) {
	expires := noon.Add(time.Hour)
	seq := int64(0)
	for _, step := range []struct {
		name    string
		entries []journal.Entry
		want    journal.Standing
	}{
		{"started", []journal.Entry{started("p")}, journal.Standing{Status: journal.StatusRunning, Owner: "p"}},
		{"at work", []journal.Entry{journal.TurnStarted{Turn: 1}}, journal.Standing{Status: journal.StatusRunning, Owner: "p"}},
		{"suspended", []journal.Entry{
			journal.Suspended{Reason: journal.ReasonApproval, CallID: "a", ExpiresAt: expires.Add(time.Hour)},
			journal.Suspended{Reason: journal.ReasonInput, CallID: "b", ExpiresAt: expires},
		}, journal.Standing{Status: journal.StatusSuspended, Reason: journal.ReasonApproval, ExpiresAt: expires}},
		{"decided", []journal.Entry{journal.Resumed{CallID: "a"}}, journal.Standing{Status: journal.StatusRunning}},
		{"claimed", []journal.Entry{journal.RunContinued{Owner: "q"}}, journal.Standing{Status: journal.StatusRunning, Owner: "q"}},
		{"decided meanwhile", []journal.Entry{journal.Resumed{CallID: "b"}}, journal.Standing{Status: journal.StatusRunning, Owner: "q"}},
		{"cancelled", []journal.Entry{journal.CancelRequested{}}, journal.Standing{Status: journal.StatusCancelling, Owner: "q"}},
		{"ended", []journal.Entry{journal.RunFinished{State: journal.StateAborted}}, journal.Standing{Status: "aborted"}},
	} {
		write(t, store, "run", seq, step.entries...)
		seq += int64(len(step.entries))
		got, err := store.Runs(t.Context(), journal.Query{})
		if err != nil || len(got) != 1 || got[0].Standing != step.want {
			t.Errorf("%s: got %+v (%v), want %+v", step.name, got, err, step.want)
		}
	}
}

func testOrphans(t *testing.T, store journal.Store) {
	wants := func(name string, now time.Time, want ...string) {
		t.Helper()
		found, err := store.Orphans(t.Context(), now, 100)
		if got := orphansOf(found); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v (%v), want %v", name, got, err, want)
		}
	}
	living := func(owner string, want bool) {
		t.Helper()
		if got, err := store.Living(t.Context(), owner); err != nil || got != want {
			t.Errorf("Living(%s) = %v (%v)", owner, got, err)
		}
	}
	renew := func(owner string, lease time.Duration, want ...string) {
		t.Helper()
		if got, err := store.Renew(t.Context(), owner, lease); err != nil || !slices.Equal(got, want) {
			t.Errorf("Renew(%s) = %v (%v), want %v", owner, got, err, want)
		}
	}
	renew("p", time.Hour)
	renew("q", time.Hour)
	write(t, store, "admitted", 0, started(""))
	write(t, store, "ps", 0, started("p"))
	write(t, store, "qs", 0, started("q"))
	write(t, store, "gone", 0, started("nobody"))
	write(t, store, "waits", 0, started("p"), journal.TurnStarted{Turn: 1})
	write(t, store, "waits", 2, journal.Suspended{Reason: journal.ReasonAuthorization, ExpiresAt: noon})
	write(t, store, "ended", 0, started(""), journal.RunFinished{State: journal.StateCompleted})
	wants("before the expiry", noon.Add(-1), "admitted", "gone")
	wants("at the expiry", noon, "admitted", "gone", "waits")
	if got, err := store.Orphans(t.Context(), noon, 1); err != nil || !slices.Equal(got, []journal.Orphan{{RunID: "admitted", Tenant: "acme"}}) {
		t.Errorf("the oldest is %v (%v)", got, err)
	}
	write(t, store, "qs", 1, journal.CancelRequested{By: "ann"})
	write(t, store, "gone", 1, journal.RunContinued{Owner: "q"})
	write(t, store, "admitted", 1, journal.CancelRequested{By: "ann"})
	renew("p", time.Hour)
	renew("q", time.Hour, "qs")
	wants("one was claimed", noon.Add(-1), "admitted")
	living("q", true)
	living("nobody", false)
	testfail.On(t, store.Leave(t.Context(), "q"))
	living("q", false)
	wants("an owner has left", noon.Add(-1), "admitted", "qs", "gone")
	renew("p", time.Nanosecond)
	for deadline := time.Now().Add(testenv.HangTimeout); ; time.Sleep(time.Millisecond) {
		if got, err := store.Living(t.Context(), "p"); err != nil || time.Now().After(deadline) {
			t.Fatalf("the lease did not expire (%v)", err)
		} else if !got {
			break
		}
	}
	wants("a lease expired", noon.Add(-1), "admitted", "ps", "qs", "gone")
}

func orphansOf(found []journal.Orphan) (ids []string) {
	for _, orphan := range found {
		ids = append(ids, orphan.RunID)
	}
	return ids
}

// A tenant with many orphans must not delay those of other tenants.
func testOrphanFairness(t *testing.T, store journal.Store) {
	for _, id := range []string{"a1", "a2", "a3", "a4", "b1", "c1", "b2", "b3"} {
		first := started("")
		first.Scope.Tenant = id[:1]
		write(t, store, id, 0, first)
	}
	write(t, store, "b2", 1, journal.Suspended{Reason: journal.ReasonAuthorization, ExpiresAt: noon})
	for _, test := range []struct {
		limit  int
		except []string
		want   []string
	}{
		{100, nil, []string{"a1", "b1", "c1", "a2", "b2", "a3", "b3", "a4"}},
		{4, nil, []string{"a1", "b1", "c1", "a2"}},
		{3, []string{"a", "nobody"}, []string{"b1", "c1", "b2"}},
		{3, []string{"a", "b", "c"}, nil},
	} {
		found, err := store.Orphans(t.Context(), noon, test.limit, test.except...)
		if got := orphansOf(found); err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%d without %v: %v (%v), want %v", test.limit, test.except, got, err, test.want)
		}
	}
}

// A follow-up Run stores the history that it continues.
func testHistory(t *testing.T, store journal.Store) {
	first := started("p")
	long := strings.Repeat("long \x00", 10_000)
	first.Follows = "before"
	first.History = []model.Message{
		{Role: model.RoleUser, Text: "go"},
		{Role: model.RoleAssistant, ToolCalls: []model.ToolCall{{ID: "a", Name: "find", Arguments: "{"}}},
		{Role: model.RoleTool, CallID: "a", Text: "no \x00", Failed: true},
		{Role: model.RoleAssistant, Text: long},
		{Role: model.RoleUser, Text: long},
	}
	write(t, store, "after", 0, first)
	got, err := store.Read(t.Context(), "after", 0)
	if want := Numbered("after", 0, first); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v (%v), want %+v", got, err, want)
	}
	state, err := journal.Fold(slices.Values(got))
	if err != nil || len(state.Conversation) != 6 || state.Conversation[5].Text != "go" {
		t.Errorf("the conversation is %+v (%v)", state, err)
	}
}
