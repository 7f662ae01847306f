// Package cluster (plumbing) defines the interface between a runtime and its cluster. Each connection has one owning
// node, and a node whose membership is in doubt starts no work until it has rejoined. Embedders do not need this
// package: use psych.Options.Cluster with package cluster/node.
//
// Package node implements the interface. A program that does not import it does not link
// the cluster transport, and is about a third smaller.
//
// # Ownership
//
// Two nodes may briefly own the same item, because they learn of membership changes at different times. Safety
// therefore never depends on ownership: the journal rejects writes from a Run's previous owner, the token
// store does the same for OAuth grants, and a call is sent to one node only (package internal/cluster/router).
//
// # States
//
//	joining   it is acquiring its lease
//	member    it owns connections and Runs
//	draining  it accepts nothing new; work in flight continues
//	left      it has released its lease
//	fenced    its lease has expired, or it cannot reach most peers: it sends no tool call
//	lost      it cannot rejoin: another process has its name, or its lease store is closed
//
// A fenced node rejoins in the same process, with the same ID.
package cluster
