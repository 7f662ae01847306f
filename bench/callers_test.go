package bench_test

import (
	"context"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

// concurrently is like [timed], but returns the total duration.
func concurrently(t testing.TB, callers, each int, call func(context.Context) error) time.Duration {
	t.Helper()
	began := time.Now()
	timed(t, callers, each, call)
	return time.Since(began)
}

// timed runs the call function from the given number of goroutines and returns the duration of every call. The
// parameter named each is the number of calls per goroutine.
func timed(t testing.TB, callers, each int, call func(context.Context) error) []time.Duration {
	t.Helper()
	group, ctx := errgroup.WithContext(context.Background())
	took := make([]time.Duration, callers*each)
	for caller := range callers {
		group.Go(func() error {
			for i := range each {
				began := time.Now()
				if err := call(ctx); err != nil {
					return err
				}
				took[caller*each+i] = time.Since(began)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
	return took
}
