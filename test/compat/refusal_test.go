package compat_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	version "github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
)

func TestRefusal_OnlyInspectsBesideATooOldRelease(t *testing.T) {
	t.Parallel()
	released, binary := seventeenthRelease.binary(t), testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		old := serve(t, released, db, peers)
		old.authorize()
		id := old.start("refund")
		old.await(id, "suspended")

		// The commands for administration start their runtime differently if there is a named endpoint. This
		// configuration has one, and that of the release has none.
		directory := configure(t, db, peers, "models: {other: {api: openai, base_url: "+peers.origin+"/v1}}")
		for _, arguments := range []string{
			"serve",
			"migrate",
			"run specs/support.yaml --scope acme/ann --input lookup",
			"runs resume " + id,
			"runs approve " + id + " --by ann",
			"admin tokens create acme/bob",
		} {
			executeFailing(t, directory, binary, arguments, "older release (0.17.0)", "only with "+version.Previous)
		}
		executeFailing(t, old.directory, binary, "admin tokens create acme/bob", "older release (0.17.0)")
		for _, arguments := range []string{"runs ls", "runs show " + id, "admin tenants list", "tools specs/support.yaml --scope acme/ann"} {
			execute(t, directory, binary, strings.Fields(arguments)...)
		}
		// The refused commands have left the Run to the release.
		old.post("runs/"+id+"/approve", "{}")
		old.completes(id, "refund done")

		// The killed process still has its lease, so the new one waits for that to expire.
		waiting := old.start("refund")
		old.await(waiting, "suspended")
		old.kill()
		current := serveIn(t, binary, directory)
		current.post("runs/"+waiting+"/approve", "{}")
		current.completes(waiting, "refund done")
	})
}

// A Go program migrates its store by opening it, which is before it calls psych.New.
func TestRefusal_PrecedesAMigration(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(thirdRelease)
		stop := db.renewLease("owner_abc_s")
		var store journal.Store
		var err error
		if db.server != nil {
			store, err = postgres.Open(t.Context(), db.url)
		} else {
			store, err = sqlite.Open(t.Context(), db.file)
		}
		stop()
		if err == nil {
			check(t, store.Close())
		}
		if failure.KindOf(err) != failure.KindBusy || !strings.Contains(err.Error(), "(0.5.0 or earlier)") {
			t.Errorf("Open = %v, want an error that names the release", err)
		}
		if got := db.schemaVersion(); got != 4 {
			t.Errorf("the refused migration left schema %d, want 4", got)
		}

		db.setLease("owner_abc_s", time.Now().Add(-time.Second))
		db.open()
		if got := db.schemaVersion(); got == 4 {
			t.Error("an expired lease prevented the migration")
		}
	})
}

func TestRefusal_FailsNew(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		const owner = "owner_abc_v0.17.0_s"
		options := psych.Options{Store: db.open()}
		stop := db.renewLease(owner)
		_, err := psych.New(options)
		stop()
		if failure.KindOf(err) != failure.KindBusy || !strings.Contains(err.Error(), "(0.17.0)") {
			t.Fatalf("New = %v, want an error that names the release", err)
		}

		db.setLease(owner, time.Now().Add(-time.Second))
		runtime, err := psych.New(options)
		check(t, err)
		check(t, runtime.Close(t.Context()))
	})
}

// setLease gives an owner a lease in any schema. It may be called from another goroutine than the test's.
func (d *database) setLease(owner string, until time.Time) {
	var value any = until
	if d.server == nil {
		value = until.UnixMilli()
	}
	const upsert = `INSERT INTO owners (owner, until) VALUES ($1, $2) ON CONFLICT (owner) DO UPDATE SET until = excluded.until`
	if _, err := d.Exec(upsert, owner, value); err != nil {
		d.t.Error(err)
	}
}

// renewLease keeps renewing an owner's lease, as a live process does, until stop is called.
func (d *database) renewLease(owner string) (stop func()) {
	if d.server == nil {
		d.SetMaxOpenConns(1)
		d.exec(`PRAGMA busy_timeout = 60000`)
	}
	d.setLease(owner, time.Now().Add(time.Minute))
	var stopped atomic.Bool
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for !stopped.Load() {
			time.Sleep(50 * time.Millisecond)
			d.setLease(owner, time.Now().Add(time.Minute))
		}
	})
	return func() {
		stopped.Store(true)
		renewing.Wait()
	}
}
