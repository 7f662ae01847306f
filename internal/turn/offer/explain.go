package offer

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/narrow"
)

// Explain lists the callable tools in the order that the model sees them, then the excluded tools, each with
// the access layer that removed it. For an unreachable server, it lists only the tools that the Spec names
// without a wildcard.
func (o *Offer) Explain() []narrow.Explained {
	var callable, excluded []narrow.Explained
	for _, tool := range o.callable() {
		row := narrow.Explained{
			Name:     tool.Public,
			Server:   tool.Server,
			Class:    string(tool.Class),
			Deferred: tool.Deferred,
			Callable: true,
		}
		if tool.Server != "" {
			row.Tool = tool.Name
		}
		callable = append(callable, row)
	}
	if o.code != nil {
		callable = append(callable, narrow.Explained{Name: runCode.Public, Class: string(runCode.Class), Callable: true})
	}
	for _, server := range o.servers {
		excluded = append(excluded, explainExcluded(server)...)
	}
	return slices.Concat(callable, excluded, o.unboundHosts)
}

func explainExcluded(server Server) []narrow.Explained {
	var rows []narrow.Explained
	add := func(name, class string) {
		if ok, plane := narrow.Callable(name, server.planes()); !ok {
			row := narrow.Explained{
				Name:       narrow.PublicName(server.Alias, name),
				Server:     server.Alias,
				Tool:       name,
				Class:      class,
				ExcludedBy: plane,
			}
			switch plane {
			case narrow.PlanePins:
				row.Why = server.unpinned[name]
			case narrow.PlaneBind:
				row.Why = server.unbound[name]
			}
			rows = append(rows, row)
		}
	}
	for _, tool := range server.allTools() {
		add(tool.GetName(), tool.GetClass())
	}
	if server.Snapshot == nil {
		for _, pattern := range server.Spec.Patterns() {
			if !strings.HasSuffix(pattern, "*") {
				add(pattern, "")
			}
		}
	}
	return rows
}
