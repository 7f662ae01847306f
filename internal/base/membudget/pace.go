package membudget

import (
	"context"
	"runtime"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

const (
	// readShare limits one tenant's long reads to 1/readShare of the cores, for example 2 of 8.
	readShare = 4
	// maxPageCost caps the CPU time charged for one page. Any longer time was spent waiting for the store.
	maxPageCost = 50 * time.Millisecond
)

// Pace waits until the account's tenant may read another page of a long log. took is how long the previous page took.
// The budget limits how many pages are in memory, but decoding that many concurrently would take every core.
func (a *Account) Pace(ctx context.Context, took time.Duration) error {
	if a == nil {
		return nil
	}
	delay := a.budget.reads.Reserve(a.tenant, min(took, maxPageCost)*readShare/time.Duration(runtime.GOMAXPROCS(0)))
	if delay == 0 {
		return nil
	}
	if a.OnWait != nil {
		a.OnWait()
	}
	return backoff.Sleep(ctx, delay)
}
