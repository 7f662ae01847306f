package runs_test

import (
	"encoding/json"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

var noDropAfterRead = approval.Rules{
	Selectors: []string{}, Labels: map[string][]string{"private": {"crm__read"}},
	Custom: []approval.Rule{{Name: "no-leak", Tools: []string{"crm__drop"}, When: `"private" in labels`, Then: journal.VerdictDeny}},
}

func TestLabels_FlowUpWithTheResult(t *testing.T) {
	for input, drops := range map[string]int32{
		"child:crm__write;crm__drop":      1,
		"child:leaf:crm__read;crm__drop":  0,
		"child:crm__read/fail;crm__drop":  0,
		"child:crm__read;child:crm__drop": 0,
	} {
		t.Run(input, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				f := newTreeFixture(t, psych.Options{Store: harness.NewStore(t), Approvals: noDropAfterRead}, nil)
				if text := f.wait(f.start(input), journal.StateCompleted).Text; f.server.Ran()[2] != drops {
					t.Errorf("the tools ran %v times, and the result is %s", f.server.Ran(), text)
				}
			})
		})
	}
}

func TestEdit_IsCheckedAgainstTheLabelsOfTheChild(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newTreeFixture(t, psych.Options{Store: harness.NewStore(t), Approvals: approval.Rules{
			Labels: noDropAfterRead.Labels,
			Custom: []approval.Rule{{Name: "no-leak", When: `"private" in labels && has(args.q)`, Then: journal.VerdictDeny}},
		}}, nil)
		run := f.start("child:crm__read/crm__write")
		wait := f.wait(run, psych.StateSuspended).Waits[0]
		err := f.Runs().Approve(t.Context(), run.ID(), wait.CallID, "ann", psych.WithArguments(json.RawMessage(`{"q":"x"}`)))
		if err == nil || !strings.Contains(err.Error(), "no-leak") {
			t.Errorf("the edit returned %v", err)
		}
	})
}
