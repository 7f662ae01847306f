package modelcall

import (
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestDo_RemembersSettingThatTwoTurnsFoundRejected(t *testing.T) {
	hasEffort := func(r model.Request) bool { return r.ReasoningEffort == "high" }
	hasLimit := func(r model.Request) bool { return r.MaxOutputTokens > lowOutputLimit }
	always := func(rejects func(model.Request) bool) func(int, model.Request) bool {
		return func(_ int, r model.Request) bool { return rejects(r) }
	}
	for name, test := range map[string]struct {
		status  int
		rejects func(turn int, request model.Request) bool
		// diagnosed specifies for each turn whether it takes more than one request. last is the last turn's replacement.
		diagnosed []bool
		last      journal.ReplacedSettings
	}{
		"effort": {400, always(hasEffort), []bool{true, true, false, false}, journal.ReplacedSettings{NoReasoningEffort: true}},
		"limit":  {400, always(hasLimit), []bool{true, true, false, false}, journal.ReplacedSettings{MaxOutputTokens: lowOutputLimit}},
		"both": {400, func(_ int, r model.Request) bool { return hasEffort(r) || hasLimit(r) },
			[]bool{true, true, false}, journal.ReplacedSettings{MaxOutputTokens: lowOutputLimit, NoReasoningEffort: true}},

		"status 500": {500, always(hasEffort), []bool{true, true, true}, journal.ReplacedSettings{}},
		"only with this history": {400, func(_ int, r model.Request) bool { return hasLimit(r) && !isProbe(r) },
			[]bool{true, true, true}, journal.ReplacedSettings{}},
		"every other turn": {400, func(turn int, r model.Request) bool { return turn%2 == 0 && hasEffort(r) },
			[]bool{true, false, true, false}, journal.ReplacedSettings{}},
		"two causes": {400, func(turn int, r model.Request) bool { return (turn == 0 && hasEffort(r)) || (turn == 1 && hasLimit(r)) },
			[]bool{true, true, false}, journal.ReplacedSettings{}},
	} {
		step := longStep()
		step.Spec.Model.MaxOutputTokens = 20_000
		var diagnosed []bool
		var last journal.ReplacedSettings
		for turn := range test.diagnosed {
			response, requests, err := do(&step, failsIf(test.status, func(r model.Request) bool { return test.rejects(turn, r) }))
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			step.Meter.Observe(response, &journal.State{})
			diagnosed = append(diagnosed, len(requests) > 1)
			last = response.Replaced
		}
		if !slices.Equal(diagnosed, test.diagnosed) || last != test.last {
			t.Errorf("%s: diagnosed %v, and replaced %+v in the end", name, diagnosed, last)
		}
		if got := step.Meter.rejected.remembered(spec.Fallback{Model: "other"}); got != (journal.ReplacedSettings{}) {
			t.Errorf("%s: another model gets %+v", name, got)
		}
	}
}
