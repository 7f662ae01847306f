package offer

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/turn/tooldefs"
	"github.com/psych-systems/psych-go/narrow"
)

// The operator may bind arguments, which the runtime then fills in. An offer hides those arguments, and
// withholds the tools for which they cannot be filled in. It shows no values, so tenants get the same definitions.

// Bindings describes the bound arguments. Its dynamic type must be comparable, and two values must differ if their bindings do.
type Bindings interface {
	// IsEmpty reports whether there are no bindings.
	IsEmpty() bool
	// BoundFor returns the paths of a tool's bound arguments, or the reason why the tool is withheld.
	BoundFor(public, server, name string, kind narrow.Kind, schema []byte) (paths [][]string, whyWithheld string)
	// HiddenFor returns the paths of a tool's other arguments that no call may use, and the JSON pointers of such alternatives.
	HiddenFor(public, server, name string, kind narrow.Kind, schema []byte) (arguments, alternatives [][]string)
	// DescribeHidden names those arguments and alternatives for an operator.
	DescribeHidden(public, server, name string, kind narrow.Kind, schema []byte) []string
}

// ShownSchema returns the input schema that a model, a program or a client of the gateway reads. It is InputSchema without
// the bound arguments.
func (t Tool) ShownSchema() json.RawMessage {
	if t.withoutBound != nil {
		return t.withoutBound
	}
	return t.InputSchema
}

func (o *Offer) boundPaths(tool Tool) (paths [][]string, whyWithheld string) {
	if o.bound == nil {
		return nil, ""
	}
	return o.bound.BoundFor(tool.Public, tool.Server, tool.Name, tool.Kind, tool.InputSchema)
}

// hideBound returns a tool whose [Tool.ShownSchema] lacks the bound arguments, and whatever would let a call avoid them.
func (o *Offer) hideBound(tool Tool) Tool {
	if o.bound == nil {
		return tool
	}
	bound, _ := o.boundPaths(tool)
	hidden, alternatives := o.bound.HiddenFor(tool.Public, tool.Server, tool.Name, tool.Kind, tool.InputSchema)
	if paths := slices.Concat(bound, hidden); len(paths) > 0 {
		tool.withoutBound = tooldefs.WithoutArguments(tooldefs.WithoutAlternatives(tool.InputSchema, alternatives), paths)
	}
	return tool
}

// unboundIn returns the tools of a server that a binding withholds. The result maps each
// tool's name to the reason, and is nil if there are none.
func (o *Offer) unboundIn(server Server) (unbound map[string]string) {
	if o.bound == nil {
		return nil
	}
	for _, listed := range server.allTools() {
		if _, why := o.boundPaths(toolOf(server, listed)); why != "" && !listed.GetNarrowed() {
			if unbound == nil {
				unbound = map[string]string{}
			}
			unbound[listed.GetName()] = why
		}
	}
	return unbound
}

// addHost appends a tool of no server to tools, unless a binding withholds it.
func (o *Offer) addHost(tools []Tool, host Tool) []Tool {
	if _, why := o.boundPaths(host); why != "" {
		o.unboundHosts = append(o.unboundHosts, narrow.Explained{Name: host.Public, Class: string(host.Class), ExcludedBy: narrow.PlaneBind, Why: why})
		return tools
	}
	return append(tools, o.hideBound(host))
}

// BoundArguments returns the sorted names of the bound arguments of each callable tool that has any, by public name.
func (o *Offer) BoundArguments() map[string][]string {
	bound := map[string][]string{}
	for _, tool := range o.callable() {
		paths, _ := o.boundPaths(tool)
		for _, path := range paths {
			bound[tool.Public] = append(bound[tool.Public], strings.Join(path, "."))
		}
	}
	return bound
}

// HiddenArguments names what the bindings hide besides the bound arguments, by the public name of each callable tool that has any.
func (o *Offer) HiddenArguments() map[string][]string {
	if o.bound == nil {
		return nil
	}
	hidden := map[string][]string{}
	for _, tool := range o.callable() {
		if names := o.bound.DescribeHidden(tool.Public, tool.Server, tool.Name, tool.Kind, tool.InputSchema); len(names) > 0 {
			hidden[tool.Public] = names
		}
	}
	return hidden
}

// fullSchema returns the tool's own input schema if it differs from the shown one, and otherwise nil.
func (t Tool) fullSchema() json.RawMessage {
	if t.withoutBound == nil {
		return nil
	}
	return t.InputSchema
}
