package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// Bindings returns the bindings that currently apply to a tenant's calls.
func (p *Planes) Bindings(tenant string) gate.Bindings {
	process := &gate.Settings{}
	if p.Approvals != nil {
		process = p.Approvals()
	}
	return p.Policy().Gate(process, tenant).Bindings()
}

// BindWidenings describes each argument that is no longer bound for some tool, or whose expression has changed. It also
// describes each tool that may newly lack the argument.
func BindWidenings(old, now []approval.Binding) []string {
	var c changes
	for _, binding := range old {
		for _, name := range keysOf(binding.Arguments) {
			// kept holds the new bindings that give the argument the same value.
			kept := slices.DeleteFunc(slices.Clone(now), func(other approval.Binding) bool { return other.Arguments[name] != binding.Arguments[name] })
			for _, pattern := range binding.Tools {
				c.bound(name, pattern, binding.Except, kept)
			}
		}
	}
	slices.Sort(c)
	return slices.Compact(c)
}

// bound adds the changes to one argument of the tools that a pattern matches. oldExcept holds their earlier exceptions.
func (c *changes) bound(name, pattern string, oldExcept []string, kept []approval.Binding) {
	covers := func(patterns []string, pattern string) bool {
		return slices.ContainsFunc(patterns, func(own string) bool { return narrow.Match(own, pattern) })
	}
	i := slices.IndexFunc(kept, func(binding approval.Binding) bool { return covers(binding.Tools, pattern) })
	if i < 0 {
		c.add("bind: the argument %s of %s was removed or changed", name, pattern)
		return
	}
	for _, excepted := range kept[i].Except {
		overlaps := narrow.Match(pattern, excepted) || narrow.Match(excepted, pattern)
		if overlaps && !covers(oldExcept, excepted) {
			c.add("bind: %s may now lack the argument %s", excepted, name)
		}
	}
}

// NamedServer is an alias that a Spec or a reservation gives to a server.
type NamedServer struct {
	Alias string
	// Site is the result of [siteOf] for the server's address.
	Site string
}

// NamedServers returns the servers and peers of a Version and of its sub-agents.
func NamedServers(version spec.Version) (named []NamedServer) {
	for _, agent := range version.Tree() {
		for _, server := range agent.Spec().MCPServers {
			named = append(named, NameOf(server))
		}
	}
	return named
}

// NameOf returns the alias and the site of a valid Spec's server.
func NameOf(server spec.Server) NamedServer {
	use, _ := UseOfServer("", server) // its URL is valid
	return NamedServer{server.Name, siteOf(use.URL)}
}

// ReservedServers returns the aliases that a tenant's policy reserves, and those that [Unlisted] does.
func (p *Policy) ReservedServers(tenant string) (named []NamedServer) {
	for _, r := range [...]*rules{p.rulesOf(tenant), p.rulesOf(Unlisted)} {
		for _, alias := range slices.Sorted(maps.Keys(r.servers)) {
			named = append(named, NamedServer{alias, siteOf(r.servers[alias])})
		}
	}
	return named
}

// mayBeAliasOf reports whether s may be the other server under another alias. As for a reserved alias, nested paths count as
// one server.
func (s NamedServer) mayBeAliasOf(other NamedServer) bool {
	return s.Alias != other.Alias && (strings.HasPrefix(s.Site, other.Site) || strings.HasPrefix(other.Site, s.Site))
}

// CheckAdminsAlias is a further check for an alias that a tenant's admin has chosen. It fails if the alias would give one
// of known the bindings that were meant for another server, such as a value that the admin can choose.
func CheckAdminsAlias(bindings gate.Bindings, server NamedServer, known []NamedServer) error {
	for _, other := range known {
		if server.mayBeAliasOf(other) && bindings.Differs(server.Alias, other.Alias) != "" {
			return deniedBySetting(nil, fmt.Sprintf("server %q may not be used", server.Alias), fmt.Sprintf(
				": its address may reach the server %q, for which bind has other values or exceptions; "+
					"use that alias, or have an operator reserve this one in the tenant's servers setting", other.Alias))
		}
	}
	return nil
}

// CheckBoundAlias fails if a server may be one of known, and its own alias would escape a binding of that one.
func CheckBoundAlias(bindings gate.Bindings, server NamedServer, known []NamedServer) error {
	for _, other := range known {
		if !server.mayBeAliasOf(other) {
			continue
		}
		if pattern, missing := bindings.Escapes(server.Alias, other.Alias); pattern != "" {
			return deniedBySetting(nil, fmt.Sprintf("server %q may not be used", server.Alias), fmt.Sprintf(
				": its address may reach the server %q, and bind applies to %s but not to %s; use that alias, or add %[3]s to the binding's tools",
				other.Alias, pattern, missing))
		}
	}
	return nil
}
