package simulation

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/cluster/membership"
	membershipmemory "github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/journal"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/tokenstore"
)

// The journal, the tokens and the leases are in one database, so a fault of a node's store affects all three.

func (n *node) lacksStore() bool {
	return n.isDown(nodeOutage{fault: storePartitions, node: n}) || n.isDown(storeDown)
}

// reachesStore reports whether an operation reaches the database. During an outage, half of the operations fail immediately.
// The others hang until the outage or their context ends.
func (n *node) reachesStore(ctx context.Context) bool {
	failsImmediately := n.oneIn(2)
	for n.lacksStore() {
		if failsImmediately || n.hasExited() {
			return false
		}
		if backoff.Sleep(ctx, 200*time.Millisecond) != nil {
			return false
		}
	}
	return !n.sometimes(storeErrors, 25) && !n.hasExited()
}

// query performs one operation of a node on the database. A fault may prevent the operation, or lose its response.
func query[T any](ctx context.Context, n *node, operation func() (T, error)) (T, error) {
	var none T
	if err := n.awaitRunning(); err != nil {
		return none, err
	}
	if !n.reachesStore(ctx) {
		return none, errStoreDown
	}
	n.pause(slowStore)
	result, err := operation()
	n.pause(slowStore)
	if err := n.awaitRunning(); err != nil {
		return none, errStoreDown
	}
	if n.lacksStore() || n.sometimes(lostStoreResponse, 15) {
		return none, errStoreDown
	}
	return result, err
}

// queryNow is like query, but fails instead of blocking. It is for what a session does while it holds its mutex; see
// [flakyTokenStore.pause].
func queryNow[T any](n *node, operation func() (T, error)) (T, error) {
	if n.hasExited() || n.isPaused() || n.lacksStore() {
		var none T
		return none, errStoreDown
	}
	return operation()
}

// commit is like query for a write, which may also take effect after it has failed.
func commit[T any](ctx context.Context, n *node, operation func(context.Context) (T, error)) (T, error) {
	return query(ctx, n, func() (T, error) {
		if n.sometimes(lateCommits, 15) {
			time.AfterFunc(n.upTo(3*time.Second), func() { operation(context.Background()) })
			var none T
			return none, errStoreDown
		}
		return operation(ctx)
	})
}

// change is like commit for a write without a result.
func change(ctx context.Context, n *node, operation func(context.Context) error) error {
	_, err := commit(ctx, n, func(ctx context.Context) (any, error) { return nil, operation(ctx) })
	return err
}

// nodeJournal is one node's access to the journal. The features that no Run here uses, such as schedules, have no faults.
type nodeJournal struct {
	*journalmemory.Store
	n *node
}

func (nodeJournal) Durable() bool { return true }

func (j nodeJournal) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	records = slices.Clone(records) // a late commit uses them after Append has returned
	return change(ctx, j.n, func(ctx context.Context) error {
		// The checks must see the records in the order in which they were stored, so both happen under the lock.
		j.n.mu.Lock()
		defer j.n.mu.Unlock()
		err := j.Store.Append(ctx, runID, expected, records)
		if err == nil {
			j.n.cluster.checkRecords(j.n, records)
		}
		return err
	})
}

func (j nodeJournal) Read(ctx context.Context, runID string, after int64) ([]journal.Record, error) {
	return query(ctx, j.n, func() ([]journal.Record, error) { return j.Store.Read(ctx, runID, after) })
}

func (j nodeJournal) Runs(ctx context.Context, wanted journal.Query) ([]journal.Summary, error) {
	return queryNow(j.n, func() ([]journal.Summary, error) { return j.Store.Runs(ctx, wanted) })
}

func (j nodeJournal) Search(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	return queryNow(j.n, func() ([]journal.RunInfo, error) { return j.Store.Search(ctx, filter) })
}

func (j nodeJournal) Orphans(ctx context.Context, now time.Time, limit int, except ...string) ([]journal.Orphan, error) {
	return query(ctx, j.n, func() ([]journal.Orphan, error) { return j.Store.Orphans(ctx, now, limit, except...) })
}

func (j nodeJournal) Owned(ctx context.Context, owner string) ([]journal.Orphan, error) {
	return query(ctx, j.n, func() ([]journal.Orphan, error) { return j.Store.Owned(ctx, owner) })
}

