package console_test

import (
	"testing"

	"github.com/psych-systems/psych-go/approval"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

func TestApprove_DecidesEachCallOfASubAgent(t *testing.T) {
	s := newFixture(t)
	scenario(t, s.signIn("cho", drive.Look{}), "clicks.js", "approveCallsOfSubAgent", nil, nil)
	s.checkCalled("drop", `{"order":1}`, `{"order":2}`, `{"order":3}`)
}

func TestCallList_SkipsTheSecondOfIdenticalCalls(t *testing.T) {
	d := newDesk(t)
	scenario(t, d.page, "clicks.js", "selectAmongDuplicates", object{"screenshots": *screenshots}, nil)
	d.checkCalled("refund")
}

func TestCallList_HasItsButtonsAfterTheLastRow(t *testing.T) {
	scenario(t, newDesk(t).page, "clicks.js", "passEveryRow", nil, nil)
}

func TestApprovals_DoNotCallAProgramOrSubAgentReadOnly(t *testing.T) {
	s := newFixture(t)
	review := approval.Rule{Name: "review", Tools: []string{"run_code", "shop_agent", "shop__find"}, Then: "ask"}
	testfail.On(t, s.runtime.Reload(nil, approval.Rules{Custom: []approval.Rule{review}}, loopback))
	scenario(t, s.signIn("cho", drive.Look{}), "clicks.js", "readBadges", nil, nil)
}
