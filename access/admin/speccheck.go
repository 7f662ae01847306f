package admin

import (
	"cmp"
	"errors"
	"fmt"
	"sync"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// checkSpec checks that the caller may publish a Spec. It returns marker resources to write with the Spec,
// which record the URLs that each secret is used for. The tenant's policy is checked first, so that errors
// reveal nothing that the policy hides from the tenant.
func (c Client) checkSpec(tenant string, version spec.Version) (markers []journal.Resource, err error) {
	definition := version.Spec()
	if err := c.checkPolicy(tenant, definition); err != nil {
		return nil, err
	}
	switch shared := c.findSpec(Platform, definition.Name); {
	case shared.Source == SourceFile:
		return nil, readOnly("Spec", definition.Name)
	case shared.Source == SourceStore && tenant != Platform:
		return nil, conflictWith(errcode.NameTaken, "name %q belongs to a platform Spec; choose another name", definition.Name)
	}
	if !c.isOperator() {
		author := c.authorOf(tenant)
		err = checkTree(definition, func(agent spec.Spec) (err error) {
			markers, err = c.checkTenantAuthor(tenant, author, agent, markers)
			return err
		})
		if err == nil && len(markers) > 0 {
			err = c.checkQuota(markers[0].ResourceKey)
		}
		if err != nil {
			return nil, err
		}
	}
	return markers, cmp.Or(checkTree(definition, c.checkReferences), c.host.Register(version), c.checkKeepsTenantSpecs(tenant, definition.Name))
}

// checkTree applies check to a Spec and to those of all its sub-agents, as they are written. That includes the parts
// that an agent's allow list excludes.
func checkTree(definition spec.Spec, check func(spec.Spec) error) error {
	if err := check(definition); err != nil {
		return err
	}
	for i, agent := range definition.Agents {
		if err := checkTree(*agent.Spec, check); err != nil {
			return inField(fmt.Sprintf("agents[%d].spec", i), err)
		}
	}
	return nil
}

// checkPolicy checks a Spec and its sub-agents against the policy of the Spec's owner, unless that is [Platform].
func (c Client) checkPolicy(tenant string, definition spec.Spec) error {
	if tenant == Platform {
		return nil
	}
	if err := c.host.Planes.Policy().CheckSpec(tenant, definition.Name); err != nil {
		return inField("name", err)
	}
	return checkTree(definition, func(agent spec.Spec) error { return c.checkSpecPolicy(tenant, agent) })
}

func (c Client) checkSpecPolicy(tenant string, definition spec.Spec) error {
	current := c.host.Planes.Policy()
	for i, candidate := range definition.Model.Candidates() {
		if _, err := current.CheckModel(tenant, candidate.Endpoint); err != nil {
			return inField(endpointField(i), err)
		}
	}
	for i, server := range definition.MCPServers {
		use, err := policy.UseOfServer(tenant, server)
		if err = cmp.Or(err, c.host.Planes.Admit(use)); err != nil && (!c.isOperator() || !errors.Is(err, policy.ErrServerClosed)) {
			return inField(definition.ServerField(i), err)
		}
	}
	return nil
}

// tenantAuthor holds what the checks of a Spec and of all its sub-agents share.
type tenantAuthor struct {
	// own holds the names of the secrets that the tenant's admin has stored.
	own map[string]bool
	// operators holds the names of the secrets that an operator has stored. A name can be in both sets, for different principals.
	operators map[string]bool
	// sharedAliases returns the result of [Client.sharedAliases], which it computes on first use.
	sharedAliases func() map[string][]string
	exempt        policy.Exemptions
	// marked holds the keys of the markers so far.
	marked map[journal.ResourceKey]bool
}

func (c Client) authorOf(tenant string) tenantAuthor {
	author := tenantAuthor{
		own:           map[string]bool{},
		operators:     map[string]bool{},
		sharedAliases: sync.OnceValue(func() map[string][]string { return c.sharedAliases(tenant) }),
		exempt:        c.host.Planes.Policy().Exemptions(c.host.Approvals(), tenant),
		marked:        map[journal.ResourceKey]bool{},
	}
	for _, entry := range c.host.List(registry.KindSecret, tenant) {
		if entry.Secret.ByTenant {
			author.own[entry.Name] = true
		} else {
			author.operators[entry.Name] = true
		}
	}
	return author
}

// checkTenantAuthor applies the additional restrictions for a Spec whose publisher is not an operator. It
// appends to markers a resource for each new pair of secret and server URL.
func (c Client) checkTenantAuthor(tenant string, author tenantAuthor, definition spec.Spec, markers []journal.Resource) ([]journal.Resource, error) {
	if len(definition.Tools) > 0 {
		return nil, denied("tools: publishing a Spec with host tools also needs the operator role")
	}
	current := c.host.Planes.Policy()
	own := author.own
	exempt := author.exempt
	if definition.Model.ExtraBody != "" && policy.LimitsCost(spec.Limits{}, current.Budget(tenant)) {
		return nil, denied("model.extra_body can select surcharges that the tenant's max_cost does not count; publishing it also needs the operator role")
	}
	for i, agent := range definition.Agents {
		if err := exempt.CheckAgent(agent.Name); err != nil {
			return nil, inField(fmt.Sprintf("agents[%d].name", i), err)
		}
	}
	for i, server := range definition.MCPServers {
		if c.host.Planes.IsHostServer(server.Address()) {
			return nil, denied("%s: publishing a Spec with a host server also needs the operator role", definition.ServerField(i))
		}
		use, err := policy.UseOfServer(tenant, server)
		if err = cmp.Or(err, current.CheckAlias(use), exempt.CheckAlias(server.Name)); err != nil {
			return nil, inField(definition.ServerField(i)+".name", err)
		}
		if server.Identity {
			if err := current.CheckIdentity(use); err != nil {
				return nil, inField(definition.ServerField(i)+".identity", err)
			}
		}
		for _, name := range append(use.Secrets, use.Credential) {
			if name == "" {
				continue
			}
			if !own[name] && !current.Binds(tenant, name) {
				return nil, denied("%s: credential %s is not a secret that the tenant's admin has stored; "+
					"store it first, or have an operator list this URL for it in the tenant's credentials setting", definition.ServerField(i), secretname.Quote(name))
			}
			marker := registry.SecretUse(tenant, name, use.URL)
			if !author.marked[marker.ResourceKey] && c.host.Get(marker.ResourceKey) == nil {
				author.marked[marker.ResourceKey] = true
				markers = append(markers, marker)
			}
		}
		if err := c.checkLentAlias(author, server, use); err != nil {
			return nil, inField(definition.ServerField(i)+".name", err)
		}
	}
	return markers, nil
}

func (c Client) checkReferences(definition spec.Spec) error {
	for i, candidate := range definition.Model.Candidates() {
		if _, known := c.host.Config.Models[candidate.Endpoint]; !known && candidate.Endpoint != "" {
			return invalid("%s: unknown model endpoint %q; only the operator's configuration can define one", endpointField(i), candidate.Endpoint)
		}
	}
	for i, server := range definition.MCPServers {
		if server.Launcher == "" || c.host.Planes.IsHostServer(server.Address()) {
			continue
		}
		if _, known := c.host.Config.Launchers[server.Launcher]; !known {
			return invalid("mcp_servers[%d].launcher: unknown launcher %q; only the operator's configuration can define one", i, server.Launcher)
		}
	}
	return nil
}

func endpointField(candidate int) string {
	if candidate == 0 {
		return "model.endpoint"
	}
	return fmt.Sprintf("model.fallback[%d].endpoint", candidate-1)
}

func inField(field string, err error) error {
	return failure.New(failure.KindOf(err), field+": "+err.Error(), err)
}
