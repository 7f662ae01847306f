package loopguard_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/turn/loopguard"
)

// uniqueCall returns a call with arguments that no other call has.
func uniqueCall(name string, outcome loopguard.Outcome) loopguard.Call {
	callCounter++
	call := loopguard.Call{Name: name, Arguments: fmt.Sprintf(`{"n":%d}`, callCounter), Outcome: outcome, Result: "fine"}
	if outcome != loopguard.OK {
		call.Kind, call.Error, call.Result = failure.KindMcpToolError, "no such\n record.", "no such\n record."
	}
	return call
}

var callCounter int

func refusedFor(name string, kind failure.Kind) loopguard.Call {
	call := uniqueCall(name, loopguard.Refused)
	call.Kind = kind
	return call
}

func TestLedger_WithholdsFailingTool(t *testing.T) {
	const ok, failed, unknown, turn = "ok", "error", "unknown", "|"
	for name, test := range map[string]struct {
		calls               []string
		withheld, exhausted bool
	}{
		"two failures":                   {[]string{failed, turn, failed}, false, false},
		"three failures":                 {[]string{failed, turn, failed, turn, failed}, true, false},
		"three in one turn":              {[]string{failed, failed, failed}, true, false},
		"a success between":              {[]string{failed, turn, failed, turn, ok, turn, failed}, false, false},
		"success last in the turn":       {[]string{failed, failed, failed, ok}, false, false},
		"success first in the turn":      {[]string{ok, failed, failed, failed}, true, false},
		"invalid arguments":              {[]string{"InvalidArguments", turn, "InvalidArguments", turn, "InvalidArguments"}, true, false},
		"unknown outcomes":               {[]string{unknown, turn, unknown, turn, unknown}, true, false},
		"denied approvals":               {[]string{"ApprovalDenied", turn, "ApprovalDenied", turn, "ApprovalDenied", turn, "ApprovalDenied"}, false, false},
		"unknown tools":                  {[]string{"UnknownTool", turn, "UnknownTool", turn, "UnknownTool"}, false, false},
		"denial between failures":        {[]string{failed, turn, failed, turn, "AccessDenied", turn, failed}, true, false},
		"programs that fail":             {[]string{"ProgramError", turn, "ProgramError", turn, "ProgramError"}, false, false},
		"one call after withholding":     {[]string{failed, failed, failed, turn, "AccessDenied"}, true, false},
		"two calls after withholding":    {[]string{failed, failed, failed, turn, "AccessDenied", turn, "AccessDenied"}, true, true},
		"two calls in one later turn":    {[]string{failed, failed, failed, turn, "AccessDenied", "AccessDenied"}, true, true},
		"five failures in one turn":      {[]string{failed, failed, failed, failed, failed}, true, false},
		"two failures after withholding": {[]string{failed, failed, failed, turn, failed, turn, ok, turn, unknown}, true, true},
		"success after withholding":      {[]string{failed, failed, failed, turn, ok}, true, false},
	} {
		var ledger loopguard.Ledger
		var calls []loopguard.Call
		for _, step := range append(test.calls, turn) {
			switch step {
			case turn:
				for i := range calls {
					calls[i].Arguments = "{}"
				}
				ledger.Settled(calls)
				calls = nil
			case ok, failed, unknown:
				calls = append(calls, uniqueCall("crm__find", loopguard.Outcome(step)))
			case "ProgramError":
				call := uniqueCall("crm__find", loopguard.Error)
				call.Kind = failure.KindProgramError
				calls = append(calls, call)
			default:
				calls = append(calls, refusedFor("crm__find", failure.Kind(step)))
			}
		}
		_, withheld := ledger.WithheldCall("crm__find", "{}")
		if withheld != test.withheld || (ledger.Exhausted() != nil) != test.exhausted {
			t.Errorf("%s: withheld is %v, and the Run ends with %v", name, withheld, ledger.Exhausted())
		}
		if _, other := ledger.WithheldCall("crm__list", "{}"); other {
			t.Errorf("%s: another tool is withheld too", name)
		}
	}
}

func TestLedger_WithheldNoteText(t *testing.T) {
	var ledger loopguard.Ledger
	unavailable := uniqueCall("crm__find", loopguard.Error)
	unavailable.Kind = failure.KindMcpServerUnreachable
	unavailable.Error = "the server\n\"crm\" is unavailable: "
	for range 2 {
		ledger.Settled([]loopguard.Call{unavailable})
	}
	notes := ledger.Settled([]loopguard.Call{uniqueCall("other", loopguard.OK), unavailable, uniqueCall("other", loopguard.OK)})
	const want = `crm__find failed 3 times in a row and is withheld for the rest of this run. Use another tool, ` +
		`or explain what cannot be done. Last error: the server "crm" is unavailable`
	if !slices.Equal(notes, []string{"", want, ""}) {
		t.Errorf("the notes are %q", notes)
	}
	if why, withheld := ledger.Withheld("crm__find"); !withheld || why != want {
		t.Errorf("a call is refused with %q", why)
	}
	for range 2 {
		if notes := ledger.Settled([]loopguard.Call{refusedFor("crm__find", failure.KindAccessDenied)}); notes[0] != "" {
			t.Errorf("a call that was refused has the note %q", notes[0])
		}
	}
	const ends = `crm__find failed 3 times in a row and was withheld, but the model called it 2 more times; ` +
		`the last failure was: the server "crm" is unavailable`
	if err := ledger.Exhausted(); failure.KindOf(err) != failure.KindMcpServerUnreachable || err.Error() != ends {
		t.Errorf("the Run ends with %v", err)
	}
}

