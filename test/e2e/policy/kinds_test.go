package policy_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// kindCheck is a check that every tool must pass, unless its fixture has an exemption.
type kindCheck struct {
	// direct limits the check to the model's calls. Otherwise it also runs in a sub-agent and from a program.
	direct bool
	test   func(*testing.T, cell)
}

var kindChecks = map[string]kindCheck{
	"rules/deny":             {test: inWorld(checkDeny)},
	"rules/approve":          {test: inWorld(checkApprove)},
	"rules/reject":           {test: inWorld(checkReject)},
	"rules/edit":             {test: inWorld(checkEdit)},
	"rules/kind":             {test: inWorld(checkKind)},
	"rules/broad":            {test: checkBroadRules, direct: true},
	"labels/brought":         {test: inWorld(checkLabelsBrought)},
	"labels/read":            {test: inWorld(checkLabelsRead)},
	"backtest/allowed":       {test: inWorld(checkBacktestOfAllowedCall)},
	"backtest/denied":        {test: inWorld(checkBacktestOfDeniedCall)},
	"evaluation/result":      {test: inWorld(checkEvaluation)},
	"evaluation/edit":        {test: inWorld(checkEvaluationOfEdit)},
	"evaluation/denial":      {test: inWorld(checkEvaluationOfDenial)},
	"limits/arguments":       {test: inWorld(checkArgumentLimit), direct: true},
	"limits/result":          {test: inWorld(checkResultLimit), direct: true},
	"limits/deadline":        {test: inWorld(checkDeadline)},
	"cancellation/held":      {test: inWorld(checkCancelWhileHeld)},
	"cancellation/in flight": {test: inWorld(checkCancelInFlight)},
	"recovery":               {test: checkRecovery, direct: true},
	"redaction":              {test: inWorld(checkRedaction)},
}

func inWorld(test func(*world)) func(*testing.T, cell) {
	return func(t *testing.T, c cell) {
		harness.Virtual(t, func(t testing.TB) { test(newWorld(t, c)) })
	}
}

// routes returns the routes that can reach a tool.
func routes(row *toolkind.Row, f fixture) []route {
	found := []route{byModel}
	if f.offered == nil {
		found = append(found, bySubAgent)
	}
	if tool, _ := toolkind.BuiltIn(f.name); !row.Input && !tool.ModelOnly {
		found = append(found, byProgram)
	}
	return found
}

// TestKinds checks each row of toolkind.Table for rules, labels, backtests, evaluations, limits, cancellation, recovery and
// redaction. The model makes each call, and most checks repeat it in a sub-agent and from a program. A new row or built-in
// tool fails until it has an entry in fixtures, which grants the tool and gives its arguments. A fixture can be exempt from
// a check only with a reason: for example, a host tool has no credential to redact. To run one cell:
//
//	go test ./test/e2e/policy -run TestKinds/ask_user/rules/edit/sub-agent
func TestKinds(t *testing.T) {
	testenv.Heavy(t, "computes for a long time")
	for _, row := range toolkind.Table {
		for _, f := range fixtures[row.Kind] {
			t.Run(f.name, func(t *testing.T) {
				t.Parallel()
				for _, name := range slices.Sorted(maps.Keys(kindChecks)) {
					for _, route := range routes(row, f) {
						if f.exempt[name] == "" && (route == byModel || !kindChecks[name].direct) {
							t.Run(fmt.Sprint(name, "/", route), func(t *testing.T) { kindChecks[name].test(t, cell{f, row, route}) })
						}
					}
				}
			})
		}
	}
}

func TestKinds_EachHasAFixture(t *testing.T) {
	for _, row := range toolkind.Table {
		if len(fixtures[row.Kind]) == 0 {
			t.Errorf("the kind %s has no fixture; add one to fixtures", row.Kind)
		}
		for _, tool := range row.Tools {
			if !slices.ContainsFunc(fixtures[row.Kind], func(f fixture) bool { return f.name == tool.Name }) {
				t.Errorf("the built-in tool %s has no fixture; add one to fixtures[%q]", tool.Name, row.Kind)
			}
		}
		for _, f := range fixtures[row.Kind] {
			for name, reason := range f.exempt {
				if _, known := kindChecks[name]; !known || strings.TrimSpace(reason) == "" {
					t.Errorf("the exemption of %s from %q must name a check and give a reason", f.name, name)
				}
			}
		}
	}
}
