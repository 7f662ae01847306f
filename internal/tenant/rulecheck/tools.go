package rulecheck

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// tool is a tool that may be called or, if its name ends in "*", all tools with that prefix.
type tool struct {
	kind narrow.Kind
	// name is the server's own name for a server's tool, and otherwise the public name.
	name string
	// server is "" if the tool has no server, or if it may have any.
	server string
}

// Tools is a set of tools that may be called.
type Tools struct {
	all []tool
	// known means that the tools are those of Specs.
	known bool
	// skills holds the names of the Specs' skills.
	skills map[string]bool
	// specs holds the names of the Specs.
	specs []string
}

// ToolsOf returns the tools of Specs, without those of their sub-agents. If permitted is not nil, it restricts each
// server's tools. Without Specs, the result has every tool that a Spec could have.
func ToolsOf(specs []spec.Spec, permitted func(alias string) narrow.Grant) Tools {
	tools := Tools{known: len(specs) > 0, skills: map[string]bool{}}
	seen := map[tool]bool{}
	add := func(tool tool) {
		if !seen[tool] {
			seen[tool] = true
			tools.all = append(tools.all, tool)
		}
	}
	// The servers that share an alias are merged, so that the tenant's patterns for it are read once.
	var servers []tool
	own := map[tool][]string{}
	for _, definition := range specs {
		tools.specs = append(tools.specs, definition.Name)
		for name, kind := range definition.ToolKinds() {
			if !toolkind.Get(kind).Remote {
				add(tool{kind: kind, name: name})
			}
		}
		for _, skill := range definition.Skills {
			tools.skills[skill.Name] = true
		}
		for _, server := range definition.MCPServers {
			key := tool{kind: server.Kind(), server: server.Name}
			if own[key] == nil {
				servers = append(servers, key)
			}
			own[key] = append(own[key], ownNames(server)...)
		}
	}
	for _, server := range servers {
		for _, name := range permittedNames(server.server, own[server], permitted) {
			add(tool{server.kind, name, server.server})
		}
	}
	if !tools.known {
		tools.all = anyTools()
	}
	return tools
}

func anyTools() (tools []tool) {
	for _, row := range toolkind.Table {
		for _, name := range orAll(row.Patterns()) {
			tools = append(tools, tool{kind: row.Kind, name: name})
		}
	}
	return tools
}

// ownNames returns the patterns of the server's own tool names that its Spec permits.
func ownNames(server spec.Server) []string {
	if server.Kind() == toolkind.Peer {
		return []string{toolcall.PeerTool}
	}
	return orAll(server.Allow)
}

// permittedNames returns the patterns of the tool names that both own and the tenant permit.
func permittedNames(alias string, own []string, permitted func(alias string) narrow.Grant) (names []string) {
	if permitted == nil || permitted(alias).IsAll() {
		return own
	}
	// A pattern that matches another pattern as if it were a name covers all of its names.
	tenant := permitted(alias)
	grant := narrow.Of(own...)
	names = slices.DeleteFunc(slices.Clone(own), func(name string) bool { return !tenant.Permits(name) })
	return append(names, slices.DeleteFunc(slices.Clone(tenant.Patterns()), func(other string) bool { return !grant.Permits(other) })...)
}

func orAll(patterns []string) []string {
	if len(patterns) == 0 {
		return []string{"*"}
	}
	return patterns
}

// Matcher is [gate.Tool.Is] for a pattern that permits calls, or [gate.Tool.MayBe] for one that restricts them.
type Matcher func(gate.Tool, string) bool

// CanMatch reports whether a pattern could match one of the tools, whatever tools their servers have.
func (t Tools) CanMatch(pattern string, matches Matcher) bool {
	return slices.ContainsFunc(t.all, func(tool tool) bool { return tool.canMatch(pattern, matches) })
}

func (t tool) byName() bool { return toolkind.Get(t.kind).Gate == toolkind.ByName }

func (t tool) canMatch(pattern string, matches Matcher) bool {
	stem, open := strings.CutSuffix(t.name, "*")
	switch {
	case toolkind.Reserved(pattern):
		return t.server == "" && t.name == pattern
	case t.server == "" && toolkind.Get(t.kind).Remote:
		return strings.HasSuffix(pattern, "*") || strings.Contains(pattern, "__")
	case t.server == "":
		return narrow.Match(pattern, t.name) || narrow.Match(t.name, pattern)
	case !open:
		return matches(gate.NewTool(narrow.PublicName(t.server, t.name), t.server, t.name, ""), pattern)
	}
	prefix := narrow.Prefix(t.server)
	stem = prefix + strings.TrimSuffix(narrow.Prefix(stem), "__") // with illegal characters replaced
	shortened := narrow.CanBeOf(pattern, t.server) && !strings.HasPrefix(pattern, prefix)
	return strings.HasPrefix(pattern, stem) || narrow.Match(pattern, stem) || shortened
}

// classes returns the classes that the tool may have.
func (t tool) classes() []narrow.Class {
	row := toolkind.Get(t.kind)
	if builtIn, owner := toolkind.BuiltIn(t.name); owner == row {
		return []narrow.Class{builtIn.Class}
	}
	if row.Class != "" {
		return []narrow.Class{row.Class}
	}
	return allClasses
}

var allClasses = []narrow.Class{narrow.ReadOnly, narrow.Write, narrow.Destructive}

// variables returns the variables of a condition that are known for a call of the tool.
func (t tool) variables(class narrow.Class) map[string]string {
	known := map[string]string{"tool.kind": string(t.kind), "tool.class": string(class)}
	remote := toolkind.Get(t.kind).Remote
	if t.server != "" || !remote {
		known["tool.server"] = t.server
	}
	if !remote && !strings.HasSuffix(t.name, "*") { // a server may spell a name in several ways
		known["tool"] = t.name
		known["tool.name"] = t.name
	}
	return known
}
