package admin

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/spec"
)

// checkLentAlias fails if a tenant's admin gives a lent server an alias that the operator has not chosen for it. The
// operator's rules name a server by its alias, so they would not apply under another one.
func (c Client) checkLentAlias(author tenantAuthor, server spec.Server, use policy.Use) error {
	if !c.isLent(author, server, use) || c.host.Planes.Policy().Reserves(use) {
		return nil
	}
	const problem = "this server uses a launcher, a secret or the users' identity, which the operator provides, so the operator chooses its alias; "
	aliases := author.sharedAliases()[use.URL]
	if len(aliases) == 0 {
		return denied(problem+"have an operator reserve it in the tenant's policy, with servers: {%s: ADDRESS}", use.Server)
	}
	if !slices.Contains(aliases, use.Server) {
		return denied(problem+"name it %q, as the shared Specs do", aliases[0])
	}
	return nil
}

// isLent reports whether a tenant reaches a server with something that the operator provides.
func (c Client) isLent(author tenantAuthor, server spec.Server, use policy.Use) bool {
	if server.Launcher != "" || server.Identity {
		return true
	}
	for _, name := range append(use.Secrets, use.Credential) {
		if name == "" || !c.host.Planes.Policy().Binds(use.Tenant, name) {
			continue
		}
		// The admin has perhaps stored a secret of this name for one user, while the others get the operator's. The
		// operator's files cannot be listed, but a shared Spec with this URL indicates that they may have one.
		isOnlyOwn := author.own[name] && !author.operators[name] && len(author.sharedAliases()[use.URL]) == 0
		if !isOnlyOwn {
			return true
		}
	}
	return false
}

// sharedAliases returns the aliases of the servers in the platform's Specs that a tenant may use, by canonical address.
func (c Client) sharedAliases(tenant string) map[string][]string {
	aliases := map[string][]string{}
	for _, version := range c.publishedFor(Platform) {
		if c.host.Planes.AdmitSpec(tenant, version.Name()) != nil {
			continue
		}
		for _, agent := range version.Tree() {
			for _, server := range agent.Spec().MCPServers {
				if use, err := policy.UseOfServer(tenant, server); err == nil {
					aliases[use.URL] = append(aliases[use.URL], use.Server)
				}
			}
		}
	}
	return aliases
}
