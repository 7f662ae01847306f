package preflight

import (
	"fmt"

	"github.com/psych-systems/psych-go/config"
)

// RoleWarnings warns if http.oidc names the claim that holds the roles, but keeps the default name of the operator role.
// Such a claim often lists a directory's groups, and an unrelated group may be called "operator".
func RoleWarnings(deployed config.Config) []string {
	if deployed.HTTP == nil || deployed.HTTP.OIDC == nil {
		return nil
	}
	provider := deployed.HTTP.OIDC
	if provider.Roles == "" || provider.Operator != "" {
		return nil
	}
	return []string{fmt.Sprintf(`anyone with the name "operator" in the claim %q can read every tenant's Runs; under http.oidc, add `+
		`"operator: NAME" with the name of your operators' role or group, or "operator: operator" to keep this`, provider.Roles)}
}
