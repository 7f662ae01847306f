package engine

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/ondemand"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/tenant/pins"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// Tools resolves a Version's tools for a scope, as the next turn of a Run would. It also returns the listing of each of
// the Version's servers, in their order. An unreachable server is no error.
func (e *Engine) Tools(ctx context.Context, scope messages.Scope, version spec.Version) (*offer.Offer, []offer.Server, error) {
	if err := e.Admission.CheckCanExecute(version); err != nil {
		return nil, nil, err
	}
	if err := e.Planes.AdmitSpec(scope.Tenant, version.Spec().Name); err != nil {
		return nil, nil, err
	}
	servers := e.servers(ctx, scope, version, version.Spec().MCPServers, listOptions{})
	for i, server := range version.Spec().MCPServers {
		err := servers[i].Unreachable
		tolerated := ondemand.IsLeftOut(err) || (server.Optional && toolcall.IsServerFailure(err))
		if err != nil && !tolerated && failure.KindOf(err) != failure.KindMcpServerUnreachable {
			return nil, nil, err
		}
	}
	resolved, err := e.offer(scope, nil, servers, version.Spec(), offer.AgentTools(version.Spec())...)
	return resolved, servers, err
}

// PinChange is a difference between the pins and the tool list of the server with that alias.
type PinChange struct {
	Alias string
	pins.Change
}

// PinChanges compares the pins with the tool lists that a Version's servers have for a scope. It skips servers that are
// not pinned or cannot be listed.
func (e *Engine) PinChanges(ctx context.Context, scope messages.Scope, version spec.Version) ([]PinChange, error) {
	if err := e.Admission.CheckCanExecute(version); err != nil {
		return nil, err
	}
	set := e.Targets.Pins.Pins()
	definition := version.Spec()
	var addresses []string
	var pinned []spec.Server
	for _, server := range definition.MCPServers {
		if address, err := messages.CanonicalAddress(server.Address()); err == nil && set.For(address) != nil {
			addresses = append(addresses, address)
			pinned = append(pinned, server)
		}
	}
	var changes []PinChange
	for i, server := range e.servers(ctx, scope, version, pinned, listOptions{unreviewed: true}) {
		if server.Snapshot.GetEtag() == "" { // the server is unreachable, or closed for the tenant
			continue
		}
		tools := slices.Concat(server.Snapshot.GetTools(), server.Snapshot.GetAppTools())
		listed := pins.Listed(addresses[i], server.Snapshot.GetInstructions(), tools)
		for _, change := range set.For(addresses[i]).Changes(listed) {
			changes = append(changes, PinChange{Alias: server.Alias, Change: change})
		}
	}
	return changes, nil
}

func (e *Engine) offer(scope messages.Scope, previous *offer.Offer, servers []offer.Server, definition spec.Spec, agents ...offer.HostTool) (*offer.Offer, error) {
	hosts := append(e.hosts.Offered(definition.Tools), agents...)
	resolved, err := offer.ResolveBound(previous, servers, hosts, e.budget(), e.Gate(scope.Tenant).Bindings())
	if err != nil {
		return nil, err
	}
	return resolved.WithPrograms(&definition, e.config.Sandbox), nil
}

// servers lists the tools of some of a Version's servers concurrently.
func (e *Engine) servers(ctx context.Context, scope messages.Scope, version spec.Version, wanted []spec.Server, how listOptions) []offer.Server {
	servers := make([]offer.Server, len(wanted))
	unconnected := e.Targets.Unconnected(ctx, scope, wanted)
	var listing sync.WaitGroup
	for i, server := range wanted {
		listing.Go(func() { servers[i] = e.server(ctx, scope, version, server, "", how, unconnected[i]) })
	}
	listing.Wait()
	return servers
}

func (e *Engine) budget() int {
	if e.config.MCP == nil {
		return 0
	}
	return e.config.MCP.BudgetChars
}

// server lists the tools of one server. A server that is closed for the tenant has none. If unconnected is not nil,
// it is the reason why a server with on_demand must not be contacted.
func (e *Engine) server(ctx context.Context, scope messages.Scope, version spec.Version, server spec.Server, session string, how listOptions, unconnected error) (listed offer.Server) {
	listed = offer.ServerOf(server)
	defer panics.Recover(e.Logger, &listed.Unreachable)
	snapshot, err := e.catalogueAt(ctx, scope, server, how, func() (*messages.Target, error) {
		if unconnected != nil {
			return nil, unconnected
		}
		return e.Targets.TargetInSpec(ctx, scope, version, server, session)
	})
	if unconnected == nil && errors.Is(err, policy.ErrServerClosed) {
		snapshot = &messages.Snapshot{}
		err = nil
	}
	listed.Tenant = e.Planes.Grant(scope.Tenant, server.Name)
	listed.Description = e.Planes.Describe(scope, server.Name)
	listed.Snapshot = snapshot
	listed.Unreachable = ondemand.AfterListing(&server, err)
	return listed
}

// listOptions holds the flags of a [messages.GetCatalogue].
type listOptions struct{ authorize, fresh, unreviewed bool }

// catalogueAt returns the tool list of a server, whose target find resolves. It resolves the target again if its pool
// key is stale, because the credential was rotated or the user gave consent.
func (e *Engine) catalogueAt(ctx context.Context, scope messages.Scope, server spec.Server, how listOptions, find func() (*messages.Target, error)) (*messages.Snapshot, error) {
	for rekeyed := 0; ; rekeyed++ {
		target, err := find()
		if err != nil {
			return nil, err
		}
		snapshot, err := e.catalogue(ctx, target, how)
		if !errors.Is(err, messages.ErrStaleKey) || rekeyed == messages.MaxRekeys {
			return snapshot, err
		}
		e.Targets.Reload(ctx, scope, server)
	}
}

// catalogue requests the tool list from a target's connection.
func (e *Engine) catalogue(ctx context.Context, target *messages.Target, how listOptions) (*messages.Snapshot, error) {
	request := &messages.GetCatalogue{
		RequestId:  newRequestID(),
		Target:     target,
		Authorize:  how.authorize,
		Fresh:      how.fresh,
		Unreviewed: how.unreviewed,
	}
	if deadline, ok := ctx.Deadline(); ok {
		request.DeadlineUnixMs = deadline.UnixMilli()
	}
	response, err := ask[*messages.Catalogue](ctx, e, request)
	if err != nil {
		return nil, err
	}
	return response.GetSnapshot(), response.GetFailure().Err()
}
