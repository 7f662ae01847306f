// Package groupcommit (plumbing) implements group commit: concurrent appends share one transaction, and each gets its own
// result. Embedders do not need this package: use package journal/sqlite or package journal/postgres.
//
// It is the database-independent part of a durable store: [Queue] collects the appends of many Runs and passes
// them to the store's writer in groups.
package groupcommit
