package runs_test

import (
	"context"
	"net/url"
	"path"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
)

func TestPostgres_BusyPoolIsReadyUnlessStalled(t *testing.T) {
	t.Parallel()
	database := postgrestest.Start(t)
	direct := database.Database()
	late, err := url.Parse(direct)
	check(t, err)
	relay, err := url.Parse(nettest.NewDelayRelay(t, direct, 50*time.Millisecond).URL)
	check(t, err)
	late.Host = relay.Host
	query := late.Query()
	query.Set("pool_max_conns", "4")
	late.RawQuery = query.Encode()
	store, err := postgres.Open(t.Context(), late.String())
	check(t, err)
	t.Cleanup(func() { store.Close() })
	runtime := newSchedulerRuntime(t, writesOnce, psych.Options{Store: store})
	storeError := func(timeout time.Duration) string {
		return runtime.ChecksWithoutModel(harness.Timeout(t, timeout))[1].Why
	}

	// Three connections need over 80 seconds for these reads.
	reading, stop := context.WithCancel(t.Context())
	var started, readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	for range 5000 {
		started.Add(1)
		readers.Go(func() {
			started.Done()
			_, _ = runtime.Runs().List(reading, journal.Query{Limit: 1})
		})
	}
	started.Wait()
	if why := storeError(40 * time.Second); why != "" {
		t.Errorf("with a busy pool, the check failed: %s", why)
	}

	locked, unlock := make(chan struct{}), make(chan struct{})
	defer close(unlock)
	readers.Go(func() { database.Hold(path.Base(direct), "LOCK TABLE psych_journal.runs", locked, unlock) })
	<-locked
	if storeError(time.Second) == "" {
		t.Error("with a locked table, the check passed")
	}
}
