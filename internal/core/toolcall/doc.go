// Package toolcall holds what a Run and a connection both need to know about a tool call: its
// identity, its progress reports, the polling of MCP tasks, the waits for tool lists, and
// the names of gateway clients' sessions.
package toolcall
