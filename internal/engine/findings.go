package engine

import (
	"context"
	"fmt"

	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// ToolWarnings describes the probable mistakes in a result of [Engine.Tools], such as a rule that matches no tool.
func (e *Engine) ToolWarnings(scope messages.Scope, resolved *offer.Offer) (warnings []string) {
	for _, finding := range e.findings(scope, resolved) {
		warnings = append(warnings, finding.Text)
	}
	return warnings
}

// AgentWarnings lists the tools of agent, which is the Spec of root or of one of its sub-agents, and returns their
// [Engine.ToolWarnings]. A server that cannot be listed gets a warning too.
func (e *Engine) AgentWarnings(ctx context.Context, scope messages.Scope, root spec.Version, agent spec.Spec) (warnings []string, _ error) {
	if err := e.Planes.AdmitSpec(scope.Tenant, root.Name()); err != nil {
		return nil, err
	}
	servers := e.servers(ctx, scope, root, agent.MCPServers, listOptions{})
	for _, server := range servers {
		if server.Unreachable != nil {
			warnings = append(warnings, fmt.Sprintf("the settings were not compared with the tools of the server %s: %v", server.Alias, server.Unreachable))
		}
	}
	resolved, err := e.offer(scope, nil, servers, agent, offer.AgentTools(agent)...)
	if err != nil {
		return warnings, err
	}
	return append(warnings, e.ToolWarnings(scope, resolved)...), nil
}

// ProbeWarnings returns the [Engine.ToolWarnings] about one of an agent's servers, given a successful probe of it. It contacts
// no server.
func (e *Engine) ProbeWarnings(scope messages.Scope, agent spec.Spec, alias string, probed *Probed) (warnings []string) {
	servers := make([]offer.Server, len(agent.MCPServers))
	for i, declared := range agent.MCPServers {
		servers[i] = offer.ServerOf(declared)
		servers[i].Tenant = e.Planes.Grant(scope.Tenant, declared.Name)
		if declared.Name == alias {
			servers[i].Description = e.Planes.Describe(scope, alias)
			servers[i].Snapshot = e.Targets.Pins.Review(probed.target, probed.Snapshot)
		}
	}
	resolved, err := e.offer(scope, nil, servers, agent, offer.AgentTools(agent)...)
	if err != nil {
		return append(probed.Warnings, "a Run would fail: "+err.Error())
	}
	for _, finding := range e.findings(scope, resolved) {
		if finding.Server == alias {
			warnings = append(warnings, finding.Text)
		}
	}
	return warnings
}

func (e *Engine) findings(scope messages.Scope, resolved *offer.Offer) []offer.Finding {
	return resolved.Findings(offer.Settings{
		Rules:      e.Gate(scope.Tenant),
		IsHostTool: func(name string) bool { return len(e.hosts.Offered([]string{name})) > 0 },
		Scope:      scope,
	})
}
