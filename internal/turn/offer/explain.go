package offer

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

// Explained is one row of [Offer.Explain]: a tool, whether it is callable, and if not, why.
type Explained struct {
	Name     string `json:"name"`
	Server   string `json:"server"`
	Tool     string `json:"tool"`
	Class    string `json:"class"`
	Deferred bool   `json:"deferred"`
	Callable bool   `json:"callable"`
	// ExcludedBy is the access layer that removed the tool; empty if it is callable.
	ExcludedBy narrow.Plane `json:"excluded_by"`
	// Why describes how the tool differs from its pin, the reviewed copy of its definition, or says that it has none.
	// For [narrow.PlaneBind], it names the argument that the tool lacks. It is empty for the other planes.
	Why string `json:"why,omitempty"`
}

// Explain lists the callable tools in the order that the model sees them, then the excluded tools, each with
// the access layer that removed it. For an unreachable server, it lists only the tools that the Spec names
// without a wildcard.
func (o *Offer) Explain() []Explained {
	var callable, excluded []Explained
	for _, tool := range o.callable() {
		row := Explained{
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
		callable = append(callable, Explained{Name: runCode.Public, Class: string(runCode.Class), Callable: true})
	}
	for _, server := range o.servers {
		excluded = append(excluded, explainExcluded(server)...)
	}
	return slices.Concat(callable, excluded, o.unboundHosts)
}

func explainExcluded(server Server) []Explained {
	var rows []Explained
	add := func(name, class string) {
		if ok, plane := narrow.Callable(name, server.planes()); !ok {
			row := Explained{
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

// Unlisted returns the exact names among allow, a server's patterns, that the server does not list. It returns nil if the
// server is unreachable or closed to the tenant, because its list is then unknown.
func (o *Offer) Unlisted(alias string, allow []string) (names []string) {
	i := slices.IndexFunc(o.servers, func(server Server) bool { return server.Alias == alias })
	if i < 0 || o.servers[i].Snapshot.GetEtag() == "" {
		return nil
	}
	snapshot := o.servers[i].Snapshot
	for _, name := range allow {
		hasName := func(tool *messages.Tool) bool { return tool.GetName() == name }
		isListed := slices.ContainsFunc(snapshot.GetTools(), hasName) || slices.ContainsFunc(snapshot.GetAppTools(), hasName)
		if !isListed && !strings.HasSuffix(name, "*") {
			names = append(names, name)
		}
	}
	return names
}
