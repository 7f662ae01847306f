// Package membershiptest tests implementations of [membership.Leases], including under
// node and network failures.
//
// [Run] tests the contract. [Stories] runs failure scenarios with real nodes: store restarts, partitions,
// paused processes and concurrent joins. The processes are the test binary itself, so its TestMain must call
// [Main].
package membershiptest
