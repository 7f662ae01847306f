package run

import (
	"github.com/psych-systems/psych-go/internal/tenant/webhook"
	"github.com/psych-systems/psych-go/internal/turn/budget"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// meteredModel returns the model client for the turn's requests. If [Deps.Budgets] is set, the client also enforces
// usage limits, and collects the tokens and cost in [turnRunner.usage].
func (r *run) meteredModel() model.Port {
	if r.deps.Budgets == nil {
		return r.deps.Model
	}
	step := r.deps.Budgets.NewStep(r.deps.Model, r.machine.spec.Limits, r.machine.log)
	r.machine.turn.trackUsage(step)
	return step
}

// trackUsage makes the turn record the tokens and cost that step collects.
func (t *turnRunner) trackUsage(step *budget.Step) { t.usage = step }

// withWebhooks adds the tenant's current webhooks to an entry that suspends or finishes the Run. It returns
// other entries unchanged.
func (r *run) withWebhooks(entry journal.Entry) journal.Entry {
	if kind := entry.Type(); r.deps.Webhooks == nil || (kind != journal.TypeSuspended && kind != journal.TypeRunFinished) {
		return entry
	}
	if r.machine.log.Started.Parent != nil {
		// A sub-agent sends no webhooks. Its root adopts its waits, and reports them.
		return entry
	}
	return webhook.Address(entry, r.deps.Webhooks(r.drive.Scope.Tenant), r.machine.log.Started.Client != "")
}
