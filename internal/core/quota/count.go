package quota

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// tick is the shortest time between two counts of one entry. It applies once the checks of this process may have
	// filled the quota.
	tick = time.Second
	// fullInterval is the time between the counts of a full quota, even without checks, so that the first request
	// after a deletion succeeds.
	fullInterval = 10 * time.Second
	// interval is the time between all other counts. It limits how long the writes of other processes go unnoticed.
	interval = time.Minute
	// A count is followed by a pause of pauseFactor times its duration, up to maxPause. The same entry is not counted
	// again for repeatFactor times that duration, so one tenant's large data takes a hundredth of one connection.
	pauseFactor  = 9
	maxPause     = 5 * time.Second
	repeatFactor = 100
	// roundSize limits the counts that may precede an urgent one.
	roundSize    = 128
	countTimeout = 30 * time.Second
)

// entry is what a process knows about one quota of one tenant.
type entry struct {
	// count is the latest result, which stopped at limit. checks is the number of checks since that count started.
	count, limit, checks int64
	// at is when the count finished, and took its duration. at is zero before the first count.
	at   time.Time
	took time.Duration
}

// step is what happens to an entry next. Counts are made in the order of these values.
type step int

const (
	countUrgently step = iota
	countRoutinely
	keep
	drop
)

// next returns the entry's next step under the current limit, if each check adds perCheck to the count.
func (e *entry) next(limit, perCheck int64, now time.Time) step {
	age := now.Sub(e.at)
	switch {
	case limit == journal.NoQuota:
		return drop
	case age < max(tick, min(repeatFactor*e.took, 10*interval)):
		return keep
	case e.count+e.checks*perCheck >= limit && (e.checks > 0 || age >= fullInterval):
		return countUrgently
	case age < interval && limit == e.limit:
		return keep
	case e.checks == 0 && limit == e.limit:
		return drop
	default:
		return countRoutinely
	}
}

// countLoop counts until no entry is left or ctx is done.
func (m *Meter) countLoop(ctx context.Context) {
	for wait := tick; backoff.Sleep(ctx, wait) == nil; {
		due, more := m.due()
		if !more {
			return
		}
		wait = tick
		if len(due) > roundSize {
			due = due[:roundSize]
			wait = 0
		}
		for _, of := range due {
			if backoff.Sleep(ctx, min(pauseFactor*m.count(ctx, of), maxPause)) != nil {
				return
			}
		}
	}
}

// due returns the entries to count: urgent ones first, and then those with the oldest counts. It drops idle entries.
// If none is left, it reports false, and the caller must exit.
func (m *Meter) due() (due []key, more bool) {
	type candidate struct {
		key
		step step
		at   time.Time
	}
	var found []candidate
	now := time.Now()
	m.mu.Lock()
	for of, entry := range m.entries {
		if next := entry.next(m.limit(of), of.quota.PerCheck(), now); next == drop {
			delete(m.entries, of)
		} else if next != keep {
			found = append(found, candidate{of, next, entry.at})
		}
	}
	more = len(m.entries) > 0
	if !more {
		m.stop()
		m.stop = nil
	}
	m.mu.Unlock()
	slices.SortFunc(found, func(a, b candidate) int { return cmp.Or(cmp.Compare(a.step, b.step), a.at.Compare(b.at)) })
	for _, entry := range found {
		due = append(due, entry.key)
	}
	return due, more
}

// count updates an entry and returns the time that it took. After an error the previous count stays in force.
func (m *Meter) count(ctx context.Context, of key) time.Duration {
	limit := m.limit(of)
	start := time.Now()
	if limit == journal.NoQuota {
		return 0
	}
	m.mu.Lock()
	found := m.entries[of]
	before := *found
	m.mu.Unlock()

	limited, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	count, err := panics.Call(m.logger, func() (int64, error) {
		return m.counters[of.quota](limited, of.tenant, limit)
	})
	took := time.Since(start)

	m.mu.Lock()
	found.at = time.Now()
	found.took = took
	found.limit = limit
	if err == nil {
		found.count = count
		found.checks -= before.checks
	}
	m.mu.Unlock()

	tenant, _, _ := inventory.SplitOwner(of.tenant)
	logger := m.logger.WithLazy(zap.String("tenant", tenant), zap.String("quota", of.quota.Name), zap.Int64("limit", limit))
	switch nearly := limit - limit/10; {
	case ctx.Err() != nil:
	case err != nil:
		m.failures.Do(func() { logger.Warn("cannot count a tenant's stored data; the previous count applies", zap.Error(err)) })
	case count >= limit && before.count < limit:
		logger.Warn("a tenant's quota is full; work that adds to it is rejected")
	case count >= nearly && before.count < nearly:
		logger.Warn("a tenant's quota is nearly full", zap.Int64("used", count))
	}
	return took
}
