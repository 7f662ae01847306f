package membershiptest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

const (
	waitTimeout = 2 * time.Minute
	// A long lease outlives a test, and a medium one expires during it. A medium lease must survive the pause that a
	// busy machine may cause during a join, or between two renewals.
	long   = 2 * time.Hour
	medium = 5 * time.Second
	// clockSkew is how far the store's clock may drift from the lease holder's clock during a medium lease,
	// since either clock may be adjusted. Package membership tolerates a drift of a third of a lease.
	clockSkew    = medium / 100
	pollInterval = 20 * time.Millisecond
)

// contract holds the scenarios of [Run], by name.
var contract = map[string]func(*testing.T, func() membership.Leases){
	"all stores list a joined member":      testJoin,
	"names are unique among live members":  testUniqueNames,
	"one concurrent join per name wins":    testNameRace,
	"join is idempotent":                   testRepeatedJoin,
	"renewal extends a lease":              testRenew,
	"an expired lease cannot be renewed":   testExpiry,
	"drain marks the member":               testDrain,
	"leave removes the member immediately": testLeave,
	"watch reports each change":            testWatch,
	"epochs increase after members leave":  testEpochs,
	"concurrent joins get distinct epochs": testConcurrentJoins,
	"names may contain any text":           testUnusualNames,
	"a cancelled call changes nothing":     testCancellation,
	"calls fail after close":               testClosed,
	"close during calls is safe":           testCloseInUse,
}

// Run tests a store implementation. Each call of cluster creates an empty cluster, and returns a function that
// opens one node's store for it. Run closes the stores.
func Run(t *testing.T, cluster func(t *testing.T) func() membership.Leases) {
	for name, scenario := range contract {
		t.Run(name, func(t *testing.T) { scenario(t, closeAtCleanup(t, cluster(t))) })
	}
}

// closeAtCleanup returns a function like open, whose stores are closed when the test finishes.
func closeAtCleanup(t *testing.T, open func() membership.Leases) func() membership.Leases {
	return func() membership.Leases {
		store := open()
		t.Cleanup(func() {
			testfail.Note(t, store.Close(), "Close:")
		})
		return store
	}
}

func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	t.Cleanup(cancel)
	return ctx
}

// named returns a member with the given node name.
func named(node string) membership.Member {
	return membership.Member{
		ID:      "id-" + node,
		Node:    node,
		Address: node + ".example.com:7001",
		Control: node + ".example.com:7002",
	}
}

func join(t *testing.T, store membership.Leases, m membership.Member, lease time.Duration) membership.Member {
	t.Helper()
	joined, err := store.Join(testContext(t), m, lease)
	if err != nil {
		t.Fatalf("%+v cannot join: %v", m, err)
	}
	return joined
}

func list(t *testing.T, store membership.Leases) []membership.Member {
	t.Helper()
	members, err := store.Members(testContext(t))
	testfail.On(t, err, "the members cannot be listed:")
	return members
}

// await polls until a condition holds.
func await(t *testing.T, what string, is func() bool) {
	t.Helper()
	for began := time.Now(); !is(); time.Sleep(pollInterval) {
		if t.Failed() || time.Since(began) > waitTimeout {
			t.Fatalf("timed out waiting for: %s", what)
		}
	}
}

// awaitGone waits until a member is no longer listed.
func awaitGone(t *testing.T, store membership.Leases, id string) {
	t.Helper()
	await(t, id+" is gone", func() bool {
		return !slices.ContainsFunc(list(t, store), func(member membership.Member) bool { return member.ID == id })
	})
}

func checkMembers(t *testing.T, store membership.Leases, want ...membership.Member) {
	t.Helper()
	if got := list(t, store); !slices.Equal(got, want) {
		t.Errorf("the members are %+v, want %+v", got, want)
	}
}

func checkLost(t *testing.T, call string, err error, id string) {
	t.Helper()
	if lost, ok := errors.AsType[*membership.Lost](err); !ok || lost.ID != id {
		t.Errorf("%s = %v, want Lost", call, err)
	}
}

func testJoin(t *testing.T, open func() membership.Leases) {
	first := open()
	second := open()
	checkMembers(t, first)
	asked := named("a")
	asked.Epoch = 77
	asked.Draining = true
	asked.Joined = time.Unix(1, 0)
	a := join(t, first, asked, long)
	b := join(t, second, named("b"), long)
	c := join(t, first, named("c"), long)
	want := named("a")
	want.Epoch = a.Epoch
	want.Joined = a.Joined
	if a != want || a.Epoch == 0 || a.Joined.IsZero() || a.Joined.Location() != time.UTC {
		t.Errorf("Join = %+v", a)
	}
	if a.Epoch >= b.Epoch || b.Epoch >= c.Epoch {
		t.Errorf("the epochs are %d, %d and %d", a.Epoch, b.Epoch, c.Epoch)
	}
	members := []membership.Member{a, b, c}
	for _, store := range []membership.Leases{first, second, open()} {
		checkMembers(t, store, members...)
	}
	if got, err := first.Renew(testContext(t), b.ID, long); err != nil || !slices.Equal(got, members) {
		t.Errorf("Renew = %+v, %v, want %+v", got, err, members)
	}
}

