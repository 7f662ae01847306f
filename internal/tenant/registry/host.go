package registry

import (
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/quota"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// Host is the part of a runtime that administration needs.
type Host struct {
	*Registry
	Planes  *policy.Planes
	Secrets *Secrets
	Authors Authors
	Quotas  *quota.Meter
	// Config names the model endpoints and launchers that policies and Specs may refer to.
	Config config.Config
	// Register checks that the runtime can execute a Spec.
	Register func(spec.Version) error
	// HasPrice reports whether a model of an endpoint has a price.
	HasPrice func(endpoint, model string) bool
	// Approvals returns the current rules that apply to all tenants.
	Approvals func() approval.Rules

	// actions maps a tenant to its *rate.Limiter.
	actions sync.Map
}

// DailyActions is the rate and the burst of [Host.AllowAction].
const DailyActions = 100_000

// AllowAction counts an audited action of a tenant, and reports whether it is within the limit of
// this process.
func (h *Host) AllowAction(tenant string) bool {
	limiter, _ := h.actions.LoadOrStore(tenant, rate.NewLimiter(rate.Every(24*time.Hour/DailyActions), DailyActions))
	return limiter.(*rate.Limiter).Allow()
}

// CheckPasted applies [policy.CheckPasted] to a Spec that is to be stored for a tenant, or for [All]. A name is
// accepted if it is that of a stored secret of any principal, or of a configured secret that the principals share.
func (h *Host) CheckPasted(ctx context.Context, tenant string, version spec.Version) error {
	scopes := []messages.Scope{{Tenant: tenant}}
	if tenant == All {
		for _, name := range h.Planes.Policy().Names() {
			scopes = append(scopes, messages.Scope{Tenant: name})
		}
	}
	return policy.CheckPasted(ctx, version, anyPrincipal{h}, scopes...)
}

// anyPrincipal reports whether a tenant has a secret. It does not return the value of a stored one.
type anyPrincipal struct{ host *Host }

func (a anyPrincipal) Resolve(ctx context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	for _, entry := range a.host.List(KindSecret, scope.Tenant) {
		if entry.Name == name {
			return secret.Credential{}, nil
		}
	}
	return a.host.Secrets.Configured.Resolve(ctx, scope, name)
}
