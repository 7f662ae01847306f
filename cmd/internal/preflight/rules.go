package preflight

import (
	"bytes"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/envref"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/tenant/rulecheck"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

func (c *checker) warnAboutSpec(path string, s spec.Spec) {
	values := []string{s.Model.Model}
	var withApps []string
	for _, server := range s.MCPServers {
		if server.Apps {
			withApps = append(withApps, server.Name)
		}
		values = append(values, server.URL)
		for _, header := range server.Headers {
			values = append(values, header.Value)
		}
		for _, key := range server.SendMetadata {
			if strings.Contains(key, ",") || key != strings.TrimSpace(key) {
				c.warn("%s: send_metadata of server %s has the key %q, which probably matches nothing; list each key without commas or outer spaces",
					path, server.Name, key)
			}
		}
		for _, pattern := range server.Allow {
			if strings.HasPrefix(pattern, narrow.Prefix(server.Name)) {
				c.warn("%s: allow pattern %q probably matches nothing; omit the prefix %q", path, pattern, narrow.Prefix(server.Name))
			}
		}
	}
	if len(withApps) > 1 {
		c.warn("%s: the servers %s all have apps: true, so a page of one can call the page tools of another; give each its own Spec",
			path, strings.Join(withApps, ", "))
	}
	if slices.ContainsFunc(values, envref.Contains) {
		c.warn("%s: a model, URL or header contains ${...}, which is sent literally; Specs do not expand variables", path)
	}
	if s.CodeExecution != nil {
		tools := rulecheck.ToolsOf([]spec.Spec{s}, nil)
		c.warnUnmatched(path+": code_execution.bindings", s.CodeExecution.Bindings, "tool of the Spec",
			func(pattern string) bool { return tools.CanMatch(pattern, matchesPublicName) })
	}
}

func (c *checker) warnUnmatched(field string, rules []string, what string, matches func(string) bool) {
	for _, rule := range rules {
		if rule != "*" && !matches(rule) {
			c.warn("%s: %q matches no %s", field, rule, what)
		}
	}
}

// warnAboutRules warns about the configuration's rules that have no effect.
func (c *checker) warnAboutRules(deployed config.Config, found stored) {
	endpoints := append(keys(deployed.Models), policy.DefaultModel)
	for _, name := range keys(deployed.Tenants) {
		c.warnUnmatched("tenants."+name+".models", deployed.Tenants[name].Models, "model endpoint", matchesAny(endpoints))
	}
	c.Warnings = append(c.Warnings, ruleWarnings(deployed, c.roots, found)...)
	c.Warnings = append(c.Warnings, valueWarnings(deployed, c.roots, found)...)
	if !c.onlySpecs() { // the author of a Spec need not have the tokens file
		c.Warnings = append(c.Warnings, groupWarnings(deployed, found)...)
	}
	for _, tenant := range keys(found.specs) {
		for _, version := range found.specs[tenant] {
			c.warnAboutWebSearch("the stored Spec "+version.Name()+" of "+tenant, version, deployed)
		}
	}
	if len(c.specs) > 0 {
		c.warnAboutUnusedRules(deployed)
	}
}

// warnAboutMisspelledTenants finds the policies that were probably meant for another tenant, which they therefore do not
// restrict. That tenant is in use and has no policy, and nothing uses the policy's own name.
func (c *checker) warnAboutMisspelledTenants(deployed config.Config, found stored) {
	inUse := slices.Compact(slices.Sorted(slices.Values(tenantsInUse(deployed, found))))
	withoutPolicy := slices.DeleteFunc(slices.Clone(inUse), func(name string) bool {
		_, isConfigured := deployed.Tenants[name]
		return isConfigured || found.policies[name] != nil
	})
	for _, name := range append(keys(deployed.Tenants), keys(found.policies)...) {
		if _, isUsed := slices.BinarySearch(inUse, name); isUsed {
			continue
		}
		if i := slices.IndexFunc(withoutPolicy, func(used string) bool { return gate.IsMisspelling(name, used) }); i >= 0 {
			c.warn("the tenant %s has no policy, but there is one for %q, which nothing uses; check its spelling", withoutPolicy[i], name)
		}
	}
}

func (c *checker) warnAboutUnusedRules(deployed config.Config) {
	var names, aliases, urls, launcherSecrets []string
	for _, version := range c.specs {
		names = append(names, version.Spec().Name)
		for _, server := range version.Spec().MCPServers {
			aliases = append(aliases, server.Name)
			urls = append(urls, canonical(server.URL))
			for _, value := range deployed.Launchers[server.Launcher].Env {
				launcherSecrets = append(launcherSecrets, value.Credential)
			}
		}
	}
	isCredential := func(name string) bool {
		return slices.Contains(launcherSecrets, name) ||
			slices.ContainsFunc(c.specs, func(v spec.Version) bool { return bytes.Contains(v.Canonical(), []byte(strconv.Quote(name))) })
	}
	const server = "server of the checked Specs"
	c.warnUnmatched("authorization", keys(deployed.Authorization), server, func(url string) bool { return slices.Contains(urls, canonical(url)) })
	for _, name := range keys(deployed.Tenants) {
		field := "tenants." + name
		tenant := deployed.Tenants[name]
		c.warnUnmatched(field+".allow", keys(tenant.Allow), server, matchesAny(aliases))
		c.warnUnmatched(field+".servers", keys(tenant.Servers), server, matchesAny(aliases))
		c.warnUnmatched(field+".describe", keys(tenant.Describe), server, matchesAny(aliases))
		c.warnUnmatched(field+".specs", tenant.Specs, "checked Spec", matchesAny(names))
		c.warnUnmatched(field+".credentials", keys(tenant.Credentials), "credential of the checked Specs", isCredential)
	}
}

func keys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func canonical(url string) string {
	url, _ = messages.CanonicalURL(url) // "" for a stdio server
	return url
}

func matchesAny(names []string) func(pattern string) bool {
	return func(pattern string) bool { return slices.ContainsFunc(names, narrow.Of(pattern).Permits) }
}

func matchesPublicName(tool gate.Tool, pattern string) bool {
	return narrow.Match(pattern, tool.Public)
}

// RuleWarnings describes the rules, labels and approval patterns of a configuration that cannot work with its Specs.
func RuleWarnings(deployed config.Config, specs []spec.Version) []string {
	return ruleWarnings(deployed, specs, stored{})
}

func ruleWarnings(deployed config.Config, files []spec.Version, found stored) []string {
	process := deployed.ApprovalRules()
	specs := slices.Clone(files)
	for _, name := range keys(found.specs) {
		specs = append(specs, found.specs[name]...)
	}
	specsOf := func(tenant string) []spec.Version {
		if tenant == registry.All {
			return specs
		}
		return slices.Concat(files, found.specs[registry.All], found.specs[tenant])
	}
	warnings := rulecheck.Process(process, specs)
	for _, name := range keys(deployed.Tenants) {
		settings := registry.TenantSettings(deployed.Tenants[name])
		warnings = append(warnings, rulecheck.Tenant("tenants."+name+".rules", name, settings, process, specsOf(name))...)
	}
	for _, name := range keys(found.policies) {
		field := "the stored policy of " + name
		settings, err := registry.DecodeTenant(found.policies[name])
		switch _, configured := deployed.Tenants[name]; {
		case configured:
			warnings = append(warnings, field+" has no effect, because the configuration defines that tenant")
		case err != nil:
			warnings = append(warnings, field+" cannot be read, so the tenant is denied: "+err.Error())
		default:
			warnings = append(warnings, rulecheck.Tenant(field, name, settings, process, specsOf(name))...)
		}
	}
	return slices.Concat(warnings, storedBindWarnings(deployed, found))
}
