package router_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/cluster/carrier"
	"github.com/psych-systems/psych-go/internal/cluster/router"
	"github.com/psych-systems/psych-go/messages"
)

// stallingLocator never finds the owners of the given digests.
type stallingLocator struct {
	router.Locator
	stalled *sync.Map
}

func (s stallingLocator) Locate(ctx context.Context, digest string) (string, error) {
	if _, stalls := s.stalled.Load(digest); stalls {
		<-ctx.Done()
		return "", ctx.Err()
	}
	return s.Locator.Locate(ctx, digest)
}

func TestRouter_OneTenantsLookupsDoNotDelayAnother(t *testing.T) {
	stalled := &sync.Map{}
	withCluster(t, func(r *router.Deps, _ *carrier.Deps) { r.Locator = stallingLocator{r.Locator, stalled} }, func(t *testing.T, w *world) {
		l := w.nodes[0]
		for i := range 300 {
			target := targetOf(t, 0)
			target.Key.Tenant, target.Key.Principal = "noisy", fmt.Sprint("user", i)
			key, _ := messages.PoolKeyOf(target.GetKey())
			stalled.Store(key.Digest(), true)
			l.ask(&messages.GetCatalogue{RequestId: fmt.Sprint("noisy", i), Target: target})
		}
		start := time.Now()
		l.ask(&messages.GetCatalogue{RequestId: "quiet", Target: targetOf(t, w.ownedBy(w.nodes[1]))})
		if got := responseTo[*messages.Catalogue](t, l, "quiet"); got.GetFailure() != nil || time.Since(start) > 3*time.Second {
			t.Errorf("after %s the quiet tenant got %v", time.Since(start), got)
		}
		time.Sleep(2 * time.Minute)
	})
}
