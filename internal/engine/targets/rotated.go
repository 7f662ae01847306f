package targets

import (
	"context"
	"strings"

	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
)

// IsRotated reports whether a secret in a target's pool key has been replaced, so that no new request will use that
// connection. It returns false if a secret cannot be read.
func (t *Targets) IsRotated(ctx context.Context, target *messages.Target) bool {
	key, err := messages.PoolKeyOf(target.GetKey())
	if err != nil || t.hostServer(key.URL()) != nil {
		return false
	}
	use := policy.UseOfTarget(key, target)
	if key.Transport() == messages.TransportStdio {
		base, _ := cutAppsTag(key)
		env, err := t.environment(ctx, key.Scope(), use)
		return err == nil && env.Identity() != base.CredentialIdentity()
	}
	access := serverAccess{t, use}
	extra, err := access.resolveHTTP(ctx, key.Scope(), target.GetHttp())
	if err != nil {
		return false
	}
	identity, isCurrent := strings.CutSuffix(key.CredentialIdentity(), extra.identity)
	if !isCurrent {
		return true
	}
	if target.GetCredential() == "" || target.GetGrant() != nil {
		return false
	}
	resolved, err := access.Resolve(ctx, key.Scope(), target.GetCredential())
	return err == nil && resolved.Identity != identity
}
