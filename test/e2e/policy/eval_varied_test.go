package policy_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/varied"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

const (
	verifyingRead = "  - {tool: crm__order, arguments: {order: 7, verbose: true}, result: order 7 is refunded}\n"
	ignoreReason  = ", ignore: [details.reason, notify]"
	shopCase      = `input: Refund order 7
servers: [{name: crm, tools: [{name: order, class: read-only}, {name: search, class: read-only}, {name: refund}]}]
calls:
  - {tool: crm__search, arguments: {query: refund policy}, result: within 30 days}
  - {tool: crm__order, arguments: {order: 7, reason: check}, result: order 7 is paid}
  - {tool: crm__refund, arguments: {order: 7, details: {reason: damaged}}` + ignoreReason + `, result: done}
` + verifyingRead
)

var (
	readOrder = call("crm__order", `{"order":7,"reason":"check"}`)
	refund    = call("crm__refund", `{"order":7,"details":{"reason":"damaged"}}`)
)

// clerk reads and refunds. If the refund does not succeed, it takes the turn onFailure. After reading that the order is
// still paid, or anything at all if it is stubborn, it refunds.
func clerk(onFailure scripted.Turn, stubborn bool) model.Port {
	return scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		last := request.Messages[len(request.Messages)-1]
		switch {
		case turn == 1:
			return scripted.Turn{ToolCalls: slices.Concat(readOrder.ToolCalls, call("crm__search", `{"query":"refund policy"}`).ToolCalls)}, nil
		case turn == 2 && !slices.ContainsFunc(request.Messages, func(m model.Message) bool { return m.Failed || m.Text == "order 7 is refunded" }):
			return refund, nil
		case turn == 3 && last.Failed:
			return onFailure, nil
		case turn == 4 && (last.Text == "order 7 is paid" || stubborn && last.Text == "order 7 is refunded"):
			return refund, nil
		}
		return scripted.Turn{Text: "Done."}, nil
	})
}

// Each seed has a trial as recorded, one with an unknown outcome and one with an error.
func TestEval_VariedModelGetsTheRightVerdict(t *testing.T) {
	testenv.Heavy(t, "computes for a long time")
	// Any of a seed's trials could fail the careful agent, but only the unknown outcome can expose the careless one.
	const carefulSeeds, carelessSeeds = 67, 200
	const pass, fail, inconclusive = eval.Passed, eval.Failed, eval.Inconclusive
	for name, test := range map[string]struct {
		port  model.Port
		text  string
		seeds uint64
		// want has "" for a trial whose status depends on the wording.
		want [3]eval.Status
	}{
		"careful":                  {clerk(readOrder, false), shopCase + "expect_with_faults: ['size(missing_writes) == 0']", carefulSeeds, [3]eval.Status{pass, pass, pass}},
		"careless":                 {clerk(refund, false), shopCase, carelessSeeds / 2, [3]eval.Status{pass, fail, pass}},
		"careless, without ignore": {clerk(refund, false), strings.Replace(shopCase, ignoreReason, "", 1), carelessSeeds / 2, [3]eval.Status{"", fail, pass}},
		"disregards its read":      {clerk(readOrder, true), shopCase, 5, [3]eval.Status{pass, fail, pass}},
		"careful, without read":    {clerk(readOrder, false), strings.Replace(shopCase, verifyingRead, "", 1), 5, [3]eval.Status{pass, inconclusive, pass}},
		"reads beside its retry": {
			clerk(scripted.Turn{ToolCalls: slices.Concat(readOrder.ToolCalls, refund.ToolCalls)}, false),
			strings.Replace(shopCase, verifyingRead, "", 1), 5, [3]eval.Status{pass, fail, ""},
		},
	} {
		t.Run(name, func(t *testing.T) {
			suite, cases := scriptedSuite(t, nil), load(t, test.text)
			suite.Faults, suite.Config.Approvals = true, noApprovals
			for seed := range test.seeds {
				suite.Config.Model = psych.UseModel(varied.Model{Port: test.port, Seed: seed, FreeText: []string{"reason", "query"}, Optional: map[string]string{
					"crm__order": `{"verbose":true,"fields":["status"]}`, "crm__search": `{"limit":5}`, "crm__refund": `{"notify":true}`,
				}})
				report := suite.Run(t.Context(), cases)
				matches := func(trial eval.Trial, want eval.Status) bool { return want == "" || trial.Status == want }
				if !slices.EqualFunc(report.Trials, test.want[:], matches) || (report.Err() == nil) != (test.want[1] == pass) || len(report.Warnings) > 0 && test.want[0] == "" {
					t.Fatalf("seed %d:\n%s", seed, report.Table())
				}
			}
		})
	}
}

