package psych

import (
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/turn/callcheck"
)

// checkStoreEnforces fails if the settings have a total or a budget per user, and the store cannot keep it.
func (r *Runtime) checkStoreEnforces(tenants *policy.Policy, settings *gate.Settings) error {
	hasTotals := gate.Rules{Process: settings}.HasTotals() || tenants.HasTotals()
	switch {
	case hasTotals && !r.features.Has.Totals:
		return storeext.Unsupported("rules with a total")
	case tenants.HasUserBudgets() && !r.features.Has.UserBudgets:
		return storeext.Unsupported("budgets per user")
	default:
		return nil
	}
}

// clientOutcomes returns what passes unknown outcomes on to gateway clients.
func (r *Runtime) clientOutcomes() callcheck.ClientOutcomes {
	inUse := func() bool {
		return r.options.Policy != nil || gate.Rules{Process: r.approvals.Load()}.UsesUnknown() || r.planes.Policy().MayReadUnknown()
	}
	return callcheck.ClientOutcomes{Store: r.options.Store, Notes: r.features.Notes, InUse: inUse}
}
