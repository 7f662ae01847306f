package runs_test

import (
	"reflect"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

func TestApprover_IsBriefedOnLaterMessagesAndEarlierWrites(t *testing.T) {
	t.Parallel()
	for via, script := range map[string]string{"": refundScript, "clerk": delegateScript} {
		harness.Virtual(t, func(t testing.TB) {
			d := newHandleDesk(t, psych.Options{})
			ann := d.runtime.As(harness.Acme)
			bob := d.runtime.AsApprover(bobScope)
			first, _, _ := d.run(ann, script)
			check(t, bob.Approve(t.Context(), first, ""))
			d.finish(ann, first)
			id, held, _ := d.run(ann, script, psych.Following(first))
			_, err := ann.Send(t.Context(), id, d.version, "do not refund")
			check(t, err)

			got, err := bob.Briefing(t.Context(), id)
			check(t, err)
			want := []approval.EarlierWrite{
				{Tool: "refund", RunID: first, Arguments: `{"amount":200}`, Outcome: "ok", Times: 1, Via: via, SameAs: []string{held.Waits[0].CallID}},
			}
			if !reflect.DeepEqual(got.EarlierWrites, want) || len(got.LaterMessages) != 1 || got.LaterMessages[0].Input != "do not refund" {
				t.Errorf("the briefing is %+v", got)
			}
			if got, err := bob.Briefing(t.Context(), first); err != nil || !reflect.DeepEqual(got, approval.Briefing{}) {
				t.Errorf("a finished Run has the briefing %+v: %v", got, err)
			}
			_, err = d.runtime.AsApprover(psych.Scope{Tenant: "globex", Principal: "bob"}).Briefing(t.Context(), id)
			wantFailureOf(t, err, failure.KindInvalidArguments)
		})
	}
}
