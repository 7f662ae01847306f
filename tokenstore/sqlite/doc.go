// Package sqlite provides a token store in a SQLite file. Acknowledged writes survive a
// crash or power loss.
//
// Processes on one machine can share the file. Do not use a network file system, whose
// locks are unreliable. A runtime accepts the store only with encryption; wrap it with [tokenstore.Seal].
package sqlite
