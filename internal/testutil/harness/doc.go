// Package harness provides the runtimes, models, servers and assertions that the
// end-to-end tests share.
//
// Importing it changes the test binary in two ways. Egress reaches only loopback, so a test that expects a private
// address to be denied sends no packet even if the check is broken. SQLite skips fsync, except in benchmarks and child
// processes.
//
// On the real clock, [Start] sets a lease of half of testenv.HangTimeout, so that a busy machine does not expire it. Set a
// shorter one only to test a takeover. macOS has no 127.0.0.2, so get such an address from testenv.Listen or
// testenv.ReservePort, which skip the test there.
//
// # Virtual time
//
// In the bubble of [Virtual], only IP addresses can be dialed. SQLite works there. Subprocesses, PostgreSQL, cluster nodes,
// the proxy, TLS and tests of socket behaviour need the real clock.
//
// Close a response's body in the goroutine that reads it. Go 1.27 drains a closed body, and waits on a mutex for any read
// in progress. That wait stops the bubble's clock, so the test hangs.
//
// Virtual time still costs CPU, because a runtime with a durable store renews its lease and polls in every virtual second.
// Wait for a condition, choose a near schedule, or close the runtime while hours pass.
package harness
