package processes

import (
	"context"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/core/storeext"
)

const (
	pollInterval = 100 * time.Millisecond
	// maxWait exceeds the default length of a lease, which is 10 seconds.
	maxWait = 15 * time.Second
	// noticeAfter exceeds the interval between the renewals of a lease, which is at most one second.
	noticeAfter = 2 * time.Second
)

// Live returns the leases that read returns, unless all of their owners are dead. It returns as soon as one lease is
// renewed. Otherwise it waits for the leases to expire, and calls waiting once if that takes a while. A lease that
// outlasts the wait counts as alive, because its process may only be paused.
func Live(ctx context.Context, read func(context.Context) ([]storeext.Lease, error), waiting func()) ([]storeext.Lease, error) {
	start := time.Now()
	first, err := read(ctx)
	if err != nil {
		return nil, err
	}
	isRenewed := func(lease storeext.Lease) bool { return !slices.Contains(first, lease) }
	noticed := false
	leases := first
	for len(leases) > 0 && !slices.ContainsFunc(leases, isRenewed) && time.Since(start) < maxWait {
		if !noticed && time.Since(start) > noticeAfter {
			noticed = true
			waiting()
		}
		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
		if leases, err = read(ctx); err != nil {
			return nil, err
		}
	}
	return leases, nil
}
