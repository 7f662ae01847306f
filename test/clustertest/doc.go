//testenv:gate This package has no quick test.

// Package clustertest injects faults into a real cluster and checks the results from outside.
//
// Each node is a process of the real binary in its own network namespace. The model, the MCP
// server and PostgreSQL go down in turn; then nodes are killed, paused, partitioned, added,
// drained and crashed by a Run, in a seeded order. The test compares the servers' request logs
// with the journal.
//
// Run it with "make test-cluster". docs/internals/reliability.md describes its forms.
package clustertest
