package runstore

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/historycache"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
)

// isAnn holds ann, and the Scopes that an incomplete comparison would confuse with hers.
var isAnn = map[messages.Scope]bool{
	{Tenant: "acme", Principal: "ann"}:   true,
	{Tenant: "acme", Principal: "bob"}:   false,
	{Tenant: "acme"}:                     false,
	{Tenant: "globex", Principal: "ann"}: false,
}

func TestIsolation_OnlyTheOwnerReadsWritesAndThreads(t *testing.T) {
	ctx := t.Context()
	store := journalmemory.New(0)
	started := journal.RunStarted{
		Scope:    messages.Scope{Tenant: "acme", Principal: "ann"},
		Spec:     "support",
		Metadata: map[string]string{runlog.ThreadLabel: "t"},
	}
	testfail.On(t, store.Append(ctx, "run_1", 0, Numbered("run_1", 0, now, started)))
	for scope, want := range isAnn {
		if writes, err := readWrites(ctx, store, scope, "run_1"); err != nil || (writes != nil) != want {
			t.Errorf("%s reads the writes %v: %v", scope, writes, err)
		}
		thread := runlog.Thread{Scope: scope, Spec: "support", Name: "t"}
		if runs, err := thread.Runs(ctx, store, time.Time{}, 10); err != nil || (len(runs) > 0) != want {
			t.Errorf("the thread of %s has %d Runs: %v", scope, len(runs), err)
		}
	}
}

func TestIsolation_DeletionKeepsTheCachedHistoriesOfOthers(t *testing.T) {
	cache := historycache.Cache{Budget: membudget.New(1 << 30)}
	defer cache.Budget.DropCached(membudget.Scope{})
	for scope := range isAnn {
		cache.Put(membudget.Scope(scope), "history", historycache.History{}, 1)
	}
	deleter := DroppingFrom(cache, storeext.Resolve(journalmemory.New(0)).Deleter)
	_, err := deleter.DeleteRuns(t.Context(), journal.Deletion{Tenant: "acme", Principal: "ann"})
	testfail.On(t, err)
	for scope, deleted := range isAnn {
		if _, cached := cache.Get(membudget.Scope(scope), "history"); cached == deleted {
			t.Errorf("the history of %s is cached: %t", scope, cached)
		}
	}
}
