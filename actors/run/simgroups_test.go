package run

import (
	"slices"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// This file has the invariant that no call starts, and no function is claimed, without the approval of each group that the rules
// name for it. It follows what the members have decided, and uses nothing that the Run has recorded about that.

var (
	useGroups = durableFeature("approver groups")
	// faultNewGroup makes the operator add the rule for audit at any moment. A function that has been offered is then refused.
	faultNewGroup = fault("new approver group")
)

// simGroups lists the tools that each group approves. The last group is the one that the operator adds.
var simGroups = []struct {
	name  string
	tools []string
}{
	{"finance", []string{"a__drop", "b__drop", "client__pay"}},
	{"cfo", []string{"a__drop", "client__pay"}},
	{"audit", []string{"a__drop", "b__drop", "client__pay"}},
}

var (
	firstGroupRules = compileGroups(len(simGroups) - 1)
	allGroupRules   = compileGroups(len(simGroups))
)

func compileGroups(count int) *gate.List {
	var rules []approval.Rule
	for _, group := range simGroups[:count] {
		rules = append(rules, approval.Rule{Name: group.name, Tools: group.tools, Then: journal.VerdictAsk, Approvers: []string{group.name}})
	}
	list, problems := gate.CompileList("$", rules)
	must(gate.FirstError(problems))
	return list
}

// groupTruth describes the groups of a call.
type groupTruth struct {
	// neededGroups holds those of the rules when the gate last checked the call.
	neededGroups []string
	// approvedByGroup holds the arguments that each group has approved.
	approvedByGroup map[string][]byte
}

// groupRules returns the tenant's rules. The gateway refuses every call that needs a group, so a case with a client has none.
func (s *simulation) groupRules() *gate.List {
	switch {
	case !s.has[useGroups] || s.client != nil:
		return nil
	case s.hasNewGroup:
		return allGroupRules
	default:
		return firstGroupRules
	}
}

// groupsOf returns the groups that must now approve a call of a tool.
func (s *simulation) groupsOf(tool string) (names []string) {
	if s.groupRules() == nil {
		return nil
	}
	for _, group := range simGroups {
		if slices.Contains(group.tools, tool) && (group.name != "audit" || s.hasNewGroup) {
			names = append(names, group.name)
		}
	}
	return names
}

// maybeAddGroup plays the operator, between two events.
func (s *simulation) maybeAddGroup() {
	if s.has[useGroups] && !s.hasNewGroup && s.sometimes(faultNewGroup, 100) {
		s.log("the operator adds the group audit")
		s.hasNewGroup = true
	}
}

// prepareGroups notes the groups that a call needs. Like package callcheck, it marks a result that lacks one of them.
func (a *simActor) prepareGroups(e prepareCall, result *checked) {
	a.truth(e.CallID).neededGroups = a.groupsOf(e.Tool.Public)
	result.AsksAgain = result.Awaits(e.ApprovedFor) != nil
}

// chooseDecider returns the checks for the decider of a wait. For a group's wait, that is usually a member who cannot read the
// Run. Sometimes it is an approver outside the group or the Run's own user. isEntitled is false if the decision must be rejected.
func (s *simulation) chooseDecider(decision *approval.Decision, wait *journal.Suspended) (_ runstore.DecisionChecks, isEntitled bool) {
	if wait.Approvers == nil {
		return runstore.DecisionChecks{}, true
	}
	rights := &runstore.Rights{Groups: wait.Approvers, SeesRun: s.oneIn(2)}
	isMember := true
	switch {
	case s.sometimes(useGroups, 8):
		rights = &runstore.Rights{Groups: []string{"it"}, SeesRun: true, ApprovesOthers: true}
		isMember = false
	case s.sometimes(useGroups, 8):
		decision.By = simScope.Principal
		rights.SeesRun = true
		isMember = false
	}
	return runstore.DecisionChecks{Rights: rights}, !decision.Approved || (isMember && decision.Arguments == nil)
}

// noteGroups records a stored decision on a wait for approval.
func (t *groupTruth) noteGroups(wait *journal.Suspended, isApproved bool) {
	if !isApproved || wait.Approvers == nil {
		return
	}
	if t.approvedByGroup == nil {
		t.approvedByGroup = map[string][]byte{}
	}
	t.approvedByGroup[wait.Approvers[0]] = wait.Arguments
}

// checkGroups checks a call that starts or is claimed with the given arguments.
func (r *simRun) checkGroups(truth *callTruth, arguments []byte) {
	for _, group := range truth.neededGroups {
		approved, isApproved := truth.approvedByGroup[group]
		if !isApproved || !gate.SameArguments(approved, arguments) {
			violate("a call was released without the approval of a group", "%s has %s, and %s approved %q", r.describe(truth), arguments, group, approved)
		}
	}
}
