package control

import (
	"context"
	"time"
)

// Node handles control requests. Its methods must be safe for concurrent use.
type Node interface {
	// Ready reports whether the node accepts work, without blocking.
	Ready() Readiness
	// Cluster returns the node's view of the cluster. Errors of package failure reach the
	// client unchanged.
	Cluster(ctx context.Context) (Cluster, error)
	// Drain stops accepting work, transfers existing work to other nodes and waits until the transfer is
	// complete. It is called again only after an error.
	Drain(ctx context.Context) error
}

// Readiness describes whether a node accepts work.
type Readiness struct {
	// Ready is true if the node accepts work.
	Ready bool `json:"ready"`
	// Node is the node's name.
	Node string `json:"node"`
	// Member is true if the node is a cluster member.
	Member bool `json:"member"`
	// Draining is true if the node is handing over its work.
	Draining bool `json:"draining"`
	// Why explains why the node is unready, or is "".
	Why string `json:"why,omitempty"`
}

// Cluster is one node's view of the cluster.
type Cluster struct {
	Nodes []Member `json:"nodes"`
}

// State is a member's state, as seen by the queried node.
type State string

const (
	// StateMember is a node that holds its lease.
	StateMember State = "member"
	// StateDraining is a member that is handing over its work.
	StateDraining State = "draining"
	// StateUnreachable is a member that does not respond.
	StateUnreachable State = "unreachable"
)

// Member is one node.
type Member struct {
	// Name is the node's configured name.
	Name string `json:"name"`
	// ID identifies the process; it changes when the node restarts.
	ID string `json:"id"`
	// Release is the node's release, such as "0.16.0".
	Release string `json:"release,omitempty"`
	// Address is what its peers dial, HOST:PORT.
	Address string `json:"address"`
	State   State  `json:"state"`
	// Why explains why the node is unreachable, or is "".
	Why string `json:"why,omitempty"`
	// Epoch increases with every join in the cluster, so it is unique.
	Epoch int64 `json:"epoch"`
	// Joined is when it became a member.
	Joined time.Time `json:"joined"`
	// Connections counts owned connections, and Runs counts executing Runs. Both are set only
	// for the queried node.
	Connections int `json:"connections,omitempty"`
	Runs        int `json:"runs,omitempty"`
	// Owned is set only for the queried node.
	Owned []Owned `json:"owned,omitempty"`
}

// Owned is an actor that a node owns.
type Owned struct {
	// Kind is "connection" or "run".
	Kind string `json:"kind"`
	// Identity is a digest.
	Identity string `json:"identity"`
	// Epoch is the owner's membership epoch.
	Epoch int64 `json:"epoch"`
	// Since is when the node became the owner.
	Since time.Time `json:"since"`
	// About is a readable description without secrets.
	About string `json:"about,omitempty"`
	// Error is a connection's last error, such as a recent crash, or "".
	Error string `json:"error,omitempty"`
}
