// Package webhook delivers the events in a store's outbox as Standard Webhooks.
package webhook

import (
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/journal"
)

// Names returns the webhooks' names, sorted and separated by spaces, for [journal.RunStarted.Webhooks].
func Names(webhooks map[string]journal.Webhook) string {
	if len(webhooks) == 0 {
		return ""
	}
	return strings.Join(slices.Sorted(maps.Keys(webhooks)), " ")
}

// Address sets the Webhooks field of an entry that suspends or finishes a Run. A final entry lists only the
// subscribed webhooks. A suspension lists all of them, because the Run may later be finished by a process that
// does not have the tenant's policy and must rely on this list.
func Address(entry journal.Entry, webhooks map[string]journal.Webhook, gateway bool) journal.Entry {
	switch e := entry.(type) {
	case journal.Suspended:
		e.Webhooks = Names(webhooks)
		return e
	case journal.RunFinished:
		subscribed := maps.Clone(webhooks)
		maps.DeleteFunc(subscribed, func(_ string, w journal.Webhook) bool { return !wants(w, journal.Status(e.State), gateway) })
		if names := Names(subscribed); names != e.Webhooks {
			e.Webhooks = names
			return e
		}
	}
	return entry
}

func wants(webhook journal.Webhook, status journal.Status, gateway bool) bool {
	if gateway && status.Ended() && !webhook.GatewayCalls {
		return false
	}
	return webhook.Events == nil || slices.Contains(webhook.Events, "run."+string(status))
}
