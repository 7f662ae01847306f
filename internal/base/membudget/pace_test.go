package membudget

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestPace_LimitsOneTenantAndNotAnother(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		const readers, pages, page = 16, 10, 10 * time.Millisecond
		budget, start := New(1<<30), time.Now()
		var noisy sync.WaitGroup
		for range readers {
			noisy.Go(func() {
				for range pages {
					if err := budget.Open("noisy", "").Pace(t.Context(), page); err != nil {
						t.Error(err)
					}
				}
			})
		}
		synctest.Wait()
		if err := budget.Open("quiet", "").Pace(t.Context(), page); err != nil || time.Since(start) != 0 {
			t.Errorf("the quiet tenant waited %s: %v", time.Since(start), err)
		}
		noisy.Wait()
		slot := page * readShare / time.Duration(runtime.GOMAXPROCS(0))
		if got, want := time.Since(start), (readers*pages-1)*slot; got != want {
			t.Errorf("the noisy tenant's pages took %s, want %s", got, want)
		}
	})
}
