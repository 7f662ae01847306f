package psych

import (
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/turn/callcheck"
)

// checkStoreEnforces fails if the settings have a total or a budget per user, and the store cannot keep it.
func (r *Runtime) checkStoreEnforces(tenants *policy.Policy, settings *gate.Settings) error {
	hasTotals := gate.Rules{Process: settings}.HasTotals() || tenants.HasTotals()
	switch {
	case r.hooks.OnlyInspects:
		return nil
	case hasTotals && !r.features.Has.Totals:
		return storeext.Unsupported("rules with a total")
	case tenants.HasUserBudgets() && !r.features.Has.UserBudgets:
		return storeext.Unsupported("budgets per user")
	default:
		return nil
	}
}

// logUnsupportedTenants logs each configured tenant that cannot start a Run, because its policy needs something that the
// store lacks, such as the ledger for a budget. That is not an error of [New], because the other tenants work.
func (r *Runtime) logUnsupportedTenants() {
	if r.hooks.OnlyInspects {
		return
	}
	for _, tenant := range slices.Sorted(maps.Keys(r.options.Tenants)) {
		if err := r.admitter.CheckStoreFeatures(tenant); err != nil {
			r.options.Logger.Warn("every run of this tenant will be rejected; set store (in Go, Options.Store) to SQLite or PostgreSQL",
				zap.String("tenant", tenant), zap.Error(err))
		}
	}
}

// unknownOutcomes returns what passes a Run's unknown outcomes on to other conversations and to gateway clients.
func (r *Runtime) unknownOutcomes() callcheck.Outcomes {
	inUse := func() bool {
		return r.options.Policy != nil || gate.Rules{Process: r.approvals.Load()}.UsesUnknown() || r.planes.Policy().MayReadUnknown()
	}
	return callcheck.Outcomes{Store: r.options.Store, Notes: r.features.Notes, ReadsClientLists: inUse}
}
