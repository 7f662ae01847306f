package console_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

func TestTenants_StartFromTheUnlistedPolicyAndAreRestoredOnlyOnRequest(t *testing.T) {
	s := newFixture(t)
	root := s.runtime.Admin()
	for _, name := range []string{admin.Platform, "former"} {
		_, err := root.PutTenant(t.Context(), name, []byte("delete_runs: admin"), "")
		testfail.On(t, err)
	}
	_, err := s.runtime.Start(t.Context(), psych.Scope{Tenant: "former", Principal: "ann"}, s.specs["support"], "hello")
	testfail.On(t, err)
	testfail.On(t, root.DeleteTenant(t.Context(), "former", admin.AnyETag))

	scenario(t, s.signIn("oda", drive.Look{}), "tenants.js", "restoreTenant", nil, nil)
	restored, err := root.Tenant(t.Context(), "former")
	if err != nil || string(restored.Policy) != `{"delete_runs":"admin"}` {
		t.Errorf("the restored tenant has the policy %s, %v", restored.Policy, err)
	}
}

func TestTenants_AnOperatorsLinkLeadsOthersToTheirOwn(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	scenario(t, s.signIn("cho", drive.Look{}), "tenants.js", "leaveOtherTenant", nil, nil)
}
