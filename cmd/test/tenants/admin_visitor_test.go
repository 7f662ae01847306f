package tenants_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

const visitor = "operator:ops/root"

func TestVisitor_UsesOnlyTheChosenTenantsSharedSecret(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	n.want(201, "root", "PUT /v1/tenants/ops/secrets/key", `{"value":"of-ops"}`)
	n.want(201, "root", "PUT /v1/tenants/acme/secrets/key", `{"value":"of-acme"}`)
	n.want(201, "root", "PUT /v1/tenants/acme/secrets/key?principal=root", `{"value":"of-namesake"}`)
	const route = "POST /v1/specs/desk/drafts?in_tenant=acme"
	run := n.want(200, "root", route, draftBody(n.spec("desk", "key"), harness.Steps("crm__whoami {}"), nil))
	if token := harness.FromHex(run.Get("text").Str); !strings.Contains(token, "of-acme") || run.Get("scope.tenant").Str != "acme" || run.Get("scope.principal").Str != visitor {
		t.Errorf("the server got %q in %s", token, run.text)
	}
	if record := n.want(200, "admin", "GET /v1/audit", "").Get("records.0"); record.Get("action").Str != "spec.draft" || record.Get("actor.principal").Str != visitor {
		t.Errorf("the tenant's audit log has %s", record)
	}
	id := run.Get("run_id").Str
	n.want(200, "root", route, draftBody(n.spec("desk", "key"), "again", object{"conversation": id}))
	if probe := n.want(200, "root", "POST /v1/specs/desk/servers/crm/probe?in_tenant=acme&run="+id, "{}"); !probe.Get("ok").Bool() {
		t.Errorf("the probe is %s", probe.text)
	}

	// The tenant's admin can neither take the visitor's name nor run the platform's draft.
	wantText(t, n.want(400, "admin", "POST /v1/tenants/acme/tokens", `{"principal":"`+visitor+`","roles":["admin"]}`), "is reserved")
	token := n.want(201, "admin", "POST /v1/tenants/acme/tokens", `{"principal":"root","roles":["admin"]}`).Get("token").Str
	if got := n.send(token, "POST /v1/runs/"+id+"/follow-up", `{"input":"again"}`); got.status < 400 {
		t.Errorf("the admin has continued the draft: %s", got.text)
	}
}

func TestVisitor_IsAnOperatorInOneExistingTenant(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	n.want(201, "root", "PUT /v1/tenants/former", "{}")
	n.want(200, "root", "DELETE /v1/tenants/former", "", "If-Match", "*")
	draft := draftBody("{name: desk, model: m}", "hello", nil)
	for route, body := range map[string]string{"GET /v1/specs/support/tools": "", "POST /v1/specs/support/servers/crm/probe": "{}", "POST /v1/specs/desk/drafts": draft} {
		n.want(200, "root", route+"?in_tenant=acme", body)
		n.want(200, "admin", route+"?in_tenant=acme", body)
		n.want(403, "admin", route+"?in_tenant=ops", body)
		n.want(403, "root", route+"?in_tenant=former", body)
		for _, bad := range []string{"", "*", "a%00b", "%ff", "acme&in_tenant=ops"} {
			n.want(400, "root", route+"?in_tenant="+bad, body)
		}
	}
	wantText(t, n.want(400, "root", "POST /v1/specs/desk/drafts?tenant=ops&in_tenant=acme", draft), "cannot be tried in")
}

func TestVisitor_DraftIsContinuedByItsAuthorAndTheTenantsApprover(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	for _, who := range []string{"root", "approver"} {
		id := n.want(200, "root", "POST /v1/specs/desk/drafts?in_tenant=acme", draftBody(askingDraft, draftQuestion, nil)).Get("run_id").Str
		if run := n.want(200, who, "POST /v1/runs/"+id+"/answer", draftAnswer); run.Get("status").Str != "completed" {
			t.Errorf("after the answer of %s, the Run is %s", who, run.text)
		}
		n.want(200, "root", "POST /v1/runs/"+id+"/follow-up", `{"input":"again","wait":true}`)
	}
}
