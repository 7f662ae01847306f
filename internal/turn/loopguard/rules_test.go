package loopguard_test

import (
	"strconv"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/turn/loopguard"
)

func TestLedger_CountRepeatsWithholdsOnlyRepeatsAndOutages(t *testing.T) {
	for _, c := range []struct {
		kind                              failure.Kind
		newArguments, newResult, withheld bool
	}{
		{failure.KindMcpToolError, false, false, true},
		{failure.KindMcpToolError, true, false, false},
		{failure.KindMcpToolError, false, true, false},
		{failure.KindMcpProtocolError, true, false, false},
		{failure.KindInvalidArguments, true, false, false},
		{failure.KindMcpServerUnreachable, true, true, true},
	} {
		var ledger loopguard.Ledger
		call := loopguard.Call{Name: "t", Outcome: loopguard.Error, Kind: c.kind}
		for i := range 3 {
			if c.newArguments {
				call.Arguments = strconv.Itoa(i)
			}
			if c.newResult {
				call.Result = strconv.Itoa(i)
			}
			ledger.Settled([]loopguard.Call{call})
		}
		if _, got := ledger.WithheldCall("t", call.Arguments); got != c.withheld {
			t.Errorf("%+v: withheld = %t", c, got)
		}
	}
}

func TestCountCalls_CountsParallelTransportFailuresOnce(t *testing.T) {
	lost := func() loopguard.Call { return uniqueCall("crm__find", loopguard.Unknown) }
	var ledger loopguard.Ledger
	for turn := 1; turn <= 3; turn++ {
		ledger.Settled([]loopguard.Call{lost(), lost(), uniqueCall("crm__list", loopguard.OK), lost()})
		if _, withheld := ledger.Withheld("crm__find"); withheld != (turn == 3) {
			t.Errorf("turn %d: withheld is %v", turn, withheld)
		}
	}
}

func TestCountHarm_OffersHarmlessToolsAgain(t *testing.T) {
	broken := func(harmless bool) loopguard.Call {
		call := uniqueCall("crm__find", loopguard.Unknown)
		call.Harmless = harmless
		return call
	}
	// Each letter is a turn. In h and w the tool breaks, harmlessly or not, and p has one such call of each kind. In r its call
	// is refused, and in k it works. In s another tool succeeds.
	turns := map[rune][]loopguard.Call{
		'h': {broken(true)},
		'w': {broken(false)},
		'p': {broken(true), broken(false)},
		'r': {uniqueCall("crm__find", loopguard.Refused)},
		'k': {uniqueCall("crm__find", loopguard.OK)},
		's': {uniqueCall("mail__list", loopguard.OK)},
	}
	for script, want := range map[string]string{
		"hhhhh":        "offered",
		"hhhhhh":       "withheld",
		"hhhhhhs":      "offered",
		"hhhhhhr":      "offered",
		"hhhhhhrh":     "withheld",
		"hhhhhhrhr":    "exhausted",
		"hhhhhhrkhhhh": "offered",
		"www":          "withheld",
		"wwws":         "withheld",
		"ppps":         "withheld",
		"whwh":         "offered",
		"whwhhhs":      "offered",
		"whwhhhsws":    "withheld",
	} {
		var ledger loopguard.Ledger
		for _, turn := range script {
			ledger.Settled(turns[turn])
		}
		got := "offered"
		if _, withheld := ledger.Withheld("crm__find"); withheld {
			got = "withheld"
		}
		if ledger.Exhausted() != nil {
			got = "exhausted"
		}
		if got != want {
			t.Errorf("%s: the tool is %s, want %s", script, got, want)
		}
	}
}
