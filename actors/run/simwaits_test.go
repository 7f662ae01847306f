package run

import (
	"slices"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

// addWebhook addresses the waits of a root Run to a webhook, as the actor does for a tenant that has one.
func (r *simRun) addWebhook(records []journal.Record) {
	for i, record := range records {
		if wait, ok := record.Entry.(journal.Suspended); ok && r.state.Started.Parent == nil {
			wait.Webhooks = "hook"
			records[i].Entry = wait
		}
	}
}

// checkSuspension checks an append that ends with waits. Although it omits most of those that the journal already has, a store
// must be able to tell from it what the Run waits for and until when, and a webhook must learn of each wait exactly once.
func (r *simRun) checkSuspension(records []journal.Record) {
	var reasons []journal.Reason
	for _, record := range slices.Backward(records) {
		wait, suspends := record.Entry.(journal.Suspended)
		if !suspends {
			break
		}
		reasons = append(reasons, wait.Reason)
	}
	if len(reasons) == 0 {
		return
	}
	for _, call := range r.state.Waiting() {
		wait := *call.Wait
		// A sub-agent that has continued tries its login again. Its parent repeats that wait only once a poll finds it still open.
		isRetriedLogin := wait.Reason == journal.ReasonAuthorization && wait.Origin.RunID != "" && !r.run(wait.Origin.RunID).state.Resting
		if wait.Expired(time.Now()) || isRetriedLogin {
			continue
		}
		if !slices.Contains(reasons, wait.Reason) || wait.ExpiresAt.Before(r.standing.ExpiresAt) {
			violate("the records of a suspension do not cover an open wait", "%s: %s of %s", r.id, wait.Reason, wait.CallID)
		}
		if r.state.Started.Parent != nil || wait.Reason == journal.ReasonAuthorization {
			continue
		}
		if events := r.eventsListing(wait); events != 1 {
			violate("an open wait is not reported exactly once", "%s: %d events list %s", r.id, events, wait.CallID)
		}
	}
}

// eventsListing counts the webhook events that list a wait.
func (r *simRun) eventsListing(wait journal.Suspended) int {
	events := map[int64]bool{}
	for _, record := range r.read(0) {
		listed, ok := record.Entry.(journal.Suspended)
		isSame := ok && listed.CallID == wait.CallID && listed.Origin == wait.Origin && listed.Reason == wait.Reason
		if isSame && listed.ExpiresAt.Equal(wait.ExpiresAt) && listed.Reported != 0 {
			events[listed.Reported] = true
		}
	}
	return len(events)
}