func testUniqueNames(t *testing.T, open func() membership.Leases) {
	store := open()
	a := join(t, store, named("a"), long)
	next := named("a")
	next.ID = "another id-a"
	refused := func(m membership.Member) {
		t.Helper()
		_, err := open().Join(testContext(t), m, long)
		if taken, ok := errors.AsType[*membership.Taken](err); !ok || *taken != (membership.Taken{Node: m.Node, By: a.ID}) {
			t.Errorf("Join with a taken name or ID = %v, want Taken", err)
		}
	}
	refused(next)
	other := named("b")
	other.ID = a.ID
	refused(other)
	checkMembers(t, store, a)
	testfail.On(t, store.Leave(testContext(t), a.ID))
	b := join(t, store, next, medium)
	awaitGone(t, store, b.ID)
	if c := join(t, store, named("a"), long); c.Epoch <= b.Epoch || b.Epoch <= a.Epoch {
		t.Errorf("epochs = %d, %d, %d, want increasing", a.Epoch, b.Epoch, c.Epoch)
	}
}

func testNameRace(t *testing.T, open func() membership.Leases) {
	const racers = 8
	var won sync.Map
	var racing sync.WaitGroup
	for i := range racers {
		store := open()
		racing.Go(func() {
			m := named("a")
			m.ID = fmt.Sprint("id-", i)
			joined, err := store.Join(testContext(t), m, long)
			if _, taken := errors.AsType[*membership.Taken](err); err == nil {
				won.Store(joined, true)
			} else if !taken {
				t.Error(err)
			}
		})
	}
	racing.Wait()
	var winners []membership.Member
	won.Range(func(key, _ any) bool { winners = append(winners, key.(membership.Member)); return true })
	if got := list(t, open()); len(winners) != 1 || !slices.Equal(got, winners) {
		t.Errorf("%+v won, and the members are %+v", winners, got)
	}
}

func testRepeatedJoin(t *testing.T, open func() membership.Leases) {
	store := open()
	first := join(t, store, named("a"), long)
	if second := join(t, open(), named("a"), long); second != first {
		t.Errorf("it joined as %+v, and again as %+v", first, second)
	}
	checkMembers(t, store, first)
}

func testRenew(t *testing.T, open func() membership.Leases) {
	store := open()
	a := join(t, store, named("a"), medium)
	b := join(t, store, named("b"), medium)
	sent := time.Now()
	await(t, "b expires", func() bool {
		sent = time.Now()
		got, err := store.Renew(testContext(t), a.ID, medium)
		if err != nil || got[0] != a {
			t.Errorf("Renew = %+v, %v", got, err)
		}
		return len(got) == 1
	})
	_, err := store.Renew(testContext(t), b.ID, medium)
	checkLost(t, "Renew after expiry", err, b.ID)
	awaitGone(t, store, a.ID)
	if lasted := time.Since(sent); lasted < medium-clockSkew {
		t.Errorf("a lease of %v expired %v after a renewal was sent", medium, lasted)
	}
}

func testExpiry(t *testing.T, open func() membership.Leases) {
	store := open()
	a := join(t, store, named("a"), medium)
	awaitGone(t, store, a.ID)
	_, err := store.Renew(testContext(t), a.ID, long)
	checkLost(t, "Renew after expiry", err, a.ID)
	checkLost(t, "Drain after expiry", store.Drain(testContext(t), a.ID), a.ID)
	testfail.Note(t, store.Leave(testContext(t), a.ID), "Leave after expiry:")
	_, err = store.Renew(testContext(t), "unknown", long)
	checkLost(t, "Renew of an unknown ID", err, "unknown")
	checkMembers(t, store)
	if _, ok := store.(membership.Rejoinable); !ok {
		return
	}
	if rejoined := join(t, store, a, long); rejoined.Epoch <= a.Epoch {
		t.Errorf("rejoined with epoch %d, want more than %d", rejoined.Epoch, a.Epoch)
	}
}

func testDrain(t *testing.T, open func() membership.Leases) {
	store := open()
	a := join(t, store, named("a"), long)
	b := join(t, store, named("b"), long)
	for range 2 {
		testfail.On(t, open().Drain(testContext(t), a.ID))
	}
	a.Draining = true
	want := []membership.Member{a, b}
	checkMembers(t, store, want...)
	if got, err := store.Renew(testContext(t), a.ID, long); err != nil || !slices.Equal(got, want) {
		t.Errorf("Renew = %+v, %v, want %+v", got, err, want)
	}
}

func testLeave(t *testing.T, open func() membership.Leases) {
	store := open()
	a := join(t, store, named("a"), long)
	b := join(t, store, named("b"), long)
	for range 2 {
		testfail.On(t, store.Leave(testContext(t), a.ID))
		checkMembers(t, open(), b)
	}
	_, err := store.Renew(testContext(t), a.ID, long)
	checkLost(t, "Renew after Leave", err, a.ID)
}
