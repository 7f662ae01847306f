package engine

import (
	"cmp"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/pool"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/tenant/pins"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// SetTenants replaces the configured tenants' policies.
func (e *Engine) SetTenants(tenants map[string]policy.Tenant) error {
	e.reloading.Lock()
	defer e.reloading.Unlock()
	return e.replacePolicy(tenants, e.approvals.Load().Source(), e.egressPolicy)
}

// Reload is like [Engine.SetTenants], but also replaces the approval rules and the egress policy. It has the content key
// checked too.
func (e *Engine) Reload(tenants map[string]policy.Tenant, approvals approval.Rules, out egress.Policy) error {
	e.keyWatch.request()
	e.reloading.Lock()
	defer e.reloading.Unlock()
	return e.replacePolicy(tenants, approvals, out)
}

// replacePolicy applies all settings or none. The caller holds e.reloading.
func (e *Engine) replacePolicy(tenants map[string]policy.Tenant, approvals approval.Rules, out egress.Policy) error {
	compiled, err := policy.New(tenants)
	if err != nil {
		return err
	}
	settings, err := gate.Compile(approvals)
	if err := cmp.Or(err, e.Data.CheckStore(compiled, e.Data.Retention())); err != nil {
		return err
	}
	if err := e.checkStoreEnforces(compiled, settings); err != nil {
		return err
	}
	compiled = compiled.Replacing(e.Planes.Policy())
	if err := e.Egress.SetPolicies(out, tenantPolicies(compiled)); err != nil {
		return err
	}
	oldPolicy := e.Planes.Swap(compiled)
	oldApprovals := e.approvals.Swap(settings)
	oldEgress := e.egressPolicy
	e.egressPolicy = out
	e.recheckConnections()
	e.logIgnoredPolicies(oldPolicy, compiled)
	const widened = "reload widens access"
	for _, widening := range policy.Widenings(oldPolicy, compiled) {
		e.Logger.Warn(widened, zap.String("tenant", widening.Tenant), zap.String("change", widening.Change))
	}
	for _, change := range append(registry.ApprovalWidenings(oldApprovals.Source(), approvals), registry.EgressWidenings(oldEgress, out)...) {
		e.Logger.Warn(widened, zap.String("change", change))
	}
	return nil
}

// applyStored updates the policy after stored tenants have changed. It implements [registry.ApplyTenants].
func (e *Engine) applyStored(changed []journal.Resource, reset bool) error {
	e.reloading.Lock()
	defer e.reloading.Unlock()
	old := e.Planes.Policy()
	next := registry.UpdatePolicy(old, changed, reset, e.Logger)
	if !maps.EqualFunc(old.DenyHosts(), next.DenyHosts(), slices.Equal) {
		if err := e.Egress.SetTenants(tenantPolicies(next)); err != nil {
			return err
		}
	}
	e.Planes.Swap(next)
	e.recheckConnections()
	e.logIgnoredPolicies(old, next)
	return nil
}

// logIgnoredPolicies logs each stored policy that has no effect, unless that was already so in old. The command that stored it
// could not know of the tenants that a Go program or another node's file defines, and has reported success.
func (e *Engine) logIgnoredPolicies(old, next *policy.Policy) {
	for _, tenant := range next.NewlyIgnored(old) {
		e.Logger.Warn(policy.IgnoredWarning, zap.String("tenant", tenant))
	}
}

func (e *Engine) recheckConnections() {
	if e.pool != nil {
		e.system.Root.Send(e.pool, pool.Recheck{Admit: e.admitConnection})
	}
}

// admitConnection checks an open connection against the tenant's policy and its egress.
func (e *Engine) admitConnection(key messages.PoolKey, target *messages.Target) error {
	if key.Transport() == messages.TransportStdio {
		return e.Targets.AdmitLauncher(policy.UseOfTarget(key, target))
	}
	if err := e.Planes.AdmitTarget(key, target); err != nil {
		return err
	}
	return e.Egress.Judge(key.Scope().Tenant, key.URL())
}

func tenantPolicies(compiled *policy.Policy) map[string]egress.Policy {
	policies := map[string]egress.Policy{}
	for name, hosts := range compiled.DenyHosts() {
		policies[name] = egress.Policy{DenyHosts: hosts}
	}
	return policies
}

// SetPins replaces the pins, and logs each server that is no longer pinned.
func (e *Engine) SetPins(next *pins.Set) {
	for _, address := range e.Targets.Pins.Swap(next).Dropped(next) {
		e.Logger.Warn("reload widens access", zap.String("change", address+" is no longer pinned"))
	}
}