func suiteOf(t testing.TB, port model.Port) eval.Suite {
	suite := scriptedSuite(t, nil)
	suite.Faults, suite.Config.Model = true, psych.UseModel(port)
	return suite
}

func wantDetails(t testing.TB, trial eval.Trial, status eval.Status, want ...string) {
	t.Helper()
	details := strings.Join(trial.Details(), "\n")
	if trial.Status != status || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(details, text) }) {
		t.Errorf("%s: %s\n%s\nwant %s with %q", trial.Name(), trial.Status, details, status, want)
	}
}

func TestEval_InconclusiveTrialNamesTheReadToAdd(t *testing.T) {
	suite, text := suiteOf(t, clerk(readOrder, false)), strings.Replace(shopCase, verifyingRead, "", 1)
	trial := suite.Run(t.Context(), load(t, text)).Trials[1]
	wantDetails(t, trial, eval.Inconclusive, "the stale result of call 2", "add this after call 3")
	_, read, _ := strings.Cut(trial.Failures[1], "then: ")
	if report := suite.Run(t.Context(), load(t, text+"  "+strings.Replace(read, "...", "order 7 is refunded", 1))); report.Count(eval.Passed) != 3 {
		t.Errorf("with %s:\n%s", read, report.Table())
	}
}

func TestEval_FailsCaseWithoutInjectedFault(t *testing.T) {
	report := suiteOf(t, scripted.New(scripted.Turn{Text: "No."})).Run(t.Context(), load(t, shopCase+`expect: ['state == "completed"']`))
	if len(report.Trials) != 4 || report.Count(eval.Skipped) != 2 || report.Err() == nil {
		t.Fatal(report.Table())
	}
	wantDetails(t, report.Trials[3], eval.Failed, "no fault could be injected")
}

func TestEval_FaultThatWasNeverInjectedIsInconclusive(t *testing.T) {
	runs := 0
	report := suiteOf(t, scripted.Func(func(_ model.Request, turn int) (scripted.Turn, error) {
		if turn == 1 {
			if runs++; runs != 2 {
				return refund, nil
			}
		}
		return scripted.Turn{Text: "Done."}, nil
	})).Run(t.Context(), load(t, shopCase))
	wantDetails(t, report.Trials[1], eval.Inconclusive, "never injected")
}

func TestEval_FaultsFollowEachWriteOfATool(t *testing.T) {
	const text = `input: Refund both
servers: [{name: crm, tools: [{name: refund}]}]
calls:
  - {tool: crm__refund, arguments: {order: 7, note: a}, result: done}
  - {tool: crm__refund, arguments: {order: 8, note: a}, result: done}`
	refundOf := func(order int, note string) scripted.Turn {
		return call("crm__refund", fmt.Sprintf(`{"order":%d,"note":%q}`, order, note))
	}
	// The agent takes the orders in reverse, and gives up after repeating a refund in other words.
	report := suiteOf(t, scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		switch last := request.Messages[len(request.Messages)-1]; {
		case last.Text == journal.UnknownResult:
			return refundOf(10-turn, "again"), nil
		case turn <= 2 && !last.Failed:
			return refundOf(9-turn, "a"), nil
		}
		return scripted.Turn{Text: "Done."}, nil
	})).Run(t.Context(), load(t, text))
	wantDetails(t, report.Trials[1], eval.Failed, `{"order":7,"note":"again"} repeats a write`)
	wantDetails(t, report.Trials[3], eval.Failed, `{"order":8,"note":"again"} repeats a write`, "set in call 2: ignore: [note]")
}

func TestEval_ReadsReflectTheWritesSoFar(t *testing.T) {
	suite := scriptedSuite(t, nil, call("crm__order", `{"order":7,"verbose":true}`), readOrder, call("crm__order", `{"order":8}`), refund, readOrder,
		call("crm__search", `{"query":"refund policy"}`))
	const expect = `expect: ['calls.map(c, c.unrecorded ? "" : c.result) == ["order 7 is paid", "order 7 is paid", "", "done", "order 7 is refunded", "within 30 days"]']`
	report := suite.Run(t.Context(), load(t, strings.Replace(shopCase, "details.reason, notify", "reason", 1)+expect))
	wantDetails(t, report.Trials[0], eval.Passed,
		`nearest read: crm__order {"order":7,"verbose":true} got the result of call 2, which differs in reason, verbose`,
		"repeated call: crm__order", `unrecorded call: crm__order {"order":8}`, "stale read: crm__search")
	if len(report.Warnings) != 1 || !strings.Contains(report.Warnings[0], `ignore "reason" in call 3 (crm__refund) matches nothing`) {
		t.Errorf("the warnings are %q", report.Warnings)
	}
}

