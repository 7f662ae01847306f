//testenv:gate This package starts other processes in most tests.

// Package interop runs the same scenarios against third-party MCP servers: tool lists, calls,
// change notifications, broken streams and restarts. docs/internals/interop.md names the servers.
package interop
