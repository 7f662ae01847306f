package engine

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/engine/clusternode"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// errLost rejects work on a node whose cluster membership is not currently valid. Nothing was sent, so the
// caller may retry.
var errLost = failure.New(failure.KindMcpServerUnreachable,
	"this node is not a member of its cluster at the moment; retry, or use another node", messages.ErrOwnFault)

// join joins the cluster. secrets is the program's own resolver, before the runtime has wrapped it.
func (e *Engine) join(secrets secret.Resolver) error {
	options := *e.config.Cluster
	options.Lease = cmp.Or(options.Lease, cluster.DefaultLease)
	options.Logger = e.Logger
	options.KeyFingerprint = keyFingerprint(secrets)
	options.ReloadFailed = func(err error) { e.Warnings.Report(warning.ReloadFailed, zap.Error(err)) }
	node, err := clusternode.Join(e.system, e.config.Join, options)
	if err != nil {
		return err
	}
	node.Review = e.Targets.Pins.Review
	e.cluster = node
	return nil
}

// keyFingerprint identifies the identity key of a resolver without revealing it. It returns "" if the resolver has no
// such key. For a chain, it uses the first resolver that has one.
func keyFingerprint(resolver secret.Resolver) string {
	const length = 8
	switch resolver := resolver.(type) {
	case interface{ Identities() secret.Identities }:
		return resolver.Identities().Of("psych cluster identity key").Identity[:length]
	case secret.Chain:
		for _, link := range resolver {
			if fingerprint := keyFingerprint(link); fingerprint != "" {
				return fingerprint
			}
		}
	}
	return ""
}

// Lost returns a channel that is closed when the node cannot rejoin its cluster, or nil without a cluster.
func (e *Engine) Lost() <-chan struct{} {
	if e.cluster == nil {
		return nil
	}
	return e.cluster.Lost()
}

// fenced returns an error on a cluster node whose membership is not currently valid.
func (e *Engine) fenced() error {
	if e.cluster != nil && !e.cluster.Valid() {
		return errLost
	}
	return nil
}

// newFence returns the fence of a tool call that starts now, or nil without a cluster.
func (e *Engine) newFence() toolcall.Fence {
	if e.cluster == nil {
		return nil
	}
	hasLease := e.cluster.WatchLease()
	return func() error {
		if !hasLease() {
			return errLost
		}
		return nil
	}
}

// Cluster lists the cluster's nodes. The list is empty without a cluster.
func (e *Engine) Cluster(ctx context.Context) control.Cluster {
	if e.cluster == nil {
		return control.Cluster{}
	}
	return e.cluster.Status(e.Scheduler.Executing(), e.connectionErrors(ctx))
}

// maxListedError limits the bytes of a connection's error in [Engine.Cluster]. During an outage, every connection of a node
// may have an error, and the node's status must still fit in one response.
const maxListedError = 200

// connectionErrors returns the errors of the failing connections, by their IDs. An operator needs the list of nodes
// even while the pool is restarting or closed, so the errors are left out if the pool does not respond promptly.
func (e *Engine) connectionErrors(ctx context.Context) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	connections, _ := e.Held(ctx)
	// A connection on another node may have later evidence. If a node does not respond, this node's evidence has to do.
	if slices.ContainsFunc(connections, isFailing) {
		if all, err := e.Connections(ctx, ""); err == nil {
			connections = all
		}
	}
	lastErrors := map[string]string{}
	for _, connection := range connections {
		if !connection.Failing {
			continue
		}
		why := cmp.Or(connection.GetLastError(), connection.GetGrant().GetWhy())
		lastErrors[connection.GetId()] = truncate.MarkedBytes(why, maxListedError)
	}
	return lastErrors
}
