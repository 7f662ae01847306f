// Package bounded (plumbing) buffers untrusted input within a memory limit. Embedders do not need this package: use
// psych.MCP.MaxResponseBytes and psych.Options.MemoryBytes.
package bounded
