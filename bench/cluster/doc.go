// Package cluster measures cluster overhead against the same work on the owning node or in
// a single process, in alternating rounds.
//
// Each node is a process of this package's test binary on its own loopback address. The nodes share a
// PostgreSQL server, and the tool server runs in another process. "make bench-cluster" measures in full and
// updates docs/internals/performance.md; the tests run the same code on small inputs.
package cluster
