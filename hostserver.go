package psych

import (
	"context"
	"fmt"
	"io"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/inprocess"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
)

// HostServer is an MCP server in this process; see [MCP.HostServers]. For a go-sdk server, use [SDKServer].
//
// The runtime calls the function once for each session, and never shares a session between Scopes. The function must
// serve MCP's stdio transport on stream, and return when stream is closed or ctx is done. It should pass ctx to its
// handlers, so that they can call [SessionScope], and must recover the panics of the goroutines that it starts.
type HostServer func(ctx context.Context, stream io.ReadWriteCloser) error

// SDKServer returns the [HostServer] of a go-sdk server, or nil if server is nil. It adds a middleware to the server:
// if a handler panics, the panic is logged and the call's outcome is unknown, while other calls continue. The context
// of a tool's handler carries the span of its call.
func SDKServer(server *mcp.Server) HostServer {
	if server == nil {
		return nil
	}
	return inprocess.FromSDK(server)
}

// SessionScope returns the Scope on whose behalf a handler of a [HostServer] is called. It reports false for any other
// context, as when the same server also receives requests over HTTP.
func SessionScope(ctx context.Context) (Scope, bool) { return inprocess.Scope(ctx) }

// isSandboxed reports whether the launcher that a Spec names is a sandboxed process, and not a host server. Only an
// evaluation can use a name that is not defined, and it assumes the default.
func (r *Runtime) isSandboxed(name string) bool {
	isHostServer := r.options.MCP != nil && r.options.MCP.HostServers[name] != nil
	return !isHostServer && r.options.Launchers[name].Sandboxed()
}

// checkHostServers validates the host servers, and returns a copy of the map.
func checkHostServers(servers map[string]HostServer, launchers map[string]launcher.Config) (map[string]inprocess.Server, error) {
	checked := make(map[string]inprocess.Server, len(servers))
	for name, server := range servers {
		if _, err := messages.CanonicalAddress(messages.LauncherAddress(name)); err != nil {
			return nil, failure.New(failure.KindSpecInvalid, fmt.Sprintf("the host server %q has an invalid name: %v", name, err), err)
		}
		if server == nil {
			return nil, failure.New(failure.KindSpecInvalid, fmt.Sprintf("the host server %q is nil", name), nil)
		}
		if _, taken := launchers[name]; taken {
			return nil, failure.New(failure.KindNameConflict,
				fmt.Sprintf("%q is the name of both a host server and a launcher; rename one of them", name), nil)
		}
		checked[name] = server
	}
	return checked, nil
}
