package offer

import (
	"slices"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

// The page of an MCP App may have tools of its own, whose _meta.ui.visibility is ["app"]. A client that shows pages is
// offered those too, and hides them from its model. They are shown and can be called by name, even if their server is
// deferred. But they are not in the offer's table, so list_tools, get_tool_info, call_tool, programs and the suggestions
// for a mistyped name never reach them.

// appTools returns the server's tools that only pages may call, or nil if the offer's caller does not show pages.
func (s Server) appTools() []*messages.Tool {
	if !s.Apps {
		return nil
	}
	return s.Snapshot.GetAppTools()
}

// allTools returns the server's tools, followed by [Server.appTools]. The result must not be modified.
func (s Server) allTools() []*messages.Tool {
	return append(slices.Clip(s.Snapshot.GetTools()), s.appTools()...)
}

// AppTools returns the names and classes of all the tools that only pages may call, whether or not this offer has them.
// A rule may name such a tool, although [Offer.Explain] does not list it for a model.
func (o *Offer) AppTools() (rows []narrow.Explained) {
	for _, server := range o.servers {
		for _, listed := range server.Snapshot.GetAppTools() {
			tool := toolOf(server, listed)
			rows = append(rows, narrow.Explained{Name: tool.Public, Server: tool.Server, Tool: tool.Name, Class: string(tool.Class)})
		}
	}
	return rows
}

// addAppTools adds the callable tools of pages to the offer, except those whose public name another tool has.
func (o *Offer) addAppTools() {
	taken := map[string]bool{}
	for _, server := range o.servers {
		for _, listed := range server.appTools() {
			tool := toolOf(server, listed)
			if _, inTable := o.table.Lookup(tool.Public); !inTable && !taken[tool.Public] && server.offers(listed) {
				taken[tool.Public] = true
				o.appTools = append(o.appTools, o.hideBound(tool))
			}
		}
	}
	o.show(o.appTools)
}

// lookup returns the callable tool with a public name, which may be the tool of a page.
func (o *Offer) lookup(name string) (Tool, bool) {
	if i := slices.IndexFunc(o.appTools, func(tool Tool) bool { return tool.Public == name }); i >= 0 {
		return o.appTools[i], true
	}
	return o.table.Lookup(name)
}

// callable returns the tools of the table, followed by those of pages.
func (o *Offer) callable() (tools []Tool) {
	for _, tool := range o.table.All() {
		tools = append(tools, tool)
	}
	return append(tools, o.appTools...)
}
