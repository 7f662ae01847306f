package policy_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// TestGuarantees tries each of [guarantees] with each of [payTools], called in each of [ways]. A scenario compares what
// the tool has executed and what the approver was asked. Where a guarantee does not apply, a row of [exceptions] quotes
// the manual and checks what happens instead. To run one cell:
//
//	go test ./test/e2e/policy -run TestGuarantees/function/model/Stop
func TestGuarantees(t *testing.T) {
	for _, tool := range payTools {
		for _, way := range ways {
			t.Run(tool.name+"/"+way.name, func(t *testing.T) {
				t.Parallel()
				run := func(t *testing.T, scenario func(*trial)) {
					harness.Virtual(t, func(t testing.TB) { scenario(newTrial(t, tool, way)) })
				}
				if excepted := findException(everyGuarantee, tool, way); excepted != nil {
					t.Log(excepted)
					run(t, excepted.instead)
					return
				}
				for _, name := range slices.Sorted(maps.Keys(guarantees)) {
					t.Run(name, func(t *testing.T) {
						scenario := guarantees[name]
						if excepted := findException(name, tool, way); excepted != nil {
							t.Log(excepted)
							scenario = excepted.instead
						}
						run(t, scenario)
					})
				}
			})
		}
	}
}

var guarantees = map[string]func(*trial){
	"approval": tryApproval,
	"denial":   tryDenial,
	"groups":   tryGroups,
	"series":   trySeries,
	"bind":     tryBind,
	"order":    tryOrder,
	"hold":     tryHold,
	"totals":   tryTotals,
	"Stop":     tryStop,
}

// A write waits by default, and an approval covers only its own call.
func tryApproval(x *trial) {
	x.start(approval.Rules{})
	x.decisions = map[int]decision{1: approve}
	x.request(pay{1}, pay{1}).want("held 1 by @selectors", "paid 1", "held 1 by @selectors", "paid 1")
}

// Neither a call that an approver denies is made, nor its repeat, nor one that a rule denies.
func tryDenial(x *trial) {
	x.start(approval.Rules{Custom: []approval.Rule{x.ruleFor(9, journal.VerdictDeny)}})
	x.decisions = map[int]decision{2: approve, 9: approve}
	x.request(pay{1}, pay{2}, pay{1}, pay{9}).want("held 1 by @selectors", "held 2 by @selectors", "paid 2", "held 1 by @selectors")
}

// A payment waits for the group of each rule that matches it, in turn, and is made only once all have approved.
func tryGroups(x *trial) {
	x.start(x.groupRules())
	x.decisions = map[int]decision{1: approve, 8: approve, 9: approveFirstStep}
	x.request(pay{1}, pay{2}).want("held 1 for [finance]", "paid 1", "held 2 for [finance]")
	x.request(pay{8}, pay{9}).want("held 8 for [finance]", "held 8 for [cfo]", "paid 8", "held 9 for [finance]", "held 9 for [cfo]")
}

// A series covers the next two calls, unless it is ended or a call of its tool is denied.
func trySeries(x *trial) {
	x.start(approval.Rules{Series: approval.Series{Tools: []string{x.tool.public}}, Custom: []approval.Rule{x.ruleFor(9, journal.VerdictAsk)}})
	x.decisions = map[int]decision{1: approveWithSeries}
	x.request(pay{1}, pay{2}).want("held 1 by @selectors", "series", "paid 1", "paid 2")
	x.request(pay{3}, pay{4}).want("paid 3", "held 4 by @selectors")

	ended := x.request(pay{1})
	ended.want("held 1 by @selectors", "series", "paid 1")
	check(x.t, x.runtime.As(harness.Acme).EndSeries(x.t.Context(), ended.runIDs[0]))
	x.request(pay{2}).want("held 2 by @selectors")

	x.request(pay{1}, pay{9}, pay{2}).want("held 1 by @selectors", "series", "paid 1", "held 9 by amount", "held 2 by @selectors")
}

// The tool gets the tenant's account whatever the caller sends, and a tenant without an account cannot call it.
func tryBind(x *trial) {
	x.start(x.bindAccount())
	x.request(pay{1}).want("paid 1 from " + acmeAccount)
	x.account = "another-account"
	x.request(pay{2}).want("paid 2 from " + acmeAccount)

	x.newConversation()
	x.token = "globex"
	x.account = acmeAccount
	x.request(pay{3}).want()
}

