package preflight

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/tenant/pins"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// specFile is a valid Spec that the check has read.
type specFile struct {
	path    string
	version spec.Version
}

// compareWithServers lists the tools of the Specs' servers, and warns about the settings that do not fit them. d is nil if
// there is no configuration.
func (c *checker) compareWithServers(ctx context.Context, d *deployment.Deployment) {
	runtime, scope, err := c.options.Start(ctx, d)
	if err != nil {
		c.Results = append(c.Results, Result{Err: err})
		return
	}
	defer runtime.Shutdown()
	for _, file := range c.files {
		for _, member := range members(file.path+": ", file.version, 0) {
			warnings, err := runtime.Engine.AgentWarnings(ctx, scope, file.version, member.Spec)
			for _, text := range warnings {
				c.warn("%s%s", member.prefix, text)
			}
			if err != nil {
				c.warn("%sthe settings were not compared with the tools: %v", member.prefix, err)
				break
			}
		}
	}
}

// compareWithPins is like compareWithServers, but takes the tools from the pins file, so it needs no network. It can therefore
// try every tenant. Most findings are the same for all of them, and are reported once.
func (c *checker) compareWithPins(d *deployment.Deployment, pinned *pins.Set, found stored) {
	process, compileErr := gate.Compile(d.Config.ApprovalRules())
	policies, policyErr := d.Policy()
	if compileErr != nil || policyErr != nil { // checkConfig has reported those
		return
	}
	var resources []journal.Resource
	for tenant, data := range found.policies {
		resources = append(resources, journal.Resource{ResourceKey: journal.ResourceKey{Kind: registry.KindTenant, Tenant: tenant}, Data: data})
	}
	policies = registry.UpdatePolicy(policies, resources, true, zap.NewNop())
	tenants := policies.Names()
	if len(tenants) == 0 {
		tenants = []string{policy.Unlisted}
	}
	hostTools := c.options.Host.ToolNames()
	for _, version := range c.specs {
		hostTools = append(hostTools, version.Spec().Tools...)
	}
	isHostTool := func(name string) bool { return slices.Contains(hostTools, name) }

	for _, file := range c.files {
		for _, member := range members(file.path+": ", file.version, 0) {
			servers := pinnedServers(member.MCPServers, pinned)
			reported := map[string]bool{}
			for _, group := range groupTenants(policies, process, tenants, file.version.Name(), servers) {
				for i := range servers {
					servers[i].Tenant = policies.Tools(group.tenant, servers[i].Alias)
				}
				for _, finding := range findingsOf(member.Spec, servers, group.rules, isHostTool) {
					if finding.Server != "" && !reported[finding.Text] {
						reported[finding.Text] = true
						c.warn("%saccording to the pins, %s", member.prefix, finding.Text)
					}
				}
			}
		}
	}
}

// tenantGroup describes the tenants that are offered the same tools of a Spec.
type tenantGroup struct {
	// tenant is the first of them. rules holds its rules, followed by those of the others that have rules of their own.
	tenant string
	rules  []gate.Rules
}

// groupTenants groups the tenants that may use a Spec. Resolving its tools takes milliseconds, and most tenants of a large
// deployment have the same few settings.
func groupTenants(policies *policy.Policy, process *gate.Settings, tenants []string, specName string, servers []offer.Server) (groups []*tenantGroup) {
	type key struct {
		grants string
		bind   *gate.BindList
	}
	byKey := map[key]*tenantGroup{}
	for _, tenant := range tenants {
		if policies.CheckSpec(tenant, specName) != nil {
			continue
		}
		var grants strings.Builder
		for _, server := range servers {
			grant := policies.Tools(tenant, server.Alias)
			fmt.Fprintf(&grants, "%t %q\n", grant.IsAll(), grant.Patterns())
		}
		rules := policies.Gate(process, tenant)
		own := key{grants.String(), rules.TenantBind}
		group := byKey[own]
		if group == nil {
			group = &tenantGroup{tenant: tenant}
			byKey[own] = group
			groups = append(groups, group)
		}
		if len(group.rules) == 0 || rules.Tenant != nil {
			group.rules = append(group.rules, rules)
		}
	}
	return groups
}

