package membershiptest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

func testWatch(t *testing.T, open func() membership.Leases) {
	store := open()
	other := open()
	notified := make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(testContext(t))
	ended := make(chan error, 1)
	go func() {
		ended <- store.Watch(ctx, func() {
			select {
			case notified <- struct{}{}:
			default:
			}
		})
	}()
	// sees lists the members after each notification until they match want.
	sees := func(want string) {
		t.Helper()
		for {
			select {
			case <-notified:
				var names []string
				for _, member := range list(t, store) {
					if member.Draining {
						member.Node += "!"
					}
					names = append(names, member.Node)
				}
				if strings.Join(names, " ") == want {
					return
				}
			case <-ctx.Done():
				t.Fatalf("Watch never reported the members %q", want)
			}
		}
	}
	sees("")
	a := join(t, other, named("a"), long)
	sees("a")
	join(t, store, named("b"), long)
	sees("a b")
	testfail.On(t, other.Drain(ctx, a.ID))
	sees("a! b")
	testfail.On(t, other.Leave(ctx, a.ID))
	sees("b")
	cancel()
	if err := <-ended; err != nil {
		t.Errorf("Watch after cancellation = %v, want nil", err)
	}
}

func testEpochs(t *testing.T, open func() membership.Leases) {
	last := int64(0)
	for i := range 6 {
		store := open()
		joined := join(t, store, named(fmt.Sprint("node", i%2)), long)
		if joined.Epoch <= last {
			t.Errorf("the epoch %d follows %d", joined.Epoch, last)
		}
		last = joined.Epoch
		testfail.On(t, store.Drain(testContext(t), joined.ID))
		testfail.On(t, store.Leave(testContext(t), joined.ID))
	}
}

func testConcurrentJoins(t *testing.T, open func() membership.Leases) {
	const nodes = 25
	store := open()
	var mu sync.Mutex
	var joined []membership.Member
	var joining sync.WaitGroup
	for i := range nodes {
		joining.Go(func() {
			m, err := store.Join(testContext(t), named(fmt.Sprint("node", i)), long)
			if err != nil {
				t.Error(err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			joined = append(joined, m)
		})
	}
	joining.Wait()
	slices.SortFunc(joined, func(a, b membership.Member) int { return int(a.Epoch - b.Epoch) })
	for i := range len(joined) - 1 {
		if joined[i].Epoch == joined[i+1].Epoch {
			t.Errorf("duplicate epoch: %+v and %+v", joined[i], joined[i+1])
		}
	}
	if got := list(t, open()); !slices.Equal(got, joined) || len(got) != nodes {
		t.Errorf("the members are %+v, want %+v", got, joined)
	}
}

func testUnusualNames(t *testing.T, open func() membership.Leases) {
	store := open()
	var want []membership.Member
	for _, name := range []string{"a", "A", "a/b", "a/", "/", "größe", "工具", `quo"ted`, "a b", "%", "..", strings.Repeat("x", 1000)} {
		want = append(want, join(t, store, named(name), long))
	}
	checkMembers(t, store, want...)
	for i, member := range want {
		testfail.On(t, store.Leave(testContext(t), member.ID))
		checkMembers(t, store, want[i+1:]...)
	}
}

func testCancellation(t *testing.T, open func() membership.Leases) {
	store := open()
	a := join(t, store, named("a"), long)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, joining := store.Join(ctx, named("b"), long)
	_, renewing := store.Renew(ctx, a.ID, long)
	_, listing := store.Members(ctx)
	for _, err := range []error{joining, renewing, listing, store.Drain(ctx, a.ID), store.Leave(ctx, a.ID)} {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("a cancelled call got %v", err)
		}
	}
	checkMembers(t, store, a)
}

func testClosed(t *testing.T, open func() membership.Leases) {
	store := open()
	a := join(t, store, named("a"), long)
	for range 2 {
		testfail.Note(t, store.Close())
	}
	ctx := testContext(t)
	_, joining := store.Join(ctx, named("b"), long)
	_, renewing := store.Renew(ctx, a.ID, long)
	_, listing := store.Members(ctx)
	watching := store.Watch(ctx, func() {})
	for _, err := range []error{joining, renewing, listing, watching, store.Drain(ctx, a.ID), store.Leave(ctx, a.ID)} {
		if !errors.Is(err, membership.ErrClosed) {
			t.Errorf("call after Close = %v, want ErrClosed", err)
		}
	}
	checkMembers(t, open(), a)
}

func testCloseInUse(t *testing.T, open func() membership.Leases) {
	store := open()
	a := join(t, store, named("a"), long)
	watched := make(chan struct{})
	var once sync.Once
	var using sync.WaitGroup
	using.Go(func() {
		if err := store.Watch(testContext(t), func() { once.Do(func() { close(watched) }) }); !errors.Is(err, membership.ErrClosed) {
			t.Errorf("Watch = %v, want ErrClosed", err)
		}
	})
	<-watched
	begun := make(chan struct{}, 4)
	for range cap(begun) {
		using.Go(func() {
			for first := true; ; first = false {
				_, err := store.Renew(testContext(t), a.ID, long)
				if errors.Is(err, membership.ErrClosed) {
					return
				}
				if err != nil {
					t.Errorf("a renewal while the store was closed got %v", err)
					return
				}
				if first {
					begun <- struct{}{}
				}
			}
		})
	}
	for range cap(begun) {
		<-begun
	}
	testfail.Note(t, store.Close())
	using.Wait()
}