func TestLedger_TruncatesToolErrorInNote(t *testing.T) {
	var ledger loopguard.Ledger
	for _, text := range []string{"", strings.Repeat("ä ", 1<<20), "\xff\xfe"} {
		call := uniqueCall("x", loopguard.Error)
		call.Error, call.Result = text, text
		var note string
		for range 3 {
			note = ledger.Settled([]loopguard.Call{call})[0]
		}
		if len(note) > 800 || text == "" && !strings.HasSuffix(note, "it did not say why") {
			t.Errorf("%.20q yields the note %q", text, note)
		}
		ledger = loopguard.Ledger{}
	}
}

// poll returns a call with fixed arguments.
func poll(result string) loopguard.Call {
	return loopguard.Call{Name: "jobs__status", Arguments: `{"id":7,"deep":{"a":1,"b":[]}}`, Outcome: loopguard.OK, Result: result}
}

func TestLedger_DetectsRepeatedCall(t *testing.T) {
	var ledger loopguard.Ledger
	same := poll("pending")
	same.Arguments = " {\"deep\": {\"b\":[ ],\"\\u0061\":1},\n\"id\":7} "
	settle := func(call loopguard.Call) string { return ledger.Settled([]loopguard.Call{call})[0] }
	for i, call := range []loopguard.Call{poll("pending"), same, poll("pending"), same} {
		if note := settle(call); (note != "") != (i >= 2) {
			t.Errorf("call %d has the note %q", i+1, note)
		}
	}
	settle(refusedFor("none", failure.KindUnknownTool))
	if settle(same) == "" {
		t.Error("a refused call reset the count")
	}
	if _, withheld := ledger.Withheld("jobs__status"); withheld || ledger.Exhausted() != nil {
		t.Error("a tool that works is withheld")
	}
	settle(uniqueCall("jobs__wake", loopguard.OK))
	for i := range 3 {
		if note := settle(poll("pending")); (note != "") != (i == 2) {
			t.Errorf("after something new, call %d has the note %q", i+1, note)
		}
	}
}

func TestLedger_RepeatNoteText(t *testing.T) {
	var ledger loopguard.Ledger
	notes := ledger.Settled(slices.Repeat([]loopguard.Call{poll("pending")}, 4))
	const want = `jobs__status was called 3 times in a row with the same arguments and returned the same result. ` +
		`Use this result, change the arguments, or try another approach.`
	if notes[0] != "" || notes[1] != "" || notes[2] != want || !strings.Contains(notes[3], "called 4 times in a row") {
		t.Errorf("the notes are %q", notes)
	}
}

func TestLedger_IgnoresDistinctCalls(t *testing.T) {
	for name, call := range map[string]func(i int) []loopguard.Call{
		"changing result": func(i int) []loopguard.Call { return []loopguard.Call{poll(fmt.Sprint(i, "%"))} },
		"a test after each change": func(int) []loopguard.Call {
			return []loopguard.Call{uniqueCall("edit", loopguard.OK), poll("2 tests fail")}
		},
		"a large number": func(i int) []loopguard.Call {
			call := poll("same")
			call.Arguments = fmt.Sprintf(`{"id":%d}`, 9007199254740993+i)
			return []loopguard.Call{call}
		},
		"another form of a number": func(i int) []loopguard.Call {
			call := poll("same")
			call.Arguments = `{"id":1` + strings.Repeat("0", i) + fmt.Sprintf("e-%d}", i)
			return []loopguard.Call{call}
		},
		"another tool": func(i int) []loopguard.Call {
			call := poll("same")
			call.Name = fmt.Sprint("tool", i)
			return []loopguard.Call{call}
		},
		"arguments with invalid JSON": func(i int) []loopguard.Call {
			call := poll("same")
			call.Arguments = `{"a":` + strings.Repeat(" ", i) + "\xff"
			return []loopguard.Call{call}
		},
	} {
		var ledger loopguard.Ledger
		for i := range 40 {
			calls := call(i)
			if notes := strings.Join(ledger.Settled(calls), ""); notes != "" {
				t.Fatalf("%s: %s", name, notes)
			}
		}
	}
}

