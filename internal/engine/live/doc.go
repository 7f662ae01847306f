// Package live delivers a Run's records, streamed text and tool progress to watchers.
//
// There is no queue per watcher. The executing process updates one shared state per Run
// through a [Publisher], and each watcher derives events from the difference between that
// state and what it has delivered. A slow watcher therefore receives larger deltas, and
// costs the Run neither time nor memory. Watchers are woken in batches for the deltas after a response's first.
//
// In a cluster, a relay actor copies the state to the nodes that have watchers. The journal
// remains the authority: a watcher corrects its text against each recorded response, so a
// lost update delays text but never changes the result.
//
// A [Standby] is the one queue. For a second after a decision, it keeps a Run's updates for
// the [Callbacks] of a caller that resumes the Run.
package live
