package async_test

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// goroutines counts the goroutines, after a GC that lets exiting ones finish.
func goroutines() int {
	runtime.GC()
	return runtime.NumGoroutine()
}

// All jobs run concurrently, and no worker remains afterwards, with or without Close.
func TestLanes_GrowsOnDemandAndReapsIdleWorkers(t *testing.T) {
	for _, closed := range []bool{false, true} {
		testenv.Bubble(t, func(t *testing.T) {
			lanes, before := async.NewLanes(), goroutines()
			for range 3 {
				var done sync.WaitGroup
				for range 100 {
					done.Add(1)
					lanes.Go(func() { defer done.Done(); time.Sleep(time.Second) })
				}
				began := time.Now()
				done.Wait()
				if took := time.Since(began); took != time.Second {
					t.Errorf("work that takes a second was done after %s", took)
				}
			}
			if closed {
				lanes.Close()
			} else {
				time.Sleep(time.Second)
			}
			synctest.Wait()
			if after := goroutines(); after != before {
				t.Errorf("%d goroutines were left", after-before)
			}
		})
	}
}

func TestLanes_ReusesIdleWorker(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		lanes := async.NewLanes()
		defer lanes.Close()
		before := goroutines()
		for range 50 {
			lanes.Go(func() {})
			synctest.Wait()
		}
		if after := goroutines(); after != before+1 {
			t.Errorf("sequential jobs used %d workers", after-before)
		}
	})
}
