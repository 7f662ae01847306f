package leaseholder

import "time"

// moment is a monotonic time, measured from the start of the membership.
type moment = time.Duration

const (
	defaultLease = 9 * time.Second
	minLease     = time.Second
	// maxPeriod limits the time between renewals, however long the lease is.
	maxPeriod = time.Second
	// minGrace is the minimum extra wait for a peer after one lease. A store may round to whole seconds and
	// notice an expiry late.
	minGrace = 2 * time.Second
)

// rules derives a membership's timing from its lease duration.
type rules struct {
	id    string
	lease time.Duration
}

// validity is how long a member stays valid after sending a successful renewal.
func (r rules) validity() time.Duration { return r.lease * 2 / 3 }

// period is the normal interval between renewals.
func (r rules) period() time.Duration { return min(r.lease/9, maxPeriod) }

// gap is the minimum interval between renewals. It applies after a failed renewal or a change notification
// from the store.
func (r rules) gap() time.Duration { return r.period() / 4 }

// propagation is how long all members need to see a change if the store responds promptly.
func (r rules) propagation() time.Duration { return 2 * r.period() }

// timeout limits one renewal, so that a stuck one leaves time for retries.
func (r rules) timeout() time.Duration { return r.lease / 6 }

// partitionTimeout is how long a peer must be unreachable to count as partitioned. It exceeds a lease, so that
// a dead peer drops out of the list first.
func (r rules) partitionTimeout() time.Duration { return r.lease + max(r.lease/3, minGrace) }
