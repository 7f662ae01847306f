package preflight

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// findings lists the conflicts between a valid Spec and a valid configuration.
type findings struct {
	// conflicts affect every user of the Spec, or indicate a mistake.
	conflicts []string
	// notes affect one tenant, which may never use the Spec.
	notes []string
	// prefix starts each new message.
	prefix string
}

// member is one Spec of a tree.
type member struct {
	spec.Spec
	// prefix names a sub-agent at the start of a message. It is "" for the root.
	prefix string
}

// members returns a Spec and those of its sub-agents. A Spec without a cost limit gets that of the Spec above it.
func members(prefix string, version spec.Version, maxCost float64) []member {
	definition := version.Spec()
	definition.Limits.MaxCost = cmp.Or(definition.Limits.MaxCost, maxCost)
	found := []member{{definition, prefix}}
	for _, agent := range definition.Agents {
		child, _ := version.Agent(agent.Name)
		found = append(found, members(prefix+"agent "+agent.Name+": ", child, definition.Limits.MaxCost)...)
	}
	return found
}

// checkPolicy checks a Spec and its sub-agents against a configuration, without DNS lookups.
func checkPolicy(version spec.Version, d *deployment.Deployment) (findings, error) {
	options := d.Options()
	var found findings
	policies := map[string]egress.Policy{}
	for name, tenant := range options.Tenants {
		policies[name] = egress.Policy{DenyHosts: tenant.DenyHosts}
	}
	rules, err := policy.New(options.Tenants)
	if err != nil {
		return found, err
	}
	out, err := egress.New(egress.Options{Policy: options.Egress, Tenants: policies, FromFile: true})
	if err != nil {
		return found, err
	}
	defer out.Close()
	var tenants []string
	for _, name := range slices.Sorted(maps.Keys(options.Tenants)) {
		if err := rules.CheckSpec(name, version.Name()); err != nil {
			found.note("%v", err)
			continue
		}
		tenants = append(tenants, name)
	}
	for _, member := range members("", version, 0) {
		found.prefix = member.prefix
		found.checkPrices(member.Spec, options, tenants)
		found.checkServers(member.MCPServers, d, out, rules, tenants)
		for _, model := range member.Model.Candidates() {
			if _, known := d.Config.Models[model.Endpoint]; model.Endpoint != "" && !known {
				found.conflict("model endpoint %q is not defined under models", model.Endpoint)
			}
		}
	}
	return found, nil
}

// checkServers checks that the servers can be reached, and that the tenants permit them.
func (j *findings) checkServers(servers []spec.Server, d *deployment.Deployment, out *egress.Egress, rules *policy.Policy, tenants []string) {
	options := d.Options()
	for _, server := range servers {
		remote := server.Launcher == ""
		if _, defined := d.Config.Launchers[server.Launcher]; !remote && !defined {
			j.conflict("launcher %q is not defined under launchers", server.Launcher)
			continue
		}
		if server.Identity {
			if err := d.CheckIdentity(); err != nil {
				j.conflict("server %q: %v", server.Name, err)
			}
		}
		if err := out.Judge("", server.URL); remote && err != nil {
			j.conflict("the server %q can never be reached: %v", server.Name, err)
			continue
		}
		if !remote && len(options.Tenants) == 0 {
			j.note("no tenant is granted launcher %q; list it in tenants.NAME.launchers", server.Launcher)
		}
		for _, name := range tenants {
			if err := out.Judge(name, server.URL); remote && err != nil {
				j.note("the tenant %s can never reach the server %q: %v", name, server.Name, err)
			}
			j.checkTenant(rules, name, options.Tenants[name], server)
		}
	}
}

// checkTenant checks one server against one tenant's policy.
func (j *findings) checkTenant(rules *policy.Policy, name string, tenant policy.Tenant, server spec.Server) {
	use, err := policy.UseOfServer(name, server)
	if err == nil {
		err = rules.Check(use)
	}
	switch {
	case errors.Is(err, policy.ErrAliasReserved):
		j.conflict("the tenant %s reserves the server alias %q for %s, but the Spec uses it for %s",
			name, server.Name, tenant.Servers[server.Name], server.Address())
	case err != nil && !errors.Is(err, policy.ErrServerClosed):
		j.note("%v", err)
	}
	permits := rules.Tools(name, server.Name)
	if permits.Equal(narrow.None()) {
		j.note("the tenant %s permits no tool of the server %q", name, server.Name)
		return
	}
	for _, tool := range server.Allow {
		if strings.HasSuffix(tool, "*") {
			continue
		}
		planes := narrow.Planes{Tenant: permits, Spec: server.Grant(), Reachable: true}
		if ok, plane := narrow.Callable(tool, planes); !ok {
			j.note("%s can never be called for the tenant %s: the %s does not permit it",
				narrow.PublicName(server.Name, tool), name, plane)
		}
	}
}

func (j *findings) conflict(format string, args ...any) {
	j.conflicts = append(j.conflicts, j.prefix+fmt.Sprintf(format, args...))
}

func (j *findings) note(format string, args ...any) {
	j.notes = append(j.notes, j.prefix+fmt.Sprintf(format, args...))
}
