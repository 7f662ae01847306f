// Package inspector runs the official @modelcontextprotocol/inspector command-line client for a test. The client and its
// Node.js are pinned by package-lock.json.
package inspector
