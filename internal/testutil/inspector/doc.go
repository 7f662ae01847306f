// Package inspector (plumbing) runs the official @modelcontextprotocol/inspector command-line client for a test. The
// client and its Node.js are pinned by package-lock.json. Embedders do not need this package: use package mcptest or
// package psychtest.
package inspector
