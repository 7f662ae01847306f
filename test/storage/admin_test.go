package storage_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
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

func TestWriteResources_PrunesOwnAuditRecordsAndOldTombstones(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		if testing.Short() {
			t.Skip("inserts 100,000 rows")
		}
		old := time.Now().Add(-registry.DeletionWindow - time.Minute)
		resource := func(kind, name string, at time.Time, data string) journal.Resource {
			return journal.Resource{ResourceKey: journal.ResourceKey{Kind: kind, Tenant: "acme", Name: name}, At: at, Data: []byte(data)}
		}
		db.put(t, resource(registry.KindToken, "pruned", old, ""), resource(registry.KindToken, "recent", old.Add(time.Hour), ""),
			resource(registry.KindToken, "live", old, "{}"), resource(registry.KindTenant, "", old, ""))
		record := func(actor, action, target string) {
			check(db.admin().WriteResources(t.Context(), journal.AuditRecord{
				At: time.Now(), Actor: messages.Scope{Tenant: actor}, Action: action, Tenant: "acme", Target: target,
			}))
		}
		record("platform", "secret.put", "kept")
		record("acme", "token.create", "kept")
		record("acme", "secret.put", "pruned")
		must(db.Exec(`WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 100000)
			INSERT INTO audit (write_id, at, actor_tenant, actor_principal, action, tenant, target, detail)
			SELECT CAST(n AS TEXT), 0, 'acme', '', 'secret.put', 'acme', '', '' FROM numbers`))
		pruned := fmt.Sprint("SELECT count(*) FROM audit WHERE id = ", db.number(`SELECT id FROM audit WHERE target = 'pruned'`))
		for i := 0; i < 10_000 && db.number(pruned) > 0; i++ { // one write in 256 prunes
			record("acme", "secret.put", "")
		}
		for query, want := range map[string]int{
			`audit WHERE actor_tenant = 'acme' AND action = 'secret.put'`: 100_000,
			`audit WHERE target = 'kept'`:                                 2,
			`admin_resources WHERE name = 'pruned'`:                       0,
			`admin_resources`:                                             3,
		} {
			if got := db.number(`SELECT count(*) FROM ` + query); got != want {
				t.Errorf("%s: %d rows, want %d", query, got, want)
			}
		}
	})
}
