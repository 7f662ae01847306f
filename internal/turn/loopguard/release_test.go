package loopguard_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/turn/loopguard"
)

// statusAfter settles a script, and describes the call of the tool "probe". Spaces separate the turns, and each letter is
// a call. In c a check fails, in w a declared write fails, and in t a check fails in transport. In r that call is refused.
// In f another tool makes a change, and in k it only reads.
func statusAfter(script string) string {
	calls := map[rune]loopguard.Call{
		'c': {Name: "probe", Outcome: loopguard.Error, Kind: failure.KindMcpToolError, MayBeCheck: true},
		'w': {Name: "probe", Outcome: loopguard.Error, Kind: failure.KindMcpToolError},
		't': {Name: "probe", Outcome: loopguard.Unknown, MayBeCheck: true},
		'r': {Name: "probe", Outcome: loopguard.Refused, Kind: failure.KindAccessDenied},
		'f': {Name: "fix", Outcome: loopguard.OK, MadeChange: true},
		'k': {Name: "look", Outcome: loopguard.OK, MayBeCheck: true},
	}
	var ledger loopguard.Ledger
	for letters := range strings.FieldsSeq(script) {
		var turn []loopguard.Call
		for _, letter := range letters {
			turn = append(turn, calls[letter])
		}
		ledger.Settled(turn)
	}
	why, withheld := ledger.WithheldCall("probe", "{}")
	switch {
	case ledger.Exhausted() != nil:
		return "exhausted"
	case !withheld:
		return "offered"
	case strings.Contains(why, "until another call changes something"):
		return "withheld until a change"
	case strings.Contains(why, "for the rest of this run"):
		return "withheld"
	default:
		return why
	}
}

func TestCountChanges_AWriteReleasesOnlyChecks(t *testing.T) {
	for script, want := range map[string]string{
		"c c c":             "withheld until a change",
		"c c c k":           "withheld until a change",
		"c c c f":           "offered",
		"c c c f c c":       "offered",
		"c c c f c c c":     "withheld until a change",
		"c c c r r":         "exhausted",
		"c c c r fr":        "offered",
		"c c c r f c c c r": "withheld until a change",
		"c c cf":            "offered",
		"c c fc":            "withheld until a change",
		"w w w f":           "withheld",
		"w w wf":            "withheld",
		"w w w r fr":        "exhausted",
		"t t t f":           "withheld",
		"t t tf":            "withheld",
	} {
		if got := statusAfter(script); got != want {
			t.Errorf("%s: the call is %s, want %s", script, got, want)
		}
	}
}
