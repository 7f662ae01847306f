package runs_test

import (
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
)

// queueCounter counts the queries that have entered the queue for a connection, and those that have left it.
type queueCounter struct{ entered, left atomic.Int64 }

func (c *queueCounter) WaitStarted() { c.entered.Add(1) }
func (c *queueCounter) WaitEnded()   { c.left.Add(1) }

// overtaker observes one query that waits among others.
type overtaker struct {
	others   *queueCounter
	isQueued atomic.Bool
	// leftBefore is how many of the others had left the queue when this query did.
	leftBefore atomic.Int64
}

func (o *overtaker) WaitStarted() { o.isQueued.Store(true) }
func (o *overtaker) WaitEnded()   { o.leftBefore.Store(o.others.left.Load()) }

// A lock holds the read that has the pool's only connection, so the other reads stay queued until the check has joined them.
func TestPostgres_BusyPoolIsReadyUnlessStalled(t *testing.T) {
	t.Parallel()
	database := postgrestest.Start(t)
	url := database.Database()
	store, err := postgres.Open(t.Context(), url+"?pool_max_conns=1")
	check(t, err)
	t.Cleanup(func() { store.Close() })
	runtime := newSchedulerRuntime(t, writesOnce, psych.Options{Store: store})

	var background sync.WaitGroup
	defer background.Wait()
	locked, release := make(chan struct{}), make(chan struct{})
	unlock := sync.OnceFunc(func() { close(release) })
	defer unlock()
	background.Go(func() { database.Hold(path.Base(url), "LOCK TABLE psych_journal.runs", locked, release) })
	<-locked
	if runtime.ChecksWithoutModel(harness.Timeout(t, time.Second))[1].Why == "" {
		t.Error("with a locked table, the check passed")
	}

	// Tenants take turns, so the check must overtake both the reads without a tenant and the tenants that have had no turn.
	const tenants = 10
	var reads queueCounter
	reading := connshare.WithWaitObserver(t.Context(), &reads)
	for i := range tenants {
		for _, tenant := range []string{"", fmt.Sprint("tenant", i)} {
			background.Go(func() {
				_, _ = runtime.Runs().List(fair.WithTenant(reading, tenant), journal.Query{Tenant: tenant, Limit: 1})
			})
		}
	}
	harness.WaitUntil(t, "all reads but one are queued", func() bool { return reads.entered.Load() >= 2*tenants-1 })

	readiness := overtaker{others: &reads}
	storeError := make(chan string, 1)
	background.Go(func() {
		storeError <- runtime.ChecksWithoutModel(connshare.WithWaitObserver(t.Context(), &readiness))[1].Why
	})
	harness.WaitUntil(t, "the check is queued", readiness.isQueued.Load)
	unlock()
	if why := <-storeError; why != "" {
		t.Errorf("with a busy pool, the check failed: %s", why)
	}
	// The held read may itself have waited, behind one of the runtime's polls.
	if ahead := readiness.leftBefore.Load(); ahead > 1 {
		t.Errorf("the check waited for %d queued reads", ahead)
	}
}
