package runs_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

func TestCallOrder_OnlyADenialSkipsTheLaterWrites(t *testing.T) {
	t.Parallel()
	server := newNotebook(t)
	calls := []string{`crm__add {"lose":true}`, note("jot", "c", 0), note("sign", "a", 0), note("jot", "d", 0), note("show", "", 0)}
	run := startOrdered(t, server.agent(t, ""), holdsSign, calls)
	waits := waitsOf(t, run.Run)
	check(t, run.runtime.Runs().Deny(t.Context(), run.ID(), waits[0].CallID, "ann", ""))
	if run.approve(); run.outcomes() != "unknown ok refused refused ok" || server.text("") != "c" {
		t.Errorf("the outcomes are %q, and the text is %q", run.outcomes(), server.text(""))
	}
}

// The limit has room for one call of add. If the previews counted, the first would not be sent at its turn.
func TestCallOrder_PreviewCountsNothing(t *testing.T) {
	t.Parallel()
	rules := holdsSign
	rules.Custom = []approval.Rule{{
		Name:  "once",
		Tools: []string{"crm__add"},
		Total: &approval.Total{Of: "1", Max: new(1.0), Per: "user", Period: "month"},
		Then:  journal.VerdictDeny,
	}}
	server := newNotebook(t)
	calls := []string{note("sign", "a", 0), note("add", "b", 0), note("add", "c", 0), note("sign", "d", 0)}
	run := startOrdered(t, server.agent(t, ""), rules, calls)
	waits := waitsOf(t, run.Run)
	if len(waits) != 2 || run.outcomes() != "- - - -" {
		t.Fatalf("the Run waits for %+v, with the outcomes %q", waits, run.outcomes())
	}
	if run.approve(waits...); run.outcomes() != "ok ok refused ok" || server.text("") != "abd" {
		t.Errorf("the outcomes are %q, and the text is %q", run.outcomes(), server.text(""))
	}
}

// The response's last call is no retry of its first, because the model wrote both before it saw an outcome. The retry in the
// next turn is the call to hold. A held call between the two gives a sub-agent time to report its lost write.
func TestCallOrder_OnlyTheRealRetryOfALostWriteIsHeld(t *testing.T) {
	t.Parallel()
	rules := holdsSign
	rules.Custom = []approval.Rule{{Name: "after-unknown", When: "tool.name in unknown", Then: journal.VerdictAsk}}
	const lost = `crm__add {"lose":true}`
	for name, first := range map[string]string{
		"its own":       lost,
		"a sub-agent's": fmt.Sprintf(`helper {"task":%q}`, harness.Steps(lost)),
	} {
		harness.Virtual(t, func(t testing.TB) {
			server := newNotebook(t)
			helper := harness.Agent(t, func(s *spec.Spec) { s.Name = "helper" }, harness.ServerSpec(server.Server)).Spec()
			version := harness.Agent(t, func(s *spec.Spec) {
				s.CallOrder = spec.CallOrderStrict
				s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
			}, harness.ServerSpec(server.Server))
			run := startOrdered(t, version, rules, []string{first, note("sign", "a", time.Second), note("add", "b", 0)}, []string{note("add", "retry", 0)})
			held := waitsOf(t, run.Run)[0]
			time.Sleep(time.Minute)
			waits := run.approve(held).Waits
			if server.text("") != "ab" || len(waits) != 1 || waits[0].Rule != "after-unknown" {
				t.Errorf("after %s lost write, the text is %q, and the Run waits for %+v", name, server.text(""), waits)
			}
		})
	}
}

// The approver has not seen the call in the middle, which may be what the last one depends on.
func TestCallOrder_ApprovedCallDoesNotOvertakeAWriteThatNeedsNoDecision(t *testing.T) {
	t.Parallel()
	server := newNotebook(t)
	run := startOrdered(t, server.agent(t, ""), holdsSign, []string{note("sign", "a", 0), note("add", "b", 0), note("sign", "c", 0)})
	waits := waitsOf(t, run.Run)
	if run.approve(waits[1]); run.outcomes() != "- - -" {
		t.Fatalf("after the approval of the last call, the outcomes are %q", run.outcomes())
	}
	if run.approve(waits[0]); server.text("") != "abc" {
		t.Errorf("the text is %q", server.text(""))
	}
}

// afterSign is a policy that denies add until a notebook has a text.
type afterSign struct{ server *notebook }

func (p afterSign) Decide(_ context.Context, call approval.Call) (approval.Verdict, error) {
	if call.Name == "crm__add" && p.server.text("") == "" {
		return approval.Verdict{Action: approval.Deny}, nil
	}
	return approval.Verdict{}, nil
}

func TestCallOrder_DenialInAPreviewIsNotFinal(t *testing.T) {
	t.Parallel()
	server := newNotebook(t)
	run := orderedRun{t: t, store: harness.NewStore(t)}
	run.runtime = newDurableRuntime(t, run.store, psych.UseModel(harness.ScriptFollower{}), func(o *psych.Options) {
		o.Approvals = holdsSign
		o.Policy = afterSign{server}
	})
	var err error
	run.Run, err = run.runtime.Start(t.Context(), harness.Acme, server.agent(t, ""), harness.Script([]string{note("sign", "a", 0), note("add", "b", 0)}))
	check(t, err)
	if run.approve(waitsOf(t, run.Run)...); run.outcomes() != "ok ok" {
		t.Errorf("the outcomes are %q", run.outcomes())
	}
}

// The check has failed so often that it is withheld. The approved write before it releases it.
func TestCallOrder_PreviewDoesNotRefuseAWithheldCheck(t *testing.T) {
	t.Parallel()
	server := newNotebook(t)
	const health = "crm__health {}"
	run := startOrdered(t, server.agent(t, ""), holdsSign, []string{health}, []string{health}, []string{health}, []string{note("sign", "a", 0), health})
	if result := run.approve(waitsOf(t, run.Run)...); !strings.HasSuffix(result.Text, "\nhealthy") {
		t.Errorf("the results are:\n%s", result.Text)
	}
}