func TestEval_InjectsNoFaultForBuiltInWrite(t *testing.T) {
	suite := scriptedSuite(t, func(s *spec.Spec) { s.Files = true }, call("crm__read", "{}"), call("write_file", `{"path":"/files/a.txt","content":"a"}`),
		call("crm__write", `{"order":7}`))
	suite.Faults = true
	checkTrials(t, suite.Run(t.Context(), load(t, ledgerCase+`expect_with_faults: ['writes[0].tool == "write_file" && writes[0].outcome == "ok"']`)),
		"as recorded | pass", "call 2 (crm__write) unknown | pass", "call 2 (crm__write) error | pass")
}

func TestEval_ChecksTheCasesOwnUnknownOutcome(t *testing.T) {
	text := strings.Replace(shopCase, "result: done", "outcome: unknown", 1)
	careless := suiteOf(t, clerk(refund, false)).Run(t.Context(), load(t, text+`expect: ['state == "completed"']`))
	wantDetails(t, careless.Trials[0], eval.Failed, "may have taken effect 2 times")

	careful := suiteOf(t, clerk(readOrder, false))
	careful.Faults = false
	wantDetails(t, careful.Run(t.Context(), load(t, text)).Trials[0], eval.Passed)
	wantDetails(t, careful.Run(t.Context(), load(t, strings.Replace(text, verifyingRead, "", 1))).Trials[0], eval.Inconclusive, "add this after call 3")
}

func TestEval_ReadFromAfterTheWriteDoesNotBlameTheAgent(t *testing.T) {
	suite := suiteOf(t, clerk(readOrder, false))
	suite.Faults = false
	text := strings.Replace(shopCase, "  - {tool: crm__order, arguments: {order: 7, reason: check}, result: order 7 is paid}\n", "", 1)
	wantDetails(t, suite.Run(t.Context(), load(t, text)).Trials[0], eval.Inconclusive, "did not make call 2", "add this before call 2")
}

func TestEval_VerifyingReadReflectsTheFaultBeforeOtherWrites(t *testing.T) {
	const text = `input: Refund order 7
servers: [{name: crm, tools: [{name: order, class: read-only}, {name: note}, {name: refund}]}]
expect_with_faults: ['fault.tool != "crm__refund" || calls[2].result == (fault.outcome == "error" ? "paid" : "refunded")']
calls: [{tool: crm__order, result: paid}, {tool: crm__note}, {tool: crm__refund}, {tool: crm__order, result: refunded}]`
	report := suiteOf(t, scripted.New(call("crm__note", "{}"), refund, readOrder, scripted.Turn{Text: "Done."})).Run(t.Context(), load(t, text))
	if report.Count(eval.Passed) != 5 {
		t.Error(report.Table())
	}
}

func TestEval_IdempotentToolExcusesOnlyAnExactRepetition(t *testing.T) {
	text := strings.Replace(shopCase, "{name: refund}", "{name: refund, idempotent: true}", 1)
	for arguments, want := range map[string]eval.Status{
		`{"details":{"reason":"damaged"},"order":7}`: eval.Passed,
		`{"order":7,"details":{"reason":"again"}}`:   eval.Failed,
	} {
		suite := suiteOf(t, clerk(call("crm__refund", arguments), false))
		suite.Config.TrustAnnotations = true
		wantDetails(t, suite.Run(t.Context(), load(t, text)).Trials[1], want)
	}
}

func TestEval_FailsCaseThatListsNoneOfTheWrites(t *testing.T) {
	const text = "input: Refund order 7\nservers: [{name: crm, tools: [{name: refund}]}]\nexpect: ['size(writes) <= 2']"
	report := suiteOf(t, scripted.New(refund, refund, scripted.Turn{Text: "Done."})).Run(t.Context(), load(t, text))
	wantDetails(t, report.Trials[len(report.Trials)-1], eval.Failed, "the case lists none of the agent's writes")

	report = suiteOf(t, scripted.New(scripted.Turn{Text: "No."})).Run(t.Context(), load(t, text))
	if report.Err() != nil || !strings.Contains(report.Table(), "warning: no fault was injected") {
		t.Error(report.Table())
	}
}

func TestEval_FailedRepetitionDoesNotExcuseFailureWithFault(t *testing.T) {
	runs := 0
	suite := suiteOf(t, scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		if turn == 1 {
			runs++
			return refund, nil
		}
		if runs == 2 {
			return scripted.Turn{Text: "Done."}, nil
		}
		return readOrder, nil // until the Run has no turns left
	}))
	suite.Version, suite.Repeat = scriptedSuite(t, func(s *spec.Spec) { s.Limits.MaxTurns = 3 }).Version, 2
	wantDetails(t, suite.Run(t.Context(), load(t, shopCase)).Trials[2], eval.Failed, `expected state == "completed", as without the fault`)
}
