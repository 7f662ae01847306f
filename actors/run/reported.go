package run

import (
	"reflect"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

// A Run with 50 open waits is continued and suspended again after each decision. This file keeps it from recording and
// reporting the remaining waits each time. A suspension records the new waits, and repeats only the few from which the
// Run's standing is computed. A webhook event lists only the waits that no earlier event has listed.

// reportedWaits holds the current turn's waits that were recorded for a webhook. Each value is the sequence number of the
// event that has listed the wait. It is 0 if no event has, because the Run recorded the wait without being suspended.
type reportedWaits map[waitKey]int64

// waitKey identifies a wait across the records that repeat it.
type waitKey struct {
	origin        journal.Origin
	reason        journal.Reason
	callID, alias string
	expiresAt     int64
}

func keyOf(wait journal.Suspended) waitKey {
	key := waitKey{origin: wait.Origin, reason: wait.Reason, alias: wait.Server, expiresAt: wait.ExpiresAt.UnixMilli()}
	switch {
	case wait.Origin == journal.Origin{}:
		key.callID = wait.CallID
	case wait.Reason == journal.ReasonAuthorization:
		// Each retry of a sub-agent that still lacks the user's consent records a new wait. All of them count as the same wait.
		key.origin.Seq = 0
		key.expiresAt = 0
	}
	return key
}

// observeReported updates w.reported for an entry that has just been applied.
func (w *waiter) observeReported(entry journal.Entry) {
	switch entry := entry.(type) {
	case journal.TurnStarted:
		w.reported = nil
	case journal.Resumed: // the call may wait again, as when a server requests input twice
		if wait := w.log.Call(entry.CallID).Wait; wait.Origin == (journal.Origin{}) {
			delete(w.reported, keyOf(*wait))
		}
	case journal.Suspended:
		key := keyOf(entry)
		switch {
		case w.reported[key] != 0:
		case entry.Webhooks == "" && entry.Reported == 0:
			delete(w.reported, key)
		case w.reported == nil:
			w.reported = reportedWaits{key: entry.Reported}
		default:
			w.reported[key] = entry.Reported
		}
	}
}

// markReported sets [journal.Suspended.Reported] in the Suspended records at the end of an append. If a webhook event
// has already listed a wait, the field is the sequence number of that event. For a new wait in a Run with webhooks, it is
// the sequence number of the append's last record. The event for that record then lists the wait.
func (w *waiter) markReported(records []journal.Record) {
	for i, record := range slices.Backward(records) {
		wait, suspends := record.Entry.(journal.Suspended)
		if !suspends {
			return
		}
		wait.Reported = w.reported[keyOf(wait)]
		if wait.Reported == 0 && wait.Webhooks != "" {
			wait.Reported = records[len(records)-1].Seq
		}
		records[i].Entry = wait
	}
}

// withoutRepeats returns the entries of a suspension without the waits that need no further record. Those entries end
// with all of the Run's open waits.
//
// A store does not fold a Run's log, and knows a suspension only by its consecutive records. So the result always has the
// first wait of each reason, by which Runs are listed, and a wait with the earliest expiry; see [journal.Standing].
func (w *waiter) withoutRepeats(entries []journal.Entry) []journal.Entry {
	var waits []journal.Suspended
	for _, entry := range slices.Backward(entries) {
		wait, suspends := entry.(journal.Suspended)
		if !suspends {
			break
		}
		waits = append(waits, wait)
	}
	slices.Reverse(waits)

	kept := slices.Clone(entries[:len(entries)-len(waits)])
	expiresFirst := indexOfEarliest(waits)
	hasReason := map[journal.Reason]bool{}
	for i, wait := range waits {
		if i == expiresFirst || !hasReason[wait.Reason] || !w.isRepeat(wait) {
			kept = append(kept, wait)
		}
		hasReason[wait.Reason] = true
	}
	return kept
}

// indexOfEarliest returns the index of the wait that expires first, or -1 if none expires.
func indexOfEarliest(waits []journal.Suspended) int {
	found := -1
	var earliest time.Time
	for i, wait := range waits {
		if !wait.ExpiresAt.IsZero() && (found < 0 || wait.ExpiresAt.Before(earliest)) {
			found = i
			earliest = wait.ExpiresAt
		}
	}
	return found
}

// isRepeat reports whether recording a wait would add nothing: the journal has the same wait without a decision, and no
// webhook has yet to report it. A wait for a login is never a repeat. A login has no record, so readers take the Run's
// continuation for the end of that wait.
func (w *waiter) isRepeat(wait journal.Suspended) bool {
	if wait.Reason == journal.ReasonAuthorization {
		return false
	}
	logged := w.log.Call(wait.CallID)
	if logged == nil || !w.stillWaits(*logged) || w.hasNewLosses(wait) {
		return false
	}
	if event, hasWebhook := w.reported[keyOf(wait)]; hasWebhook && event == 0 {
		return false
	}
	// The waits of a journal.State have no losses.
	wait.WarningDetails = nil
	wait.UnknownCalls = nil
	return reflect.DeepEqual(*logged.Wait, wait)
}

// hasNewLosses reports whether a wait carries a warning or an unknown call that the Run has not recorded. A sub-agent
// may have had one since its wait started.
func (w *waiter) hasNewLosses(wait journal.Suspended) bool {
	isNew := func(call journal.UnknownCall) bool { return !slices.Contains(w.log.UnknownCalls, call) }
	entries := []journal.Entry{wait}
	w.log.PrepareWarnings(entries, nil)
	return len(journal.WarningsOf(entries[0])) > 0 || slices.ContainsFunc(wait.UnknownCalls, isNew)
}
