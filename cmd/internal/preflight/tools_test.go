package preflight

import (
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/internal/turn/offer"
)

func TestGroupTenants_ResolvesEqualToolsOnce(t *testing.T) {
	tenants := map[string]policy.Tenant{}
	for i := range 30 {
		allow := []map[string][]string{nil, {"shop": {"refund"}}, {"shop": {"refund"}, "other": {fmt.Sprint("tool", i)}}, {}}[i%4]
		tenants[fmt.Sprint("tenant", i)] = policy.Tenant{Allow: allow}
	}
	policies, err := policy.New(tenants)
	testfail.On(t, err)
	process, err := gate.Compile(approval.Rules{})
	testfail.On(t, err)
	if groups := groupTenants(policies, process, policies.Names(), "support", []offer.Server{{Alias: "shop"}}); len(groups) != 3 {
		t.Errorf("got %d groups, want one each for all tools, one tool and none", len(groups))
	}
}
