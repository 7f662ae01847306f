package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/connhealth"
	"github.com/psych-systems/psych-go/messages"
)

// maxConcurrentRefreshes limits the fetches that one call of [Engine.Refresh] has in flight.
const maxConcurrentRefreshes = 8

// Refresh fetches the tool lists of a scope's connections to a server again, and returns how many it fetched. If some
// fetches fail, it completes the others and returns one of the errors.
func (e *Engine) Refresh(ctx context.Context, scope messages.Scope, serverURL string) (refreshed int, err error) {
	if serverURL != "" {
		if serverURL, err = messages.CanonicalAddress(serverURL); err != nil {
			return 0, err
		}
	}
	statuses, err := e.refreshable(ctx, scope.Tenant)
	var fetched atomic.Int64
	var fetching errgroup.Group
	fetching.SetLimit(maxConcurrentRefreshes)
	for _, status := range statuses {
		key := status.GetKey()
		otherPrincipal := scope.Principal != "" && key.GetPrincipal() != scope.Principal
		otherServer := serverURL != "" && key.GetUrl() != serverURL
		if otherPrincipal || otherServer {
			continue
		}
		fetching.Go(func() error {
			if _, err := e.refresh(ctx, status); err == nil {
				fetched.Add(1)
			} else if !errors.Is(err, errConnectionGone) {
				return err
			}
			return nil
		})
	}
	err = cmp.Or(err, fetching.Wait())
	return int(fetched.Load()), err
}

// RefreshConnection is [Engine.Refresh] for one of a tenant's connections. It returns the number of tools that the server lists.
func (e *Engine) RefreshConnection(ctx context.Context, tenant, id string) (tools int, err error) {
	statuses, err := e.refreshable(ctx, tenant)
	at := slices.IndexFunc(statuses, func(status *messages.ConnectionStatus) bool { return status.GetId() == id })
	if at < 0 {
		return 0, cmp.Or(err, errConnectionGone)
	}
	snapshot, err := e.refresh(ctx, statuses[at])
	return len(snapshot.GetTools()), err
}

// refreshable returns the statuses of a tenant's connections, with their targets. If a node does not respond, it
// returns an error and the connections of the other nodes.
func (e *Engine) refreshable(ctx context.Context, tenant string) ([]*messages.ConnectionStatus, error) {
	if tenant == "" {
		return nil, failure.New(failure.KindInvalidArguments, "cannot refresh tool lists without a tenant", nil)
	}
	response, err := ask[*messages.Connections](ctx, e, &messages.ListConnections{RequestId: newRequestID(), Tenant: tenant, WithTargets: true})
	return slices.DeleteFunc(response.GetConnections(), connhealth.IsRemembered), cmp.Or(err, response.GetFailure().Err())
}

var errConnectionGone error = failure.New(failure.KindMcpServerUnreachable,
	"the connection is closed or its credential has changed; the next use opens a new one and lists the tools", nil)

// refresh fetches the tool list of a connection's shared session, which also makes the lists of its per-Run
// sessions stale.
func (e *Engine) refresh(ctx context.Context, status *messages.ConnectionStatus) (*messages.Snapshot, error) {
	if status.GetState() == "closed" || status.GetTarget() == nil {
		return nil, errConnectionGone
	}
	target := proto.CloneOf(status.GetTarget())
	target.Session = ""
	snapshot, err := e.catalogue(ctx, target, listOptions{fresh: true, unreviewed: true})
	if errors.Is(err, messages.ErrStaleKey) {
		return nil, errConnectionGone
	}
	return snapshot, err
}
