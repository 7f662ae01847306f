package wakeup

import (
	"encoding/json"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/fair"
)

const (
	// maxPayload limits the hints of one notification, in bytes. PostgreSQL rejects a payload of 8,000.
	maxPayload = 7500
	// maxPerTenant and maxTenants limit a backlog. Polling finds the Runs whose hints are dropped.
	maxPerTenant, maxTenants = 64, 1024
)

// backlog holds the hints that wait for a notification. The zero value is empty.
type backlog struct{ hints fair.Queue[Hint] }

// add queues a hint, or replaces the queued hint of its Run. It drops the hint if the backlog is full.
func (b *backlog) add(hint Hint) {
	queue := b.hints.Of(hint.Tenant)
	switch i := slices.IndexFunc(queue, func(old Hint) bool { return old.RunID == hint.RunID }); {
	case i >= 0:
		queue[i] = hint
	case len(queue) < maxPerTenant && (len(queue) > 0 || b.hints.NumKeys() < maxTenants):
		b.hints.Push(hint.Tenant, hint)
	}
}

// take removes and encodes the hints that fit in one notification, one of each tenant in turn.
func (b *backlog) take() (hints []json.RawMessage) {
	for size := 0; b.hints.NumKeys() > 0; b.hints.Remove(true) {
		encoded, _ := json.Marshal(b.hints.Next()) // it has only strings
		switch {
		case len(encoded) >= maxPayload: // it fits no notification
		case size+len(encoded) >= maxPayload:
			return hints
		default:
			hints = append(hints, encoded)
			size += len(encoded) + len(",")
		}
	}
	return hints
}
