package storage_test

import (
	"math"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

func (d *database) admin() journal.AdminStore { return d.a.(journal.AdminStore) }

func (d *database) put(t *testing.T, resources ...journal.Resource) {
	head := must(d.admin().AdminRevision(t.Context()))
	for i := range resources {
		resources[i].Revision = head + 1 + int64(i)
	}
	check(d.admin().WriteResources(t.Context(), journal.AuditRecord{}, resources...))
}

func TestWriteResources_PrunesHistory(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		publish := func(tenant, name string, size, times int) journal.ResourceKey {
			key := journal.ResourceKey{Kind: registry.KindSpec, Tenant: tenant, Name: name}
			for range times {
				db.put(t, journal.Resource{ResourceKey: key, Data: make([]byte, size), Versioned: true})
			}
			return key
		}
		want := func(key journal.ResourceKey, states int) {
			t.Helper()
			history := must(db.admin().ResourceHistory(t.Context(), key, math.MaxInt64, 1000))
			if len(history) != states || states > 0 && history[0].Revision-history[states-1].Revision != int64(states-1) {
				t.Errorf("%v has %d states, want the newest %d", key, len(history), states)
			}
		}
		neighbor, idle, deleted := publish("globex", "large", 1<<20, 3), publish("acme", "idle", 1, 2), publish("acme", "deleted", 1, 1)
		db.put(t, journal.Resource{ResourceKey: deleted})
		want(publish("acme", "small", 1, 110), 101)
		want(idle, 2)
		want(deleted, 1)

		want(publish("acme", "large", 1_000_000, 12), 8)
		want(idle, 1)
		want(deleted, 0)
		want(neighbor, 3)

		publish("full", "other", 8<<20, 1)
		want(publish("full", "large", 1<<20, 7), 5)
	})
}

func TestWriteResources_PrunesOldTombstones(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		testenv.Heavy(t, "commits hundreds of writes")
		old := time.Now().Add(-registry.DeletionWindow - time.Minute)
		resource := func(kind, name string, at time.Time, data string) journal.Resource {
			return journal.Resource{ResourceKey: journal.ResourceKey{Kind: kind, Tenant: "acme", Name: name}, At: at, Data: []byte(data)}
		}
		published := resource(registry.KindSpec, "with-history", old, "{}")
		published.Versioned = true
		db.put(t, published, resource(registry.KindSpec, "with-history", old, ""),
			resource(registry.KindToken, "pruned", old, ""), resource(registry.KindToken, "recent", old.Add(time.Hour), ""),
			resource(registry.KindToken, "live", old, "{}"), resource(registry.KindTenant, "", old, ""))
		const pruned = `SELECT count(*) FROM admin_resources WHERE name = 'pruned'`
		for i := 0; i < 10_000 && db.number(pruned) > 0; i++ { // one write in 256 prunes
			check(db.admin().WriteResources(t.Context(), journal.AuditRecord{At: time.Now(), Tenant: "acme"}))
		}
		if left, all := db.number(pruned), db.number(`SELECT count(*) FROM admin_resources`); left != 0 || all != 4 {
			t.Errorf("%d old tombstones remain among %d rows, want 0 among 4", left, all)
		}
	})
}
