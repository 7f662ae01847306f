package gateway

import (
	"context"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// publicName resolves the name by which a server knows its tool, because the page of an MCP App calls "refresh" and not
// "shop__refresh". It returns any other name as it is: a public one, one that two servers have, and any name while a server
// is unreachable and may therefore have it too.
func (v *clientRequest) publicName(ctx context.Context, name string, arguments []byte) string {
	servers := v.version.Spec().MCPServers
	if v.asAgent || len(servers) == 0 || namesServer(servers, name, arguments) {
		return name
	}
	found, err := v.offered(ctx, offerTimeout, nil)
	if err != nil { // the call reports it
		return name
	}
	for _, server := range found.Servers {
		// A user may leave most on-demand servers unconnected for good. Those count only if they declare pages, one of
		// which may still be open from before a disconnection.
		hasPages := func(declared spec.Server) bool { return declared.Name == server.Name && declared.Apps }
		if !server.Reachable && (server.Needs == "" || slices.ContainsFunc(servers, hasPages)) {
			return name
		}
	}
	var matches []narrow.Explained
	for _, tool := range found.Explain() { // an excluded tool counts, so that its page cannot reach another server's tool
		if tool.Name == name {
			return name
		}
		if tool.Tool == name {
			matches = append(matches, tool)
		}
	}
	if len(matches) != 1 || !matches[0].Callable { // a forbidden tool must look unknown
		return name
	}
	return matches[0].Name
}

// namesServer reports whether a call already specifies its server, as a prefix of the name or as the argument of a
// built-in tool such as call_tool. Almost all calls do, and they must not pay for resolving the offer a second time.
func namesServer(servers []spec.Server, name string, arguments []byte) bool {
	var argument string
	if narrow.Reserved(name) {
		argument = rawjson.Text(arguments, "server")
	}
	return slices.ContainsFunc(servers, func(server spec.Server) bool {
		return server.Name == argument || strings.HasPrefix(name, server.Name+"__")
	})
}
