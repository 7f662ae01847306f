package psych

import (
	"context"
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/spec"
)

// serversFor lists the tools of a Spec's servers for a client. Like a Run, it waits only briefly for an optional
// server that the call does not name, and more briefly still if the previous offer, which may be nil, lacked
// that server. The server's connection attempt continues in the background.
func (r *Runtime) serversFor(ctx context.Context, scope messages.Scope, definition spec.Spec, call Client, previous *offer.Offer) []offer.Server {
	session := toolcall.ClientSession(definition.Name, call.Session)
	servers := make([]offer.Server, len(definition.MCPServers))
	var listing sync.WaitGroup
	for i, server := range definition.MCPServers {
		listing.Go(func() {
			ctx, one := ctx, definition
			if server.Optional && !toolcall.Names(call.Tool, call.Arguments, server.Name) {
				wait := toolcall.OptionalServerWait
				if previous != nil && slices.ContainsFunc(previous.Servers, func(s journal.OfferedServer) bool { return s.Name == server.Name && !s.Reachable }) {
					wait = toolcall.SlowServerWait
				}
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, wait)
				defer cancel()
			}
			one.MCPServers = definition.MCPServers[i : i+1]
			servers[i] = r.servers(ctx, scope, one, session, listOptions{})[0]
		})
	}
	listing.Wait()
	return servers
}
