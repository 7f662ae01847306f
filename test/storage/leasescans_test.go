package storage_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/pgcost"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
)

// busyRuns is the number of executing Runs in the database of startBusyCluster.
const busyRuns = 600

// startBusyCluster returns a database in which three processes execute the Runs of 20 tenants. Two further Runs of
// tenant0 need an owner: "released" has none, and the lease of "abandoned" has expired.
func startBusyCluster(t *testing.T) *pgcost.Meter {
	meter := pgcost.Start(t)
	check(must(postgres.Open(t.Context(), meter.URL)).Close())
	meter.Exec(fmt.Sprintf(`INSERT INTO owners (owner, until) SELECT 'node' || i, now() + interval '1 hour' FROM generate_series(0, 2) AS i;
		INSERT INTO owners (owner, until) VALUES ('dead', now() - interval '1 minute');
		INSERT INTO runs (run_id, tenant, owner, principal, spec, version, status, reason, expires_at, started_at, changed_at)
		SELECT *, '', 's', 'v', 'running', '', 0, 1, 1 FROM (
			SELECT 'run' || i, 'tenant' || i %% 20, 'node' || i %% 3 FROM generate_series(1, %d) AS i
			UNION ALL VALUES ('released', 'tenant0', ''), ('abandoned', 'tenant0', 'dead')
		) AS unfinished;
		ANALYZE`, busyRuns))
	return meter
}

// expectFewLeaseScans opens a store for an operation, and fails if that scans the leases for each Run or tenant.
func expectFewLeaseScans(t *testing.T, meter *pgcost.Meter, operation func(*postgres.Store)) {
	t.Helper()
	scansOf := func(use func(*postgres.Store)) int {
		return meter.Scans("owners", func() {
			store := must(postgres.Open(t.Context(), meter.URL))
			defer store.Close()
			use(store)
		})
	}
	opening := scansOf(func(*postgres.Store) {})
	// Planning a statement may probe an index too.
	if scans := scansOf(operation) - opening; scans < 1 || scans > 5 {
		t.Errorf("the leases were scanned %d times for %d Runs", scans, busyRuns)
	}
}

func TestOrphans_ScansTheLeasesOnce(t *testing.T) {
	t.Parallel()
	expectFewLeaseScans(t, startBusyCluster(t), func(store *postgres.Store) {
		orphans := must(store.Orphans(t.Context(), time.Now(), 100))
		expect(t, "the orphans", orphans, []journal.Orphan{{RunID: "released", Tenant: "tenant0"}, {RunID: "abandoned", Tenant: "tenant0"}})
	})
}

func TestReserveUsage_ScansTheLeasesOnce(t *testing.T) {
	t.Parallel()
	meter := startBusyCluster(t)
	meter.Exec(`INSERT INTO usage_reservations (tenant, run_id, seq, owner, tokens, cost) SELECT 'acme', run_id, 1, owner, 1, 0 FROM runs; ANALYZE`)
	expectFewLeaseScans(t, meter, func(store *postgres.Store) {
		reservation := journal.Reservation{Tenant: "acme", RunID: "new", Seq: 1, Owner: "node0", At: time.Now()}
		check(store.ReserveUsage(t.Context(), reservation, func(balance journal.Balance) bool {
			expect(t, "the tokens that live processes have reserved", balance.Reserved.Tokens, int64(busyRuns))
			return false
		}))
	})
}
