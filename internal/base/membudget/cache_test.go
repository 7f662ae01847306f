package membudget

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// fill caches a value of the given total size under each name. A name's first letter is its tenant.
func fill(cache Cache[string, string], bytes int64, names ...string) {
	for _, name := range names {
		cache.Put(Scope{Tenant: name[:1]}, name, name, bytes-entryOverhead)
	}
}

// expectCached checks the cache's values without marking them as used.
func expectCached(t *testing.T, cache Cache[string, string], want ...string) {
	t.Helper()
	var got []string
	cache.DeleteFunc("", func(_ Scope, value string) bool { got = append(got, value); return false })
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("the cache has %v, want %v", got, want)
	}
}

func TestCache_EvictsTenantsOwnEntriesFirst(t *testing.T) {
	cache := Cache[string, string]{New(8000)}
	defer cache.Budget.DropCached(Scope{})
	fill(cache, 1000, "b1", "a1", "a2")
	cache.Get(Scope{Tenant: "a"}, "a1")
	fill(cache, 1000, "a3")
	expectCached(t, cache, "a1", "a3", "b1")
	fill(cache, 2001, "a4", "c1")
	expectCached(t, cache, "a1", "a3", "b1")
	fill(cache, 1000, "c1", "d1")
	expectCached(t, cache, "a1", "a3", "c1", "d1")
}

func TestCache_YieldsToHistoriesDownToReserve(t *testing.T) {
	budget := New(32000)
	defer budget.DropCached(Scope{})
	cache := Cache[string, string]{budget}
	fill(cache, 1000, "a1", "a2", "a3", "b1", "b2")
	budget.AddHistory("a", 6000)
	expectCached(t, cache, "a2", "a3", "b1", "b2")
	if budget.AddHistory("a", 1000); !budget.HasRoom("a", 0) {
		t.Error("entries that can be evicted keep a Run from starting")
	}
	if budget.AddHistory("a", 1); budget.HasRoom("a", 0) || !budget.HasRoom("a", 7001) {
		t.Error("the reserve must count against further Runs, but not stop the only one")
	}
	expectCached(t, cache, "a3", "b1", "b2")
	budget.AddHistory("c", 8000)
	expectCached(t, cache, "b1", "b2")
}

func TestCache_SeparatesScopesAndViews(t *testing.T) {
	budget := New(1 << 20)
	texts, numbers := Cache[string, string]{budget}, Cache[string, int]{budget}
	for _, scope := range []Scope{{"a", ""}, {"a", "x"}, {"a", "y"}, {"b", "x"}} {
		texts.Put(scope, "key", scope.Tenant+scope.Principal, 0)
		numbers.Put(scope, "key", 1, 0)
	}
	expectCached(t, texts, "a", "ax", "ay", "bx")
	budget.DropCached(Scope{"a", "x"})
	expectCached(t, texts, "a", "ay", "bx")
	budget.DropCached(Scope{"a", ""})
	texts.DeleteFunc("a", func(Scope, string) bool { return true })
	numbers.DeleteFunc("b", func(Scope, int) bool { return true })
	if expectCached(t, texts, "bx"); budget.Usage().Cached != entryOverhead {
		t.Errorf("one empty entry counts %d bytes", budget.Usage().Cached)
	}
	budget.DropCached(Scope{})
}

func TestCache_ExpiresUnusedEntries(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		cache := Cache[string, string]{New(1 << 20)}
		for range 2 { // the second round starts with a cache that has emptied itself
			fill(cache, 1000, "a1", "a2")
			time.Sleep(CacheLifetime - time.Minute)
			cache.Get(Scope{Tenant: "a"}, "a1")
			time.Sleep(2 * time.Minute)
			expectCached(t, cache, "a1")
			time.Sleep(CacheLifetime)
			expectCached(t, cache)
		}
	})
}

func TestCache_StaysWithinBudget(t *testing.T) {
	const total = 64000
	rapid.Check(t, func(t *rapid.T) {
		budget, histories := New(total), map[string]int64{}
		defer budget.DropCached(Scope{})
		cache, tenants := Cache[int, int64]{budget}, rapid.SampledFrom([]string{"a", "b", "c"})
		t.Repeat(map[string]func(*rapid.T){
			"put": func(t *rapid.T) {
				bytes := rapid.Int64Range(0, total/3).Draw(t, "bytes")
				cache.Put(Scope{Tenant: tenants.Draw(t, "tenant")}, rapid.IntRange(0, 9).Draw(t, "key"), bytes+entryOverhead, bytes)
			},
			"history": func(t *rapid.T) {
				tenant, bytes := tenants.Draw(t, "tenant"), rapid.Int64Range(0, total/3).Draw(t, "bytes")
				budget.AddHistory(tenant, bytes-histories[tenant])
				histories[tenant] = bytes
			},
			"drop": func(t *rapid.T) { budget.DropCached(Scope{Tenant: tenants.Draw(t, "tenant")}) },
			"": func(t *rapid.T) {
				var all int64
				byTenant, usage := map[string]int64{}, budget.Usage()
				cache.DeleteFunc("", func(scope Scope, bytes int64) bool { all += bytes; byTenant[scope.Tenant] += bytes; return false })
				state := fmt.Sprint("cached ", byTenant, ", histories ", histories, ", usage ", usage)
				if all != usage.Cached || all > total/16 && all+usage.Histories > total/2 {
					t.Fatal("the total is wrong or too large: ", state)
				}
				for tenant, bytes := range byTenant {
					if bytes > total/32 && bytes+histories[tenant] > total/4 {
						t.Fatal(tenant, " exceeds its share: ", state)
					}
				}
			},
		})
	})
}
