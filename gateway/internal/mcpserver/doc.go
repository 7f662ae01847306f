// Package mcpserver implements the server side of MCP's Streamable HTTP transport for the gateway:
// requests, responses, and sessions that work from any process. Arguments and results stay raw JSON.
package mcpserver
