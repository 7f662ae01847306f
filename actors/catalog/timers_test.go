package catalog_test

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/actors/catalog"
	"github.com/psych-systems/psych-go/messages"
)

// With a long TTL, each change would otherwise leave a sweep timer behind.
func TestCatalog_FrequentChangesLeakNoTimers(t *testing.T) {
	s := &source{offers: true, ttl: new(time.Hour.Milliseconds())}
	withCatalog(t, s, catalog.Deps{}, func(t *testing.T, ask func(bool) *messages.Catalogue) {
		ask(false)
		held := func() uint64 {
			synctest.Wait()
			runtime.GC()
			var now runtime.MemStats
			runtime.ReadMemStats(&now)
			return now.HeapObjects
		}
		changeFor := func(seconds int) {
			for range seconds {
				s.change()
				time.Sleep(time.Second)
			}
		}
		changeFor(100)
		before := held()
		changeFor(3000)
		if after := held(); after > before+3000 {
			t.Errorf("%d objects are held, %d were after the first changes", after, before)
		}
	})
}
