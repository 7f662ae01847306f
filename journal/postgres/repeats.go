package postgres

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/journal"
)

// repeatMemory is how long a tenant counts as repeating after its latest attempt to create a Run that exists.
const repeatMemory = time.Minute

// repeats keeps repeated requests out of the commits that all tenants share.
//
// The writer assumes that a new Run's ID is unused, which saves a query. If a client repeats an idempotency key, that is
// wrong, and the whole group's commit fails and is sent again. So once a tenant has repeated a request, its next Runs
// are looked up before they join a group, on that tenant's share of the connections for reads.
type repeats struct {
	mu sync.Mutex
	// latest maps each repeating tenant to the time of its latest conflict.
	latest map[string]time.Time
}

// create calls write to store a Run's first records, unless it finds that the Run exists. It then returns the
// [*journal.Conflict].
func (r *repeats) create(ctx context.Context, s *features, id string, first *journal.RunStarted, write func() error) (err error) {
	tenant := first.Scope.Tenant
	if r.isRepeating(tenant) {
		err = sqljournal.CheckSeq(ctx, s, id, 0)
	}
	if err == nil {
		err = write()
	}
	if _, exists := errors.AsType[*journal.Conflict](err); exists {
		r.add(tenant)
	}
	return err
}

func (r *repeats) isRepeating(tenant string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, found := r.latest[tenant]
	return found && time.Since(at) < repeatMemory
}

func (r *repeats) add(tenant string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, found := r.latest[tenant]; !found {
		maps.DeleteFunc(r.latest, func(_ string, at time.Time) bool { return time.Since(at) >= repeatMemory })
	}
	r.latest[tenant] = time.Now()
}

// mayRepeat reports whether an earlier request can have created a root Run with the same ID. That is not so if the ID
// is random, or if the sender has just found the preceding Run to be the last of an idle conversation.
func mayRepeat(id string, first *journal.RunStarted) bool {
	followsIdle := first.Follows != "" && !first.Queued && id == runlog.NextID(first.Follows)
	isDerived := first.Key != "" || first.Conversation != ""
	return first.Parent == nil && isDerived && !followsIdle
}
