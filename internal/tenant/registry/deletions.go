package registry

import (
	"slices"
	"time"
)

const (
	// DeletionWindow is how long the built-in stores keep the row of a deleted resource.
	DeletionWindow = 7 * 24 * time.Hour
	// maxLag is the time without a sync after which the replica reloads everything. An incremental sync could
	// then miss a deletion whose row has been pruned. maxLag is far below DeletionWindow, to allow for clock
	// skew.
	maxLag = 24 * time.Hour
)

// lagging reports whether the last sync is older than maxLag. It uses the wall clock, because the
// monotonic clock stops while a machine is suspended.
func (r *Registry) lagging() bool {
	synced := r.syncedAt.Load()
	return synced != nil && time.Since(synced.Round(0)) > maxLag
}

// recent drops the leading Unix times that are older than DeletionWindow.
func recent(times []int64) []int64 {
	oldest := time.Now().Add(-DeletionWindow).Unix()
	if i := slices.IndexFunc(times, func(at int64) bool { return at > oldest }); i >= 0 {
		return times[i:]
	}
	return nil
}

// RecentDeletions returns how many resources of one kind a tenant has deleted within
// [DeletionWindow].
func (r *Registry) RecentDeletions(kind, tenant string) int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(recent(r.index.deleted[collection{kind, tenant}]))
}
