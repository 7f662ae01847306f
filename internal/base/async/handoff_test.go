package async

import (
	"runtime"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// More jobs are handed off than the channel holds. All must run, without deadlock.
func TestLanes_RunsJobsHandedToFinishingWorkers(t *testing.T) {
	for range 50 {
		testenv.Bubble(t, func(*testing.T) {
			lanes := &Lanes{handoff: make(chan func(), 1)}
			defer lanes.Close()
			var working sync.WaitGroup
			for range 8 {
				working.Go(func() {
					for range 100 {
						working.Add(1)
						lanes.Go(func() {
							lanes.finish(func() {
								runtime.Gosched()
								lanes.Go(working.Done)
							})
						})
					}
				})
			}
			working.Wait()
		})
	}
}
