package psych

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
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
func (r *Runtime) Lost() <-chan struct{} { return r.engine.Lost() }

var _ control.Node = (*Runtime)(nil)

// Cluster lists the cluster's nodes. Only this node's entry includes the connections and Runs that it owns.
// The list is empty without a cluster.
func (r *Runtime) Cluster(ctx context.Context) (control.Cluster, error) {
	return r.engine.Cluster(ctx), nil
}
