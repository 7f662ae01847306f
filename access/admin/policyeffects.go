package admin

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/spec"
)

// PolicyEffects describes what a tenant's policy would change.
type PolicyEffects struct {
	// Specs names the first 1,000 published Specs that the tenant could run.
	Specs []string `json:"specs"`
	// WithoutModel names the first 1,000 others that the policy lists, but whose model endpoint it does not permit.
	WithoutModel []string `json:"without_model"`
	// WithoutTools names those of Specs that have a server of which the policy permits no tool.
	WithoutTools []string `json:"without_tools"`
	// OperatorMustUndo reports that the tenant's own admin could not restore the current policy afterwards.
	OperatorMustUndo bool `json:"operator_must_undo"`
}

// PolicyEffects returns the effects of a policy that [Client.CheckTenant] has accepted. It stores nothing.
func (c Client) PolicyEffects(ctx context.Context, name string, document []byte) (PolicyEffects, error) {
	if err := c.CheckWrite(name); err != nil {
		return PolicyEffects{}, err
	}
	settings, _, err := registry.ParseTenant(c.host.Config, name, document)
	if err != nil {
		return PolicyEffects{}, err
	}
	if err := c.host.Sync(ctx); err != nil {
		return PolicyEffects{}, err
	}
	update := new(policy.Policy).Update(true)
	if err := update.Set(name, settings, func(string, error) {}); err != nil {
		return PolicyEffects{}, rejected(err, "%v", err)
	}
	proposed := update.Policy()
	effects := PolicyEffects{Specs: []string{}, WithoutModel: []string{}, WithoutTools: []string{}}
	for _, version := range c.publishedFor(name) {
		effects.add(proposed, name, version.Spec())
	}
	if previous := c.storedSettings(name); previous != nil {
		undo, err := proposed.Escalations(c.host.Approvals(), name, *previous)
		effects.OperatorMustUndo = err != nil || len(undo.Widened)+len(undo.Other) > 0
	}
	return effects, nil
}

// add lists a Spec according to what a policy lets a tenant do with it.
func (e *PolicyEffects) add(proposed *policy.Policy, tenant string, definition spec.Spec) {
	if proposed.CheckSpec(tenant, definition.Name) != nil {
		return
	}
	if _, err := proposed.CheckModel(tenant, definition.Model.Endpoint); err != nil {
		if len(e.WithoutModel) < maxReached {
			e.WithoutModel = append(e.WithoutModel, definition.Name)
		}
		return
	}
	if len(e.Specs) == maxReached {
		return
	}
	e.Specs = append(e.Specs, definition.Name)
	for _, server := range definition.MCPServers {
		if use, err := policy.UseOfServer(tenant, server); err == nil && errors.Is(proposed.Check(use), policy.ErrServerClosed) {
			e.WithoutTools = append(e.WithoutTools, definition.Name)
			return
		}
	}
}