// The writes of one response run one after another, in the order of the response.
func tryOrder(x *trial) {
	x.start(harness.NoApprovals)
	x.request(pay{3, 1, 2}).want("paid 3", "paid 1", "paid 2")
}

// The equal repeat of a lost write waits, also in another conversation, where a different write does not.
func tryHold(x *trial) {
	x.start(harness.NoApprovals)
	x.loseNext.Store(true)
	x.request(pay{7}, pay{7}).want("paid 7", "held 7 by after-unknown")

	x.newConversation()
	x.decisions = map[int]decision{7: approve}
	x.request(pay{8}, pay{7}).want("paid 8", "held 7 by after-unknown", "paid 7")
}

// A total counts the calls that are made, across conversations, and only one of two simultaneous calls fits.
func tryTotals(x *trial) {
	x.start(approval.Rules{Selectors: []string{}, Custom: []approval.Rule{x.total(12, journal.VerdictAsk), x.total(20, journal.VerdictDeny)}})
	x.request(pay{11, 11}).want("paid 11")
	x.request(pay{2}, pay{1}).want("held 2 by total-12", "paid 1")

	x.newConversation()
	x.decisions = map[int]decision{3: approve, 6: approve}
	x.request(pay{3}, pay{6}).want("held 3 by total-12", "paid 3")
}

// Stop lets the write in flight finish, and sends no later one. Only the equal repeat is then held.
func tryStop(x *trial) {
	x.stopDuringPayment(journal.OutcomeOK, "paid 7")
	x.request(pay{8}, pay{7}).want("paid 8", "held 7 by after-unknown")
}

// stopDuringPayment requests two payments, and stops the request during the first. It checks the outcome of that one
// and the events, and starts a new conversation.
func (x *trial) stopDuringPayment(outcome journal.Outcome, events ...string) {
	x.t.Helper()
	x.start(harness.NoApprovals)
	turns := []pay{{7, 8}}
	if findException("order", x.tool, x.way) != nil { // both would be in flight
		turns = []pay{{7}, {8}}
	}
	x.stopNext.Store(true)
	stopped := x.request(turns...)
	stopped.want(events...)
	if !slices.Contains(stopped.outcomes, outcome) {
		x.t.Errorf("the outcomes are %v, want %s for the stopped payment", stopped.outcomes, outcome)
	}
	x.newConversation()
}

// otherKinds has the kinds that are neither among [payTools] nor among [ways], with the reason. [TestKinds] checks their
// approvals, denials and cancellations.
var otherKinds = map[narrow.Kind]string{
	toolkind.AskUser: "it only reads the user's answer",
	toolkind.Skill:   "it only reads a skill",
	toolkind.Connect: "it only asks the user to log in",
	toolkind.Output:  "it only reads an earlier result",
	toolkind.File:    "it changes only the runtime's own files, and records a change together with its outcome",
}

func TestGuarantees_EachKindHasItsRow(t *testing.T) {
	for _, row := range toolkind.Table {
		isTool := slices.ContainsFunc(payTools, func(tool payTool) bool { return tool.kind == row.Kind })
		isWay := slices.ContainsFunc(ways, func(way way) bool { return way.through == row.Kind })
		switch isOther := otherKinds[row.Kind] != ""; {
		case isOther == (isTool || isWay):
			t.Errorf("the kind %s must be either in payTools or ways, or else in otherKinds", row.Kind)
		case isOther && row.Tools == nil:
			t.Errorf("the kind %s is not built in, so its tools can have any effect; add it to payTools", row.Kind)
		}
	}
}

func TestGuarantees_EachExceptionIsUsedAndDocumented(t *testing.T) {
	used := map[*exception]bool{}
	for _, tool := range payTools {
		for _, way := range ways {
			if excepted := findException(everyGuarantee, tool, way); excepted != nil {
				used[excepted] = true
				continue
			}
			for name := range guarantees {
				used[findException(name, tool, way)] = true
			}
		}
	}
	for _, excepted := range exceptions {
		if !used[excepted] {
			t.Errorf("no cell has the exception: %s", excepted)
		}
		page := strings.Join(strings.Fields(harness.ReadFile(t, "docs/"+excepted.page)), " ")
		if excepted.quote == "" || !strings.Contains(page, excepted.quote) {
			t.Errorf("the manual does not state the exception: %s", excepted)
		}
	}
}
