// Package sessionstore saves MCP session IDs so that another connection or process can continue a Run's
// session or poll its tasks. A session ID is a secret, so it goes into the token store, never the journal.
// Only a connection with the same [messages.PoolKey] as the one that saved it can load it.
package sessionstore
