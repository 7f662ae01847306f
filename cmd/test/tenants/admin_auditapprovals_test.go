package tenants_test

import (
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestAudit_DeletionNamesTheApproverOfASubAgentsCall(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		ctx := t.Context()
		ann := psych.Scope{Tenant: "acme", Principal: "ann"}
		runtime := harness.Start(t, psych.Options{
			Store:     harness.NewStore(t),
			Model:     psych.UseModel(harness.ScriptFollower{}),
			MCP:       &psych.MCP{},
			Approvals: approval.Rules{Selectors: []string{}, Always: []string{"crm__refund"}},
		})
		helper := harness.Agent(t, nil, harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(harness.Tool("refund", nil)))))
		version := harness.Agent(t, func(s *spec.Spec) {
			s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: new(helper.Spec())}}
		})
		run, err := runtime.Start(ctx, ann, version, harness.Steps(fmt.Sprintf(`helper {"task":%q}`, harness.Steps("crm__refund {}"))))
		testfail.On(t, err)
		waiting, _ := run.Wait(ctx)
		if len(waiting.Waits) != 1 {
			t.Fatalf("the Run is %s with %q", waiting.State, waiting.Text)
		}
		testfail.On(t, runtime.Runs().Approve(ctx, run.ID(), waiting.Waits[0].CallID, "cho"))
		run, err = runtime.Resume(ctx, run.ID())
		testfail.On(t, err)
		_, err = run.Wait(ctx)
		testfail.On(t, err)

		testfail.On(t, runtime.Admin().As(access.Caller{Scope: ann}).DeleteRun(ctx, run.ID()))
		records, _, err := runtime.Admin().Audit(ctx, "acme", admin.Page{})
		testfail.On(t, err)
		if len(records) != 2 || !strings.HasPrefix(records[0].Detail, "approved (crm__refund by cho at ") {
			t.Errorf("the audit log has %+v", records)
		}
	})
}
