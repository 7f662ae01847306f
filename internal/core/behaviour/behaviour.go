// Package behaviour lists the versions of a Run's behaviour.
//
// A Run records the current version in journal.RunStarted.Guard, and keeps it to its end, as its sub-agents do. Its
// history is replayed and its past requests are rebuilt with today's code. So a change to how calls are counted, or to
// what a request says about recorded calls, applies only from a new version on.
//
// A version does not keep an older process away: that process executes the Run with the newest behaviour that it knows.
// Only a record format does that; see package journalformat.
package behaviour

// The values are stored, and package guard exports some of them. Each version includes the ones before it.
const (
	// CountsAll, of 0.1.0, counts every failure of a tool.
	CountsAll = 0
	// CountsRepeats, since 0.2.0, counts only identical failures and transport failures.
	CountsRepeats = 1
	// CountsCalls, since 0.5.0, withholds a failing call instead of its tool. That release was also the first to sort a
	// request's tools, and to label an operator's draft with its tenant.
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
