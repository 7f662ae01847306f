package console_test

import (
	"context"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// desk is a fixture with the agent "desk", whose tools tag and refund both need approval. Only refund is destructive.
type desk struct {
	*fixture
	page *drive.Page
}

func newDesk(t *testing.T) desk {
	t.Helper()
	s := newFixture(t)
	record := func(_ context.Context, call mcptest.Call) mcptest.Result {
		s.recordCall(call)
		return mcptest.Text("done")
	}
	server := mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "tag", Annotations: `{"destructiveHint":false}`, Call: record},
		mcptest.Tool{Name: "refund", Annotations: `{"destructiveHint":true}`, Call: record},
	))
	testfail.On(t, s.runtime.Reload(nil, approval.Rules{Always: []string{"desk__tag"}}, loopback))
	s.publish(spec.Spec{Name: "desk", MCPServers: []spec.Server{{Name: "desk", URL: server.URL(), SendMetadata: []string{"workspace"}}}})
	return desk{s, s.signIn("cho", drive.Look{})}
}

func (d desk) play(name string) {
	d.t.Helper()
	scenario(d.t, d.page, "layout.js", name, object{"screenshots": *screenshots}, nil)
	checkAccessible(d.t, d.page)
}

func TestApprove_StandsBesideItsArguments(t *testing.T) {
	newDesk(t).play("viewFourthRefund")
}

func TestApprove_StopsForWhatAPollHasAdded(t *testing.T) {
	d := newDesk(t)
	d.play("missMessages")
	d.checkCalled("refund")
	d.play("missRepeat")
	if refunds := len(d.called("refund")); refunds != 2 {
		t.Errorf("the desk has received %d refunds, want 2", refunds)
	}
}

func TestCallList_ShowsTheOddCall(t *testing.T) {
	d := newDesk(t)
	d.play("selectRefundAmongTags")
	d.checkCalled("refund")
	d.play("compareLookalikes")
}

func TestCallList_SkipsPossibleRepeats(t *testing.T) {
	newDesk(t).play("regenerateTwentyWrites")
}
