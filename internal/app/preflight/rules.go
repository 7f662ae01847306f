package preflight

import (
	"bytes"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/config"
	"github.com/psych-systems/psych-go/internal/base/envref"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

func (c *checker) warnAboutSpec(path string, s spec.Spec) {
	values := []string{s.Model.Model}
	for _, server := range s.MCPServers {
		values = append(values, server.URL)
		for _, header := range server.Headers {
			values = append(values, header.Value)
		}
		for _, pattern := range server.Allow {
			if strings.HasPrefix(pattern, narrow.Prefix(server.Name)) {
				c.warn("%s: allow pattern %q probably matches nothing; omit the prefix %q", path, pattern, narrow.Prefix(server.Name))
			}
		}
	}
	if slices.ContainsFunc(values, envref.Contains) {
		c.warn("%s: a model, URL or header contains ${...}, which is sent literally; Specs do not expand variables", path)
	}
	if s.CodeExecution != nil {
		c.warnUnmatched(path+": code_execution.bindings", s.CodeExecution.Bindings, "tool of the Spec",
			func(pattern string) bool { return canMatchTool(pattern, s, matchesPublicName) })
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
func (c *checker) warnAboutRules(deployed config.Config) {
	for _, pattern := range deployed.Approvals.Always {
		if narrow.Of(deployed.Approvals.Never...).Permits(pattern) {
			c.warn("approvals.always: %q has no effect because approvals.never takes precedence", pattern)
		}
	}
	endpoints := append(keys(deployed.Models), policy.DefaultModel)
	for _, name := range keys(deployed.Tenants) {
		c.warnUnmatched("tenants."+name+".models", deployed.Tenants[name].Models, "model endpoint", matchesAny(endpoints))
	}
	c.warnAboutGate(deployed)
	if len(c.specs) > 0 {
		c.warnAboutUnusedRules(deployed)
	}
}

func (c *checker) warnAboutUnusedRules(deployed config.Config) {
	var names, aliases, urls, launcherSecrets []string
	for _, version := range c.specs {
		names = append(names, version.Spec().Name)
		for _, server := range version.Spec().MCPServers {
			aliases, urls = append(aliases, server.Name), append(urls, canonical(server.URL))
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
	c.warnUnmatchedTools("approvals.always", deployed.Approvals.Always, gate.Tool.MayBe)
	c.warnUnmatchedTools("approvals.never", deployed.Approvals.Never, gate.Tool.Is)
	c.warnUnmatched("authorization", keys(deployed.Authorization), server, func(url string) bool { return slices.Contains(urls, canonical(url)) })
	for _, name := range keys(deployed.Tenants) {
		field, tenant := "tenants."+name, deployed.Tenants[name]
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

// canMatchTool reports whether a pattern of public or full names could match a tool that the Spec permits, whatever
// tools its servers have.
func canMatchTool(pattern string, s spec.Spec, matches matcher) bool {
	if narrow.Reserved(pattern) || matchesAny(s.Tools)(pattern) {
		return true
	}
	if s.AskUser && narrow.Match(pattern, spec.AskUser) || slices.ContainsFunc(s.Agents, func(agent spec.Agent) bool { return narrow.Match(pattern, agent.Name) }) {
		return true
	}
	return slices.ContainsFunc(s.MCPServers, func(server spec.Server) bool {
		prefix := narrow.Prefix(server.Name)
		if len(server.Allow) == 0 {
			return narrow.CanBeOf(pattern, server.Name) || narrow.Match(pattern, prefix)
		}
		return slices.ContainsFunc(server.Allow, func(allowed string) bool {
			stem, open := strings.CutSuffix(allowed, "*")
			if !open {
				return matches(gate.NewTool(narrow.PublicName(server.Name, allowed), server.Name, allowed, ""), pattern)
			}
			stem = prefix + strings.TrimSuffix(narrow.Prefix(stem), "__") // with illegal characters replaced
			shortened := narrow.CanBeOf(pattern, server.Name) && !strings.HasPrefix(pattern, prefix)
			return strings.HasPrefix(pattern, stem) || narrow.Match(pattern, stem) || shortened
		})
	})
}
