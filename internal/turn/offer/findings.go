package offer

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/turn/tooldefs"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// maxNamedTools limits the withheld tools that one finding names.
const maxNamedTools = 5

// onlyAdvice takes the place of a code in a finding that is no loss to a Run.
const onlyAdvice warning.Code = ""

// Finding describes a setting that matches nothing, or tools that are withheld.
type Finding struct {
	// Warning is what a Run records. Its code is "" if the finding is only advice for an operator.
	model.Warning
	// Server is the alias of the server that the finding is about, or "" for a tool without a server.
	Server string
}

// Settings holds what [Offer.Findings] needs besides the offer, which has the Spec's settings and the verdicts of the pins.
type Settings struct {
	Rules gate.Rules
	// IsHostTool and IsPartial are as in [gate.KnownTools].
	IsHostTool func(name string) bool
	IsPartial  bool
	// Scope is the caller for whom the bound values are tried. If it is zero, they are not.
	Scope messages.Scope
	// OnlyLosses omits the advice, which a Run does not record.
	OnlyLosses bool
}

// Findings compares the settings with the tools, and says what matches nothing and what is withheld. A Run's warnings,
// "runtime check", "runtime tools" and the test of a server all show its results, so a setting that names tools is checked
// here and nowhere else. Nothing is reported about a server whose tools are unknown.
func (o *Offer) Findings(settings Settings) []Finding {
	c := comparison{Settings: settings}
	for _, mismatch := range settings.Rules.Unmatched(o.KnownTools(settings.IsHostTool, settings.IsPartial)) {
		c.add(warning.RuleUnmatched, mismatch.Server, mismatch.Text, "%s", mismatch.Text)
	}
	for i := range o.servers {
		server := &o.servers[i]
		if server.Snapshot.GetEtag() == "" { // the server is unreachable, or closed for the tenant
			continue
		}
		if !settings.IsPartial {
			c.checkAllow(server)
			c.checkOverrides(server)
		}
		c.checkPins(server)
		c.checkList(server)
	}
	c.checkBindings(o)
	return c.findings
}

// KnownTools describes the offer's tools to the gate. The arguments are copied to the result.
func (o *Offer) KnownTools(isHostTool func(name string) bool, isPartial bool) gate.KnownTools {
	return gate.KnownTools{
		Servers:    o.Servers,
		IsHostTool: isHostTool,
		IsPartial:  isPartial,
		List: func() (tools []gate.Tool) {
			for _, tool := range slices.Concat(o.Explain(), o.AppTools()) {
				tools = append(tools, gate.NewTool(tool.Name, tool.Server, tool.Tool, ""))
			}
			return tools
		},
		Find: func(public string) (string, []byte) {
			tool, _ := o.lookup(public)
			return tool.Server, tool.InputSchema
		},
	}
}

// ServerOf returns a server with the settings of its Spec, and no tools yet.
func ServerOf(declared spec.Server) Server {
	return Server{
		Alias:     declared.Name,
		Kind:      declared.Kind(),
		Spec:      declared.Grant(),
		Preload:   declared.Preload,
		Overrides: declared.Overrides,
		Resources: declared.Resources,
		Summary:   declared.Description,
	}
}

// comparison collects the results of [Offer.Findings].
type comparison struct {
	Settings

	findings []Finding
}

func (c *comparison) add(code warning.Code, server, subject, format string, args ...any) {
	if code != onlyAdvice || !c.OnlyLosses {
		c.findings = append(c.findings, Finding{Warning: code.New(subject, format, args...), Server: server})
	}
}

// matching returns the listed tools for whose own names matches is true.
func (s Server) matching(matches func(name string) bool) (tools []*messages.Tool) {
	for _, listed := range [...][]*messages.Tool{s.Snapshot.GetTools(), s.Snapshot.GetAppTools()} {
		for _, tool := range listed {
			if matches(tool.GetName()) {
				tools = append(tools, tool)
			}
		}
	}
	return tools
}

// checkAllow reports the exact names in the Spec's allow that the server does not list.
func (c *comparison) checkAllow(s *Server) {
	missing := slices.DeleteFunc(s.Spec.Patterns(), func(name string) bool {
		isNamed := func(listed string) bool { return listed == name }
		return strings.HasSuffix(name, "*") || len(s.matching(isNamed)) > 0
	})
	if len(missing) > 0 {
		names := strings.Join(missing, ", ")
		c.add(warning.ToolMissing, s.Alias, s.Alias+": "+names,
			"the server %s does not list these tools of its allow, so the model is not offered them: %s", s.Alias, names)
	}
}

