package storage_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/messages"
)

var modelCall = journal.ModelCallFinished{Turn: 1, Model: "m", Text: "hello"}

// writeEverything makes each kind of write for a Run that has one record. Half of the appends name their tenant.
func writeEverything(ctx context.Context, s *postgres.Store, tenant string, run int) []func() error {
	id, scope := fmt.Sprint(tenant, run), messages.Scope{Tenant: tenant}
	appending := ctx
	if run%2 == 0 {
		appending = fair.WithTenant(ctx, tenant)
	}
	return []func() error{
		func() error { return s.Append(appending, id, 1, storetest.Numbered(id, 1, modelCall, completed)) },
		func() error { return s.PutNote(ctx, scope, "note", []byte("new"), time.Hour) },
		func() error {
			return s.ReserveUsage(ctx, journal.Reservation{Tenant: tenant, RunID: id, Seq: 1, At: epoch}, func(journal.Balance) bool { return true })
		},
		func() error {
			return s.RemoveDelivery(fair.WithTenant(ctx, tenant), journal.Delivery{WebhookQueue: journal.WebhookQueue{Tenant: tenant}, ID: "msg"})
		},
	}
}

// The other tenants' writes finish while the lock is held, so the test needs no clock.
func TestLockedTenant_DelaysNoOtherAndWritesOnce(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	for name, address := range map[string]func(*testing.T, string) string{
		"direct":    func(_ *testing.T, url string) string { return url },
		"pgbouncer": func(_ *testing.T, url string) string { return server.PgBouncer()(url) },
	} {
		t.Run(name, func(t *testing.T) {
			url := server.Database()
			s := must(postgres.Open(t.Context(), address(t, url)))
			defer s.Close()
			db := openPostgres(url)
			defer db.Close()
			testLockedTenant(t, s, db)
		})
	}
}

func testLockedTenant(t *testing.T, s *postgres.Store, db *database) {
	const runs = 6
	ctx, tenants := t.Context(), []string{"locked_a", "locked_b", "quiet_a", "quiet_b"}
	for _, tenant := range tenants {
		for run := range runs {
			check(write(t, s, fmt.Sprint(tenant, run), 0, epoch, start(tenant, "spec")))
		}
		check(write(t, s, tenant+"old", 0, epoch, start(tenant, "spec"), modelCall, completed))
		must(db.Exec(`INSERT INTO notes VALUES ($1, '', 'note', 'old', 1), ($1, '', 'other', 'old', 1)`, tenant))
		must(db.Exec(`INSERT INTO usage_reservations VALUES ($1, 'gone', 1, '', 0, 0)`, tenant))
		must(db.Exec(`INSERT INTO webhook_outbox VALUES ($1, 'msg', '', '', '', 0, '{}', 0, 0)`, tenant))
	}
	lock := must(db.Begin())
	defer lock.Rollback()
	for _, table := range []string{"runs", "notes", "usage_totals", "usage_reservations", "webhook_outbox"} {
		must(lock.Exec(`SELECT FROM ` + table + ` WHERE tenant LIKE 'locked%' FOR UPDATE`))
	}
	var locked, quiet sync.WaitGroup
	for run := range runs {
		for i, tenant := range tenants {
			for _, one := range writeEverything(ctx, s, tenant, run) {
				[]*sync.WaitGroup{&locked, &quiet}[i/2].Go(func() {
					if err := one(); err != nil {
						t.Errorf("%s: %v", tenant, err)
					}
				})
			}
		}
	}
	quiet.Wait()
	sweep := func(ctx context.Context, tenant string) (int, error) {
		return s.DeleteRuns(ctx, journal.Deletion{Tenant: tenant, FinishedBefore: minute(1), Limit: 1})
	}
	if _, err := sweep(connshare.WithoutRetry(ctx), "locked_a"); !errors.Is(err, connshare.ErrLocked) {
		t.Errorf("sweep of the locked tenant = %v, want ErrLocked", err)
	}
	expect(t, "swept Runs", must(sweep(ctx, "quiet_a")), 1)
	must(s.DeleteNotes(ctx, messages.Scope{}, 100))
	expect(t, "expired notes", db.number(`SELECT count(*) FROM notes WHERE expires_at = 1`), 4)
	for s.LockedAppends() < 2*runs && !t.Failed() {
		time.Sleep(10 * time.Millisecond)
	}

	check(lock.Rollback())
	locked.Wait()
	expect(t, "waiting appends", s.LockedAppends(), 0)
	expect(t, "records", db.number(`SELECT count(*) FROM records JOIN runs ON id = run WHERE tenant LIKE 'locked%'`), 2*3*(runs+1))
	expect(t, "model requests", db.number(`SELECT sum(requests) FROM usage_totals`), len(tenants)*(runs+1))
	expect(t, "new notes", db.number(`SELECT count(*) FROM notes WHERE value = 'new'`), len(tenants))
	expect(t, "deliveries", db.number(`SELECT count(*) FROM webhook_outbox`), 0)
}

func TestReads_LeaveConnectionsToOtherTenantsAndWriters(t *testing.T) {
	t.Parallel()
	url := postgrestest.Start(t).Database()
	s, db := must(postgres.Open(t.Context(), url+"?pool_max_conns=4")), openPostgres(url)
	defer s.Close()
	defer db.Close()
	// Reads of this table block, and keep their connections.
	lock := must(db.Begin())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer lock.Rollback()
	must(lock.Exec(`LOCK audit`))
	flood := func(tenant string, connections int) {
		for range 20 {
			readers.Go(func() { _, _ = s.AuditRecords(fair.WithTenant(t.Context(), tenant), tenant, 1, 1) })
		}
		for db.number(`SELECT count(*) FROM pg_locks WHERE NOT granted`) < connections {
			time.Sleep(10 * time.Millisecond)
		}
	}
	flood("noisy", 3)
	must(s.Conversations(t.Context(), journal.Filter{Query: journal.Query{Tenant: "quiet"}}))
	flood("second", 4)
	check(write(t, s, "quiet0", 0, epoch, start("quiet", "spec")))
	for _, one := range writeEverything(t.Context(), s, "quiet", 0) {
		check(one())
	}
	must(s.Renew(t.Context(), "owner", time.Minute))
}

func TestPutNote_LeavesBacklogToSweep(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		const backlog = 1000
		must(db.Exec(fmt.Sprintf(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
			INSERT INTO notes SELECT 'acme', '', 'n' || i, $1, i FROM n`, backlog), []byte("old")))
		notes := db.a.(interface {
			journal.NoteStore
			DeleteNotes(context.Context, messages.Scope, int) (int64, error)
		})
		ctx, scope, name := t.Context(), messages.Scope{Tenant: "acme"}, fmt.Sprint("n", backlog)
		check(notes.PutNote(ctx, scope, name, []byte("first"), time.Hour))
		for range 31 {
			check(notes.PutNote(ctx, scope, name, []byte("later"), time.Hour))
		}
		expect(t, "notes after 32 writes", db.number(`SELECT count(*) FROM notes`), backlog-32*4)
		expect(t, "first batch", must(notes.DeleteNotes(ctx, messages.Scope{}, 200)), int64(200))
		expect(t, "second batch", must(notes.DeleteNotes(ctx, messages.Scope{}, backlog)), int64(backlog-32*4-201))
		expect(t, "value", string(must(notes.Note(ctx, scope, name))), "first")
	})
}
