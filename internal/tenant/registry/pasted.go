package registry

import (
	"context"

	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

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
