package admission

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/requestkey"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/messages"
)

// LossyRunID returns the ID that releases up to 0.10.0 derived from an idempotency key. It differs from [KeyedRunID] only
// for a key that is not UTF-8, and several such keys share it.
func LossyRunID(scope messages.Scope, key string) string {
	return derivedRunID(requestkey.LossyIDSource(scope, key))
}

// findLossy keeps a job with a binary key from running again after an upgrade. If 0.10.0 has stored the same request
// under its [LossyRunID], findLossy sets c.ID to that ID, so that the write finds the Run as it does for any repeat.
func (a *Admitter) findLossy(ctx context.Context, c *Checked) error {
	if c.Position.ID != "" {
		return nil
	}
	for _, key := range []string{c.Key, c.RouteKey} {
		if !requestkey.IsBinary(key) {
			continue
		}
		id := LossyRunID(c.Scope, key)
		stored, err := runstore.Start(ctx, a.Store, id)
		if err != nil {
			return err
		}
		if stored != nil && c.matchesInAnyVersion(stored) {
			c.ID = id
			return nil
		}
	}
	return nil
}
