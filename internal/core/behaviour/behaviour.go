// Package behaviour lists the versions of a Run's behaviour.
//
// A Run records the current version in journal.RunStarted.Guard, and its sub-agents inherit it. Every Run executes by
// today's rules. The version only tells a reader what the Run's records contain, and how its requests word the history, so
// that past requests can be rebuilt. A change to what a request says about recorded calls therefore needs a new version.
package behaviour

// The values are stored. Each version includes the ones before it.
const (
	// CountsAll, of 0.1.0, counts every failure of a tool.
	CountsAll = 0
	// CountsRepeats, since 0.2.0, counts only identical failures and transport failures.
	CountsRepeats = 1
	// CountsCalls, since 0.5.0, withholds a failing call instead of its tool. That release was also the first to record the
	// notes about failing calls, to sort a request's tools, and to label an operator's draft with its tenant.
	CountsCalls = 2
	// ListsWrites, since 0.6.0, lists the writes that a request omits, and keeps those of earlier Runs in the history.
	// It also allows more transport failures of harmless calls.
	ListsWrites = 3
	// ListsStoppedWrites, since 0.8.0, also lists the writes of a stopped program. From this version on,
	// journal.RunStarted.Unknown is complete.
	ListsStoppedWrites = 4
	// CountsChanges, since 0.12.0, releases withheld checks after a write, and lets a failed Run have output.
	CountsChanges = 5
	// KeepsPartialWork, since 0.13.0, keeps the results of work that stops halfway, and lets the model read all of them.
	KeepsPartialWork = 6

	// Current is the version of a new Run.
	Current = KeepsPartialWork
)
