package admin

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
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
	if tenant != Platform {
		if err := c.checkSpecPolicy(tenant, definition); err != nil {
			return nil, err
		}
	}
	switch shared := c.findSpec(Platform, definition.Name); {
	case shared.Source == SourceFile:
		return nil, readOnly("Spec", definition.Name)
	case shared.Source == SourceStore && tenant != Platform:
		return nil, conflict("name %q belongs to a platform Spec; choose another name", definition.Name)
	}
	if !c.isOperator() {
		if markers, err = c.checkTenantAuthor(tenant, definition); err != nil {
			return nil, err
		}
	}
	return markers, cmp.Or(c.checkReferences(definition), c.host.Register(version))
}

func (c Client) checkSpecPolicy(tenant string, definition spec.Spec) error {
	current := c.host.Planes.Policy()
	if err := current.CheckSpec(tenant, definition.Name); err != nil {
		return inField("name", err)
	}
	for i, candidate := range definition.Model.Candidates() {
		if _, err := current.CheckModel(tenant, candidate.Endpoint); err != nil {
			return inField(endpointField(i), err)
		}
	}
	for i, server := range definition.MCPServers {
		use, err := policy.UseOfServer(tenant, server)
		if err = cmp.Or(err, current.Check(use)); err != nil && (!c.isOperator() || !errors.Is(err, policy.ErrServerClosed)) {
			return inField(fmt.Sprintf("mcp_servers[%d]", i), err)
		}
	}
	return nil
}

// checkTenantAuthor applies the additional restrictions for a Spec whose publisher is not an operator. It
// returns a marker resource for each new pair of secret and server URL.
func (c Client) checkTenantAuthor(tenant string, definition spec.Spec) (markers []journal.Resource, err error) {
	if len(definition.Tools) > 0 {
		return nil, denied("tools: publishing a Spec with host tools also needs the operator role")
	}
	current, own := c.host.Planes.Policy(), map[string]bool{}
	if definition.Model.ExtraBody != "" && policy.LimitsCost(spec.Limits{}, current.Budget(tenant)) {
		return nil, denied("model.extra_body can select surcharges that the tenant's max_cost does not count; publishing it also needs the operator role")
	}
	for _, entry := range c.host.List(registry.KindSecret, tenant) {
		own[entry.Name] = own[entry.Name] || entry.Secret.ByTenant
	}
	for i, server := range definition.MCPServers {
		use, err := policy.UseOfServer(tenant, server)
		if err = cmp.Or(err, current.CheckAlias(use)); err != nil {
			return nil, inField(fmt.Sprintf("mcp_servers[%d].name", i), err)
		}
		for _, name := range append(use.Secrets, use.Credential) {
			if name == "" {
				continue
			}
			if !own[name] && !current.Binds(tenant, name) {
				return nil, denied("mcp_servers[%d]: credential %q is not a secret that the tenant's admin has stored; "+
					"store it first, or have an operator list this URL for it in the tenant's credentials setting", i, name)
			}
			if marker := registry.SecretUse(tenant, name, use.URL); c.host.Get(marker.ResourceKey) == nil {
				markers = append(markers, marker)
			}
		}
	}
	if len(markers) > 0 {
		err = c.checkQuota(markers[0].ResourceKey)
	}
	return markers, err
}

func (c Client) checkReferences(definition spec.Spec) error {
	for i, candidate := range definition.Model.Candidates() {
		if _, known := c.host.Config.Models[candidate.Endpoint]; !known && candidate.Endpoint != "" {
			return invalid("%s: unknown model endpoint %q; only the operator's configuration can define one", endpointField(i), candidate.Endpoint)
		}
	}
	for i, server := range definition.MCPServers {
		if _, known := c.host.Config.Launchers[server.Launcher]; !known && server.Launcher != "" {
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
