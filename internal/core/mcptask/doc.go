// Package mcptask holds what Runs, connections and the MCP client share about long-running
// calls: how a task is polled and cancelled, and how progress reaches the caller.
package mcptask
