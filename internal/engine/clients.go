package engine

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/resourcetools"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// Offer resolves the tools that a psych.ByClient call needs, or all callable tools if call is the zero value. If a
// server fails, only its tools are missing from the result. If nothing has changed, Offer returns the previous
// argument, which may be nil on the first call.
func (e *Engine) Offer(ctx context.Context, scope messages.Scope, version spec.Version, call run.Client, previous *offer.Offer) (*offer.Offer, error) {
	if err := e.Admission.CheckCanExecute(version); err != nil {
		return nil, err
	}
	definition := version.Spec()
	if err := cmp.Or(e.Planes.AdmitSpec(scope.Tenant, definition.Name), e.Registry.CheckErasure(scope)); err != nil {
		return nil, err
	}
	definition.MCPServers = call.Needs(definition.MCPServers)
	return e.offer(scope, previous, e.serversFor(ctx, scope, version, definition.MCPServers, call, previous), definition)
}

// ReadPage reads the MCP Apps page with the given URI from its server, and returns the contents array of resources/read.
// offered must come from [Engine.Offer] with the same scope, version and session, and the URI must be that of one of its
// [offer.Offer.Pages]; otherwise ReadPage fails with [failure.AccessDenied]. The read is not a tool call, and no Run records it.
func (e *Engine) ReadPage(ctx context.Context, scope messages.Scope, version spec.Version, session string, offered *offer.Offer, uri string) ([]byte, error) {
	definition := version.Spec()
	page, found := offered.Page(uri)
	i := slices.IndexFunc(definition.MCPServers, func(server spec.Server) bool { return server.Name == page.Server })
	if !found || i < 0 {
		return nil, failure.New(failure.KindAccessDenied, "the URI is not the page of a tool that may be called", nil)
	}
	for rekeyed := 0; rekeyed <= messages.MaxRekeys; rekeyed++ {
		if rekeyed > 0 {
			e.Targets.Reload(ctx, scope, definition.MCPServers[i])
		}
		target, err := e.Targets.TargetInSpec(ctx, scope, version, definition.MCPServers[i], toolcall.ClientSession(definition.Name, session))
		if err != nil {
			return nil, err
		}
		call := &messages.CallTool{
			CallId:     newRequestID(),
			Target:     target,
			Tool:       toolcall.ReadResource,
			Verbatim:   true,
			ReadOnly:   true,
			Repeatable: true,
			Arguments:  toolcall.ForResources(resourcetools.ReadParams(page.URI)),
		}
		if deadline, ok := ctx.Deadline(); ok {
			call.DeadlineUnixMs = deadline.UnixMilli()
		}
		switch done, err := ask[*messages.CallDone](ctx, e, call); {
		case err != nil:
			return nil, err
		case done.GetResult() != nil:
			membudget.From(ctx).Adopt(done.GetResult())
			return resourcetools.Contents(done.GetResult().GetRaw(), page.URI, uri), nil
		case done.GetInputRequired() != nil:
			return nil, failure.New(failure.KindMcpInputRequiredError, "the server requested input, which cannot be provided for a page", nil)
		case !done.GetStaleKey():
			return nil, done.GetFailure().Err()
		}
	}
	return nil, failure.New(failure.KindMcpServerUnreachable, "the server's credential keeps changing; retry later", messages.ErrStaleKey)
}

// EndSession closes the server sessions that a client's calls with the given session share. It is best effort.
func (e *Engine) EndSession(ctx context.Context, scope messages.Scope, version spec.Version, session string) {
	definition := version.Spec()
	for _, server := range definition.MCPServers {
		if server.Session == spec.SessionShared || session == "" || e.front == nil {
			continue
		}
		target, err := e.Targets.Target(ctx, scope, server, toolcall.ClientSession(definition.Name, session))
		if err == nil && e.Targets.ForgetSession(ctx, target) == nil {
			e.system.Root.Send(e.front, &messages.ReleaseSession{Target: target})
		}
	}
}

// serversFor lists the tools of some of a Version's servers for a client. previous is the client's last offer, or nil.
func (e *Engine) serversFor(ctx context.Context, scope messages.Scope, version spec.Version, wanted []spec.Server, call run.Client, previous *offer.Offer) []offer.Server {
	session := toolcall.ClientSession(version.Name(), call.Session)
	servers := make([]offer.Server, len(wanted))
	unconnected := e.Targets.Unconnected(ctx, scope, wanted)
	var listing sync.WaitGroup
	for i, server := range wanted {
		listing.Go(func() {
			ctx := ctx
			if wait, isBrief := briefWait(server, call, previous); isBrief {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, wait)
				defer cancel()
			}
			servers[i] = e.server(ctx, scope, version, server, session, listOptions{}, unconnected[i])
			servers[i].Apps = call.Apps && server.Apps
		})
	}
	listing.Wait()
	return servers
}

// briefWait returns the time to wait for the tools of a server that a client's call does not name, if that time is limited.
// Like a Run, a client waits only briefly for an optional server. It hardly waits at all for a server that its previous
// offer lacked, so that one hanging server does not delay news of the others. The server's connection attempt continues
// in the background.
func briefWait(server spec.Server, call run.Client, previous *offer.Offer) (wait time.Duration, isBrief bool) {
	isMissing := func(s journal.OfferedServer) bool { return s.Name == server.Name && !s.Reachable }
	wasUnconnected := func(s journal.OfferedServer) bool { return s.Name == server.Name && s.Needs != "" }
	switch {
	case toolcall.Names(call.Tool, call.Arguments, server.Name):
		return 0, false
	case previous != nil && slices.ContainsFunc(previous.Servers, wasUnconnected): // the user may have just connected it
		return 0, false
	case previous != nil && slices.ContainsFunc(previous.Servers, isMissing):
		return toolcall.SlowServerWait, true
	default:
		return toolcall.OptionalServerWait, server.Optional
	}
}
