//testenv:gate This package has no quick test.

// Package conformance runs the official MCP conformance suite against the runtime's client and its gateway.
// Each skipped scenario is listed with a reason.
//
// In client scenarios the suite acts as the server and validates each message against the revision's schema.
// It starts this package's test binary, which executes a whole Run through the pool, the connection actor and
// the transport. The list of scenarios is read from the suite, so none can be missed.
package conformance