func TestLedger_DetectsCallCycles(t *testing.T) {
	for _, turns := range []int{2, 5, 32} {
		var ledger loopguard.Ledger
		noticed := 0
		for round := range 7 {
			for i := range turns {
				call := loopguard.Call{Name: fmt.Sprint("tool", i), Outcome: loopguard.OK, Result: "same"}
				if ledger.Settled([]loopguard.Call{call})[0] != "" {
					noticed++
				}
				if round < 2 && noticed > 0 {
					t.Fatalf("%d calls are noticed in round %d", turns, round)
				}
			}
		}
		if noticed < turns {
			t.Errorf("of %d calls that take turns %d are noticed", turns, noticed)
		}
	}
}

var someArguments = []string{"", "{}", `{"x":1}`, `{"x":`}

// turnCalls generates the calls of one turn. It uses few tools and arguments, so that streaks are common.
var turnCalls = rapid.SliceOfN(rapid.Custom(func(t *rapid.T) loopguard.Call {
	call := loopguard.Call{
		Name:      rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "name"),
		Arguments: rapid.SampledFrom(someArguments).Draw(t, "arguments"),
		Outcome:   rapid.SampledFrom([]loopguard.Outcome{loopguard.OK, loopguard.Error, loopguard.Error, loopguard.Unknown, loopguard.Refused}).Draw(t, "outcome"),
		Result:    rapid.SampledFrom([]string{"one", "two"}).Draw(t, "result"),
	}
	if call.Outcome != loopguard.OK {
		call.Kind = rapid.SampledFrom([]failure.Kind{
			failure.KindInvalidArguments, failure.KindApprovalDenied, failure.KindMcpToolError,
		}).Draw(t, "kind")
	}
	return call
}), 0, 4)

func withheldWithAnyArguments(ledger *loopguard.Ledger, name string) (why string, withheld bool) {
	for _, arguments := range someArguments {
		if why, withheld := ledger.WithheldCall(name, arguments); withheld {
			return why, true
		}
	}
	return "", false
}

// decisions formats everything that a ledger reports.
func decisions(ledger *loopguard.Ledger) string {
	var out strings.Builder
	for _, name := range []string{"a", "b", "c"} {
		why, _ := withheldWithAnyArguments(ledger, name)
		out.WriteString(why + "\n")
	}
	return fmt.Sprint(out.String(), ledger.Exhausted())
}

// A recovered Run must reach the same decisions, and queries must not change them. A tool is withheld only
// after three consecutive failures, and stays withheld. A Run fails only if a tool is withheld.
func TestLedger_IsDeterministic(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		turns := rapid.SliceOfN(turnCalls, 0, 12).Draw(t, "turns")
		var live, again loopguard.Ledger
		var notes []string
		inARow, asked, withheld := map[string]int{}, map[string]int{}, map[string]bool{}
		for _, calls := range turns {
			notes = append(notes, live.Settled(calls)...)
			for _, call := range calls {
				asked[call.Name]++
				switch {
				case call.Outcome == loopguard.OK:
					inARow[call.Name] = 0
				case call.Outcome != loopguard.Refused || call.Kind == failure.KindInvalidArguments:
					inARow[call.Name]++
				}
			}
			for name := range asked {
				why, now := withheldWithAnyArguments(&live, name)
				if now != (why != "") || withheld[name] && !now || now && !withheld[name] && inARow[name] < 3 {
					t.Fatalf("%s, with %d failures in a row: withheld is %v", name, inARow[name], now)
				}
				withheld[name] = now
			}
			decisions(&live)
		}
		if live.Exhausted() != nil && !withheld["a"] && !withheld["b"] && !withheld["c"] {
			t.Fatalf("the Run ends, and no tool is withheld: %v", live.Exhausted())
		}
		var repeatedNotes []string
		for _, calls := range turns {
			repeatedNotes = append(repeatedNotes, again.Settled(calls)...)
		}
		if !slices.Equal(notes, repeatedNotes) || decisions(&live) != decisions(&again) {
			t.Fatalf("%q and %q\n%s\n%s", notes, repeatedNotes, decisions(&live), decisions(&again))
		}
	})
}

func TestLedger_RetainsNoResults(t *testing.T) {
	var ledger loopguard.Ledger
	held := func() uint64 {
		runtime.GC()
		var now runtime.MemStats
		runtime.ReadMemStats(&now)
		return now.HeapAlloc
	}
	before := held()
	for i := range 300 {
		call := uniqueCall(fmt.Sprint("tool", i%100), []loopguard.Outcome{loopguard.OK, loopguard.Error}[i%2])
		call.Result = strings.Repeat("x", 1<<14) + fmt.Sprint(i)
		call.Error, call.Arguments = call.Result, fmt.Sprintf(`{"x":%q}`, call.Result)
		ledger.Settled([]loopguard.Call{call})
	}
	if after := held(); after > before+1<<20 {
		t.Errorf("of %d bytes of results %d are kept", 300<<14, after-before)
	}
	runtime.KeepAlive(&ledger)
}
