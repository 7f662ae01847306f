package preflight

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/app/deployment"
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
}

// checkPolicy checks a Spec against a configuration, without DNS lookups.
func checkPolicy(definition spec.Spec, d *deployment.Deployment) (findings, error) {
	options := d.Options()
	var found findings
	policies, settings := map[string]egress.Policy{}, map[string]policy.Tenant{}
	for name, tenant := range options.Tenants {
		policies[name] = egress.Policy{DenyHosts: tenant.DenyHosts}
		settings[name] = policy.Tenant(tenant)
	}
	rules, err := policy.New(settings)
	if err != nil {
		return found, err
	}
	out, err := egress.New(egress.Options{Policy: options.Egress, Tenants: policies})
	if err != nil {
		return found, err
	}
	defer out.Close()
	var tenants []string
	for _, name := range slices.Sorted(maps.Keys(options.Tenants)) {
		if err := rules.CheckSpec(name, definition.Name); err != nil {
			found.note("%v", err)
			continue
		}
		tenants = append(tenants, name)
	}
	found.checkPrices(definition, options, tenants)
	for _, server := range definition.MCPServers {
		remote := server.Launcher == ""
		if _, defined := d.Config.Launchers[server.Launcher]; !remote && !defined {
			found.conflict("launcher %q is not defined under launchers", server.Launcher)
			continue
		}
		if err := out.Judge("", server.URL); remote && err != nil {
			found.conflict("the server %q can never be reached: %v", server.Name, err)
			continue
		}
		if !remote && len(options.Tenants) == 0 {
			found.note("no tenant is granted launcher %q; list it in tenants.NAME.launchers", server.Launcher)
		}
		for _, name := range tenants {
			if err := out.Judge(name, server.URL); remote && err != nil {
				found.note("the tenant %s can never reach the server %q: %v", name, server.Name, err)
			}
			found.checkTenant(rules, name, options.Tenants[name], server)
		}
	}
	return found, nil
}

// checkTenant checks one server against one tenant's policy.
func (j *findings) checkTenant(rules *policy.Policy, name string, tenant psych.Tenant, server spec.Server) {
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
	j.conflicts = append(j.conflicts, fmt.Sprintf(format, args...))
}

func (j *findings) note(format string, args ...any) {
	j.notes = append(j.notes, fmt.Sprintf(format, args...))
}
