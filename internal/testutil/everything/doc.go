// Package everything runs the official @modelcontextprotocol/server-everything on loopback for a test. It is pinned by
// package-lock.json and implements revisions before 2026-07-28.
package everything
