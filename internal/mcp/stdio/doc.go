// Package stdio starts and stops the processes of MCP servers that use the stdio transport.
//
// It provides the sandbox, the environment, each Scope's directories and the per-tenant
// process limit. Package mcpwire implements the protocol, and the connection actor decides
// when a process starts and stops.
package stdio
