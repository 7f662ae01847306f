// Package sqlitefile (plumbing) opens SQLite databases that only their owner can read, and whose commits survive a
// crash or power loss. Embedders do not need this package: use package journal/sqlite and package tokenstore/sqlite.
//
// Several processes on one machine may share a file. Network file systems are not
// supported, because their locks are unreliable.
package sqlitefile
