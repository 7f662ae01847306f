package policy_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

func TestAuditFeed_NamesAForbiddenTool(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{Tenants: map[string]psych.Tenant{"acme": {Allow: map[string][]string{"crm": {"find"}}}}}, nil)
		n.chat(payCall, "crm__find {}", "crm__invented {}")
		n.post("ann", "/mcp/agent", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"crm__pay"}}`)
		n.wantLines("call.end", "tool rule outcome error",
			"crm__pay @access refused AccessDenied",
			"crm__find @default ok",
			"@access refused UnknownTool",
			"crm__pay @access refused AccessDenied")
	})
}

func TestAuditFeed_NamesAForbiddenSpecOrTenant(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{Tenants: map[string]psych.Tenant{"acme": {Specs: []string{}}, "globex": {}}}, nil)
		for _, name := range []string{"agent", "invented"} {
			n.send(404, "ann", "POST /mcp/"+name, "{}")
			n.send(404, "ann", "POST /v1/runs", fmt.Sprintf(`{"spec":%q,"input":"Hi."}`, name))
		}
		n.send(403, "ann", "GET /v1/tenants/globex/secrets", "")
		n.send(403, "ann", "GET /v1/tenants/invented/secrets", "")
		n.wantLines("request", "route ids.spec ids.tenant",
			"/mcp/{spec} agent", "/v1/runs agent",
			"/mcp/{spec}", "/v1/runs",
			"/v1/tenants/{tenant}/secrets globex", "/v1/tenants/{tenant}/secrets")
	})
}

func TestAuditFeed_NamesAScheduleAndItsChanges(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{Approvals: withoutApprovals}, nil)
		settings := fmt.Sprintf(`{"spec":"agent","input":%q,"cron":"0 * * * *"}`, harness.Steps(helperCall(payCall)))
		id := n.send(201, "backend", "POST /v1/schedules", settings, "Psych-Principal", "ann").Get("id").Str
		time.Sleep(time.Until(time.Now().Truncate(time.Hour).Add(61 * time.Minute)))
		n.result(n.send(202, "ann", "POST /v1/schedules/"+id+"/run", "").Get("run_id").Str)
		n.chat()
		n.wantLines("run.start", "spec schedule manual", "agent "+id, "helper "+id, "agent "+id+" true", "helper "+id, "agent")
		if got := slices.Compact(n.feed.lines("call", "schedule")); !slices.Equal(got, []string{id}) {
			t.Errorf("the calls have the schedules %q", got)
		}

		n.send(200, "ann", "PUT /v1/schedules/"+id, settings)
		n.send(200, "root", "POST /v1/schedules/"+id+"/pause", "")
		n.send(400, "ann", "PUT /v1/schedules/"+id, `{"spec":"agent"}`)
		n.send(200, "ann", "POST /v1/schedules/"+id+"/resume", "")
		n.send(200, "ann", "DELETE /v1/schedules/"+id, "")
		n.wantLines("schedule", "event user schedule spec by",
			"schedule.create ann "+id+" agent ann (via backend)",
			"schedule.replace ann "+id+" agent ann",
			"schedule.pause ann "+id+" agent root",
			"schedule.resume ann "+id+" agent ann",
			"schedule.delete ann "+id+" ann")
	})
}

func TestAuditFeed_HasADeclarationOnlyIfItChangesItsSchedule(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{}, nil)
		for _, input := range []string{"Hi.", "Hi.", "Bye."} {
			must(n.runtime.Schedules(harness.Acme).Declare(t.Context(), "daily", journal.ScheduleSettings{Spec: "agent", Input: input, Cron: "0 9 * * *"}))(t)
		}
		n.wantLines("schedule", "event", "schedule.create", "schedule.replace")
	})
}
