package psych

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/engine/clusternode"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// Cluster configures a cluster node. On all nodes, [Options.Store] and [MCP.TokenStore]
// must use the same database. [New] fails if the identity key of [MCP.Secrets] differs from
// that of a running node, so changing that key needs a full stop.
// Fields without a documented default are required.
type Cluster struct {
	// Join must be Join of package cluster/node. It is a field so that programs without a
	// cluster do not link the cluster transport.
	Join cluster.Join
	// Node is this node's unique name.
	Node string
	// Listen is the host:port on which this node accepts peers. Advertise is the address that
	// peers dial; it defaults to the bound address.
	Listen, Advertise string
	// Control is the advertised address of the control endpoint; "" means none.
	Control string
	// TLS names this node's certificate and key, and the cluster's CA.
	TLS mutualtls.Files
	// Leases stores the membership. Close it after the runtime.
	Leases membership.Leases
	// Lease is how long a node may be unresponsive before it loses its membership. The minimum
	// is one second; 0 means 9 seconds.
	Lease time.Duration
}

// Lost returns a channel that is closed when a cluster node has lost its membership and cannot rejoin: another
// process has taken its name, the other nodes have a different identity key, or Cluster.Leases was closed.
// The program should then close the runtime, so that other nodes can continue its Runs. An outage, pause or
// partition does not close the channel: the node is unready (see [Runtime.Ready]) until it has rejoined. Lost
// returns nil without a cluster.
func (r *Runtime) Lost() <-chan struct{} {
	if r.cluster == nil {
		return nil
	}
	return r.cluster.Lost()
}

// errLost rejects work on a node whose cluster membership is not currently valid. Nothing was sent, so the
// caller may retry.
var errLost = failure.New(failure.KindMcpServerUnreachable,
	"this node is not a member of its cluster at the moment; retry, or use another node", messages.ErrOwnFault)

// checkCluster validates the options of a cluster node. It must run before withDefaults, which replaces
// missing stores with in-memory ones.
func checkCluster(options Options) error {
	invalid := func(why string) error { return failure.New(failure.KindInvalidArguments, why, nil) }
	switch c := options.Cluster; {
	case c == nil:
		return nil
	case c.Join == nil:
		return invalid("Cluster.Join is required; use Join of package cluster/node")
	case c.Node == "" || c.Listen == "" || c.Leases == nil:
		return invalid("Cluster.Node, Cluster.Listen and Cluster.Leases are required")
	case options.Store == nil || !options.Store.Durable():
		return invalid("a cluster node needs a durable store that all nodes share; set Options.Store")
	case options.MCP == nil || options.MCP.TokenStore == nil:
		return invalid("a cluster node needs a token store that all nodes share; set MCP.TokenStore")
	}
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

// join joins the cluster. secrets is the program's own resolver, before the runtime has wrapped it.
func (r *Runtime) join(c Cluster, secrets secret.Resolver) (*clusternode.Node, error) {
	node, err := clusternode.Join(r.system, c.Join, cluster.Options{
		Node:           c.Node,
		Listen:         c.Listen,
		Advertise:      c.Advertise,
		Control:        c.Control,
		TLS:            c.TLS,
		Leases:         c.Leases,
		Lease:          cmp.Or(c.Lease, cluster.DefaultLease),
		Logger:         r.options.Logger,
		KeyFingerprint: keyFingerprint(secrets),
		ReloadFailed:   func(err error) { r.warnings.Report(warning.ReloadFailed, zap.Error(err)) },
	})
	if err == nil {
		node.Review = r.targets.Pins.Review
	}
	return node, err
}

// fenced returns an error on a cluster node whose membership is not currently valid.
func (r *Runtime) fenced() error {
	if r.cluster != nil && !r.cluster.Valid() {
		return errLost
	}
	return nil
}

// newFence returns the fence of a tool call that starts now, or nil without a cluster.
func (r *Runtime) newFence() toolcall.Fence {
	if r.cluster == nil {
		return nil
	}
	hasLease := r.cluster.WatchLease()
	return func() error {
		if !hasLease() {
			return errLost
		}
		return nil
	}
}

var _ control.Node = (*Runtime)(nil)

// Cluster lists the cluster's nodes. Only this node's entry includes the connections and Runs that it owns.
// The list is empty without a cluster.
func (r *Runtime) Cluster(ctx context.Context) (control.Cluster, error) {
	if r.cluster == nil {
		return control.Cluster{}, nil
	}
	return r.cluster.Status(r.scheduler.Executing(), r.connectionErrors(ctx)), nil
}

// maxListedError limits the bytes of a connection's error in [Runtime.Cluster]. During an outage, every connection of a node
// may have an error, and the node's status must still fit in one response.
const maxListedError = 200

// connectionErrors returns the errors of the failing connections, by their IDs. An operator needs the list of nodes
// even while the pool is restarting or closed, so the errors are left out if the pool does not respond promptly.
func (r *Runtime) connectionErrors(ctx context.Context) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	connections, _ := r.Held(ctx)
	// A connection on another node may have later evidence. If a node does not respond, this node's evidence has to do.
	if slices.ContainsFunc(connections, isFailing) {
		if all, err := r.Connections(ctx, ""); err == nil {
			connections = all
		}
	}
	lastErrors := map[string]string{}
	for _, connection := range connections {
		if !connection.Failing {
			continue
		}
		why := connection.LastError
		if why == "" && connection.Grant != nil {
			why = connection.Grant.Why
		}
		lastErrors[connection.ID] = truncate.MarkedBytes(why, maxListedError)
	}
	return lastErrors
}
