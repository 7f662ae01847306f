// Package groupcommit implements group commit: concurrent appends share one transaction, and each gets its own result.
//
// It is the database-independent part of a durable store: [Queue] collects the appends of many Runs and passes
// them to the store's writer in groups.
package groupcommit