// findingsOf returns the findings for each of a [tenantGroup]'s rules. It returns nothing if the names of the tools conflict,
// which a Run and "runtime tools" report as an error.
func findingsOf(agent spec.Spec, servers []offer.Server, rules []gate.Rules, isHostTool func(name string) bool) []offer.Finding {
	settings := offer.Settings{Rules: withAllValues(rules[0]), IsHostTool: isHostTool}
	resolved, err := offer.ResolveBound(nil, servers, offer.AgentTools(agent), 0, settings.Rules.Bindings())
	if err != nil {
		return nil
	}
	findings := resolved.Findings(settings)
	known := resolved.KnownTools(isHostTool, false)
	known.List = sync.OnceValue(known.List)
	for _, other := range rules[1:] { // only the findings about rules can differ
		for _, mismatch := range other.Unmatched(known) {
			unmatched := warning.RuleUnmatched.New(mismatch.Text, "%s", mismatch.Text)
			findings = append(findings, offer.Finding{Warning: unmatched, Server: mismatch.Server})
		}
	}
	return findings
}

// pinnedServers returns a Spec's servers with their pinned tools. One that has no pins appears unreachable.
func pinnedServers(declared []spec.Server, pinned *pins.Set) []offer.Server {
	servers := make([]offer.Server, len(declared))
	for i, server := range declared {
		servers[i] = offer.ServerOf(server)
		if own := pinned.For(addressOf(server)); own != nil {
			servers[i].Snapshot = own.Snapshot()
		}
	}
	return servers
}

// withAllValues returns rules whose tenant has every value that a binding reads. [valueWarnings] reports a missing value once,
// whereas the findings would report it for each tool.
func withAllValues(rules gate.Rules) gate.Rules {
	values := map[string]any{}
	rules.TenantValues = nil
	for missing := rules.Bindings().MissingValues(); len(missing) > 0; missing = rules.Bindings().MissingValues() {
		for _, value := range missing {
			values[value.Name] = "any"
		}
		compiled, problems := gate.CompileValues("$", values)
		if len(problems) > 0 {
			break
		}
		rules.TenantValues = compiled
	}
	return rules
}

// warnAboutMovedServers finds the servers that have probably lost their pins because their URL has changed, as from /sse to /mcp.
// Such a server has no pins, while the file has an entry for its host that no Spec uses.
func (c *checker) warnAboutMovedServers(pinned *pins.Set, found stored) {
	versions := slices.Clone(c.roots)
	for _, own := range found.specs {
		versions = append(versions, own...)
	}
	var used []*pins.Server
	for _, version := range versions {
		for _, member := range members("", version, 0) {
			for _, server := range member.MCPServers {
				used = append(used, pins.Listed(addressOf(server), "", nil))
			}
		}
	}
	unused := pinned.Dropped(pins.NewSet(used...))
	for _, file := range c.files {
		for _, member := range members(file.path+": ", file.version, 0) {
			for _, server := range member.MCPServers {
				address := addressOf(server)
				i := slices.IndexFunc(unused, func(other string) bool { return haveSameHost(address, other) })
				if i >= 0 && pinned.For(address) == nil {
					c.warn("%sthe server %s is not pinned, but %s is, which no checked Spec uses; if the server has moved, pin it again with: runtime pin",
						member.prefix, server.Name, unused[i])
				}
			}
		}
	}
}

func addressOf(server spec.Server) string {
	address, _ := messages.CanonicalAddress(server.Address()) // the Spec is valid
	return address
}

// haveSameHost is false for the addresses of launchers, which have no host.
func haveSameHost(a, b string) bool {
	first, firstErr := url.Parse(a)
	second, secondErr := url.Parse(b)
	return firstErr == nil && secondErr == nil && first.Host != "" && first.Host == second.Host
}
