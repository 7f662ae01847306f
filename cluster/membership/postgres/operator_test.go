package postgres_test

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/postgres"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/cluster/leaseholder"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
)

const waitTimeout = time.Minute

// startNode starts a node in a new database, and also returns the database's name.
func startNode(t *testing.T, server *postgrestest.Server, lease time.Duration) (node *leaseholder.Membership, lost chan error, database string) {
	t.Helper()
	address := server.Database()
	at, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	store, err := postgres.Open(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	lost = make(chan error, 1)
	node, err = leaseholder.Start(t.Context(), leaseholder.Options{
		Self: membership.Member{ID: "id-a", Node: "a"}, Leases: store, Lease: lease, Lost: func(why error) { lost <- why },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.Stop)
	return node, lost, strings.TrimPrefix(at.Path, "/")
}

func awaitLoss(t *testing.T, lost <-chan error) error {
	t.Helper()
	select {
	case why := <-lost:
		return why
	case <-time.After(waitTimeout):
		t.Fatal("the node was not lost")
		return nil
	}
}

func TestStore_DeletingRowRevokesLease(t *testing.T) {
	server := start(t)
	node, lost, database := startNode(t, server, 10*waitTimeout)
	server.Do(database, `DELETE FROM psych_cluster.members WHERE node = 'a'`)
	why := awaitLoss(t, lost)
	if _, is := errors.AsType[*membership.Lost](why); !is || node.Valid() {
		t.Errorf("loss reason = %v", why)
	}
}

// Another transaction locks the node's row for longer than a lease. The node must be fenced before the lease
// expires, and the blocked renewal must not revive it.
func TestStore_LockedRowFencesNodeBeforeExpiry(t *testing.T) {
	server := start(t)
	node, lost, database := startNode(t, server, 12*time.Second)
	held, release, over := make(chan struct{}), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(over)
		server.Hold(database, `SELECT FROM psych_cluster.members FOR UPDATE`, held, release)
	}()
	<-held
	why := awaitLoss(t, lost)
	if _, is := errors.AsType[*membership.Fenced](why); !is || !errors.Is(why, context.DeadlineExceeded) || node.Valid() {
		t.Errorf("loss reason = %v", why)
	}
	if living := server.Count(database, `SELECT count(*) FROM psych_cluster.members WHERE until > clock_timestamp()`); living != 1 {
		t.Error("the lease expired before the node was fenced")
	}
	for server.Count(database, `SELECT count(*) FROM psych_cluster.members WHERE until > clock_timestamp()`) != 0 {
		time.Sleep(20 * time.Millisecond)
	}
	close(release)
	<-over
	if living := server.Count(database, `SELECT count(*) FROM psych_cluster.members WHERE until > clock_timestamp()`); living != 0 {
		t.Error("its lease was revived")
	}
}

func TestRenew_DeletesOnlyExpiredRows(t *testing.T) {
	server := start(t)
	node, _, database := startNode(t, server, 10*waitTimeout)
	server.Do(database, `INSERT INTO psych_cluster.members SELECT 'gone ' || i, 'gone ' || i, '', '', -i, false, now(), now() - i * interval '1 s' FROM generate_series(0, 99) AS i`)
	for server.Count(database, `SELECT count(*) FROM psych_cluster.members`) != 1 {
		time.Sleep(20 * time.Millisecond)
	}
	if members := node.Members(); len(members) != 1 || !node.Valid() {
		t.Errorf("the members are %v", members)
	}
}

func TestWatch_FailsWhenConnectionBreaks(t *testing.T) {
	server := start(t)
	address := server.Database()
	store, err := postgres.Open(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	watching, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- store.Watch(t.Context(), sync.OnceFunc(func() { close(watching) })) }()
	<-watching
	server.Do("postgres", `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE 'LISTEN%'`)
	select {
	case err := <-ended:
		if failure.KindOf(err) != failure.KindInternal || !strings.Contains(err.Error(), "the membership store") {
			t.Errorf("it ended with %v", err)
		}
	case <-time.After(waitTimeout):
		t.Error("it did not end")
	}
}

// The error passed to Lost includes the connection error, but not the password.
func TestStore_ServerCrashFencesNode(t *testing.T) {
	server := start(t)
	node, lost, _ := startNode(t, server, 12*time.Second)
	server.Crash()
	why := awaitLoss(t, lost)
	// The member's validity may expire, which cancels the last renewal, before the connection is refused.
	because := strings.HasSuffix(why.Error(), "connection refused") || errors.Is(why, context.DeadlineExceeded)
	if _, is := errors.AsType[*membership.Fenced](why); !is || !because || node.Valid() || strings.Contains(why.Error(), postgrestest.Password) {
		t.Errorf("loss reason = %v", why)
	}
}
