// Package processes finds the processes that are using a journal, and their releases.
//
// Only this release and the previous one may share a store. No code adapts to a process that is older than that.
// Instead, this release refuses to start or to migrate while such a process is alive; see [CheckReleases].
package processes
