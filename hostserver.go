package psych

import (
	"context"
	"io"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/internal/mcp/inprocess"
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
