//testenv:gate This package costs more to link than to run.

// Package scale produces the figures in README.md by simulating large clusters with
// the production code.
//
// Its tests simulate, in virtual time, where pool keys are placed (package internal/cluster/placement), when their
// tokens are refreshed and when their tool lists are fetched (the state machines of actors/tokenrefresh and
// actors/catalog). The short form checks invariants that hold at any size. "make simulate-scale" runs ten million
// keys on a thousand nodes and prints the table.
package scale