// checkOverrides reports the overrides that match none of the server's tools or arguments, as after the server has renamed one.
// A description that does not apply protects nothing, so only an omit is a loss.
func (c *comparison) checkOverrides(s *Server) {
	if len(s.Overrides) == 0 {
		return
	}
	for _, pattern := range slices.Sorted(maps.Keys(s.Overrides)) {
		override := s.Overrides[pattern]
		if c.OnlyLosses && len(override.Omit) == 0 { // each Run would otherwise compare every description with every tool
			continue
		}
		isOverridden := func(name string) bool { return toolcall.MatchOverride(pattern, s.Alias, name) }
		if matched := s.matching(isOverridden); len(matched) > 0 {
			c.checkDescribedArguments(s, pattern, matched)
			continue
		}
		code := onlyAdvice
		text := fmt.Sprintf("the override %q matches no tool of the server %s", pattern, s.Alias)
		if len(override.Omit) > 0 {
			code = warning.OmitUnmatched
			text += ", so its omit removes nothing"
		}
		c.add(code, s.Alias, s.Alias+": "+pattern, "%s", text)
	}
}

// checkDescribedArguments reports the arguments that an override describes, and that none of the tools which it matches has.
func (c *comparison) checkDescribedArguments(s *Server, pattern string, matched []*messages.Tool) {
	if c.OnlyLosses {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(s.Overrides[pattern].Arguments)) {
		mayHave := func(tool *messages.Tool) bool {
			return tool.GetNarrowed() || tooldefs.HasArgument(tool.GetInputSchema(), name)
		}
		if !slices.ContainsFunc(matched, mayHave) {
			c.add(onlyAdvice, s.Alias, "", "the override %q of the server %s describes the argument %q, which no matching tool has", pattern, s.Alias, name)
		}
	}
}

// checkPins reports the tools that only the pins keep from the caller.
//
// Vendors add tools all the time, and an agent that lacks a new tool still has all that was reviewed. So new tools are a loss
// only if the Spec names one, or if no tool is left, as after an upgrade that renames them all.
func (c *comparison) checkPins(s *Server) {
	if len(s.unpinned) == 0 {
		return
	}
	var lost, added []string
	named := s.Spec.Patterns()
	hasNoToolLeft := !s.offersOwnTool()
	for _, tool := range s.allTools() {
		name := tool.GetName()
		if _, plane := narrow.Callable(name, s.planes()); plane != narrow.PlanePins {
			continue
		}
		hasChanged := s.unpinned[name] != toolcall.NewSincePinned
		if hasChanged || hasNoToolLeft || slices.Contains(named, name) {
			lost = append(lost, name)
		} else {
			added = append(added, name)
		}
	}
	code := onlyAdvice
	if len(lost) > 0 {
		code = warning.ToolUnpinned
	}
	names := slices.Concat(lost, added) // the text has room for only a few
	if len(names) == 0 {
		return
	}
	list := strings.Join(names[:min(len(names), maxNamedTools)], ", ")
	if more := len(names) - maxNamedTools; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	c.add(code, s.Alias, s.Alias, "pins withhold these new or changed tools of the server %s: %s; review them with: runtime pin --check", s.Alias, list)
}

// offersOwnTool reports whether the model can call a tool that the server itself lists, unlike those for its resources.
func (s Server) offersOwnTool() bool {
	return slices.ContainsFunc(s.Snapshot.GetTools(), func(tool *messages.Tool) bool {
		return s.offers(tool) && !toolOf(s, tool).ForResources
	})
}

// checkList reports the faults of the server's own list.
func (c *comparison) checkList(s *Server) {
	if c.OnlyLosses {
		return
	}
	for _, text := range s.Warnings() {
		c.add(onlyAdvice, s.Alias, "", "%s", text)
	}
}

// checkBindings reports the tools that a binding withholds, and those whose every call it would refuse.
func (c *comparison) checkBindings(o *Offer) {
	if o.bound == nil {
		return
	}
	for _, tool := range o.Explain() {
		if tool.ExcludedBy == narrow.PlaneBind {
			c.add(warning.ToolUnbound, tool.Server, tool.Name, "%s is withheld: %s", tool.Name, tool.Why)
		}
	}
	if c.OnlyLosses || c.Scope.Tenant == "" {
		return
	}
	for _, tool := range o.callable() {
		if tool.withoutBound == nil {
			continue
		}
		gated := gate.NewTool(tool.Public, tool.Server, tool.Name, tool.Class).As(tool.Kind)
		if err := c.Rules.Bindings().CheckCallable(c.Scope, gated, tool.InputSchema); err != nil {
			c.add(onlyAdvice, tool.Server, "", "%v", err)
		}
	}
}