func (j nodeJournal) Living(ctx context.Context, owner string) (bool, error) {
	return query(ctx, j.n, func() (bool, error) { return j.Store.Living(ctx, owner) })
}

func (j nodeJournal) Renew(ctx context.Context, owner string, lease time.Duration) ([]string, error) {
	return commit(ctx, j.n, func(ctx context.Context) ([]string, error) { return j.Store.Renew(ctx, owner, lease) })
}

func (j nodeJournal) Leave(ctx context.Context, owner string) error {
	return change(ctx, j.n, func(ctx context.Context) error { return j.Store.Leave(ctx, owner) })
}

// Notify implements wakeup.Channel, as PostgreSQL does.
func (j nodeJournal) Notify(ctx context.Context, payload string) error {
	return change(ctx, j.n, func(context.Context) error {
		j.n.mu.Lock()
		defer j.n.mu.Unlock()
		for listener, receive := range j.n.cluster.listeners {
			go listener.deliverNotification(receive, payload)
		}
		return nil
	})
}

func (n *node) deliverNotification(receive func(payload string), payload string) {
	if n.has[polling] || n.awaitRunning() != nil || n.lacksStore() {
		return
	}
	receive(payload)
}

// Listen implements wakeup.Channel.
func (j nodeJournal) Listen(ctx context.Context, receive func(payload string)) error {
	j.n.locked(func() { j.n.cluster.listeners[j.n] = receive })
	defer j.n.locked(func() { delete(j.n.cluster.listeners, j.n) })
	receive("")
	<-ctx.Done()
	return ctx.Err()
}

// nodeLeases is one node's access to the membership.
type nodeLeases struct {
	*membershipmemory.Store
	n *node
}

func (l nodeLeases) Join(ctx context.Context, m membership.Member, lease time.Duration) (membership.Member, error) {
	return commit(ctx, l.n, func(ctx context.Context) (membership.Member, error) { return l.Store.Join(ctx, m, lease) })
}

func (l nodeLeases) Renew(ctx context.Context, id string, lease time.Duration) ([]membership.Member, error) {
	return commit(ctx, l.n, func(ctx context.Context) ([]membership.Member, error) { return l.Store.Renew(ctx, id, lease) })
}

func (l nodeLeases) Members(ctx context.Context) ([]membership.Member, error) {
	return query(ctx, l.n, func() ([]membership.Member, error) { return l.Store.Members(ctx) })
}

func (l nodeLeases) Drain(ctx context.Context, id string) error {
	return change(ctx, l.n, func(ctx context.Context) error { return l.Store.Drain(ctx, id) })
}

func (l nodeLeases) Leave(ctx context.Context, id string) error {
	return change(ctx, l.n, func(ctx context.Context) error { return l.Store.Leave(ctx, id) })
}

// nodeTokens is one node's access to the token store.
type nodeTokens struct {
	tokenstore.Store
	n *node
}

// useToken performs an operation on the token store. Those on the record of a session must not block; see [queryNow].
func useToken[T any](ctx context.Context, n *node, key tokenstore.Key, operation func(context.Context) (T, error)) (T, error) {
	if strings.HasPrefix(key.Name, "session/") {
		return queryNow(n, func() (T, error) { return operation(ctx) })
	}
	return commit(ctx, n, operation)
}

func (t nodeTokens) List(ctx context.Context, owner tokenstore.Owner) ([]tokenstore.Key, error) {
	return query(ctx, t.n, func() ([]tokenstore.Key, error) { return t.Store.List(ctx, owner) })
}

func (t nodeTokens) Load(ctx context.Context, key tokenstore.Key) (tokenstore.Record, error) {
	return useToken(ctx, t.n, key, func(ctx context.Context) (tokenstore.Record, error) { return t.Store.Load(ctx, key) })
}

func (t nodeTokens) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	return useToken(ctx, t.n, key, func(ctx context.Context) (uint64, error) { return t.Store.Swap(ctx, key, have, value, guards...) })
}

func (t nodeTokens) Delete(ctx context.Context, key tokenstore.Key, have uint64, guards ...tokenstore.Guard) error {
	_, err := useToken(ctx, t.n, key, func(ctx context.Context) (any, error) { return nil, t.Store.Delete(ctx, key, have, guards...) })
	return err
}
