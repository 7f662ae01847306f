// Package scaffold generates the files of "runtime init": a Spec, a configuration and a
// secrets file. It can import the servers of an MCP client's JSON configuration. It starts
// no program and makes no request.
package scaffold
