package leaseholder_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/cluster/leaseholder"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const lease = 9 * time.Second

// gate wraps a store. While it is shut, calls block until their contexts are done.
type gate struct {
	membership.Leases
	mu    sync.Mutex
	shut  bool
	calls map[string]int
}

func (g *gate) set(shut bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.shut = shut
}

func (g *gate) count(call string) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.calls[call]
}

func (g *gate) pass(ctx context.Context, call string) error {
	g.mu.Lock()
	g.calls[call]++
	shut := g.shut
	g.mu.Unlock()
	if shut {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (g *gate) Join(ctx context.Context, m membership.Member, lease time.Duration) (membership.Member, error) {
	if err := g.pass(ctx, "join"); err != nil {
		return membership.Member{}, err
	}
	return g.Leases.Join(ctx, m, lease)
}

func (g *gate) Renew(ctx context.Context, id string, lease time.Duration) ([]membership.Member, error) {
	if err := g.pass(ctx, "renew"); err != nil {
		return nil, err
	}
	return g.Leases.Renew(ctx, id, lease)
}

func (g *gate) Leave(ctx context.Context, id string) error {
	if err := g.pass(ctx, "leave"); err != nil {
		return err
	}
	return g.Leases.Leave(ctx, id)
}

func (g *gate) Watch(ctx context.Context, changed func()) error {
	_ = g.pass(ctx, "watch") // Watch returns nil when its context is done
	return g.Leases.Watch(ctx, changed)
}

// testNode is a membership that records its callbacks.
type testNode struct {
	*leaseholder.Membership
	gate *gate
	mu   sync.Mutex
	// log holds the member lists, followed by the loss.
	log []string
	why error
}

func (s *testNode) events() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.log)
}

func (s *testNode) lost() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.why
}

func nodeNames(members []membership.Member) string {
	var words []string
	for _, one := range members {
		if one.Draining {
			one.Node += "!"
		}
		words = append(words, one.Node)
	}
	return strings.Join(words, " ")
}

// options returns a testNode and the options whose callbacks write to it.
func options(cluster *memory.Cluster, node string) (*testNode, leaseholder.Options) {
	s := &testNode{gate: &gate{Leases: cluster.Open(), calls: map[string]int{}}}
	write := func(word string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.log = append(s.log, word)
	}
	return s, leaseholder.Options{
		Self: membership.Member{ID: "id-" + node, Node: node}, Leases: s.gate, Lease: lease,
		Changed: func(members []membership.Member) { write(nodeNames(members)) },
		Lost: func(why error) {
			write(fmt.Sprintf("lost by %T", why))
			s.mu.Lock()
			defer s.mu.Unlock()
			s.why = why
		},
	}
}

func mustStart(t *testing.T, s *testNode, o leaseholder.Options) *testNode {
	t.Helper()
	var err error
	if s.Membership, err = leaseholder.Start(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s
}

// withCluster runs a test on the named nodes, in virtual time.
func withCluster(t *testing.T, names string, play func(t *testing.T, cluster *memory.Cluster, nodes []*testNode)) {
	testenv.Bubble(t, func(t *testing.T) {
		cluster := memory.New()
		var nodes []*testNode
		for name := range strings.FieldsSeq(names) {
			s, o := options(cluster, name)
			nodes = append(nodes, mustStart(t, s, o))
			time.Sleep(time.Second) // until all have the list
		}
		synctest.Wait()
		play(t, cluster, nodes)
	})
}

func expect(t *testing.T, s *testNode, want ...string) {
	t.Helper()
	synctest.Wait()
	if got := s.events(); !slices.Equal(got, want) {
		t.Errorf("%s received %q, want %q", s.Self().Node, got, want)
	}
}

func TestMembership_JoinDrainLeave(t *testing.T) {
	withCluster(t, "a b", func(t *testing.T, cluster *memory.Cluster, nodes []*testNode) {
		a, b := nodes[0], nodes[1]
		time.Sleep(10 * lease)
		expect(t, a, "a", "a b")
		expect(t, b, "a b")
		if a.Self().Epoch >= b.Self().Epoch || nodeNames(b.Members()) != "a b" || !a.Valid() || !b.Valid() {
			t.Errorf("a is %+v, b has %q", a.Self(), nodeNames(b.Members()))
		}
		if err := a.Drain(t.Context()); err != nil {
			t.Error(err)
		}
		expect(t, a, "a", "a b", "a! b")
		expect(t, b, "a b", "a! b")
		if !a.Valid() {
			t.Error("a node that drains is not valid")
		}
		if err := a.Leave(t.Context()); err != nil {
			t.Error(err)
		}
		if a.Valid() {
			t.Error("a node that left is valid")
		}
		time.Sleep(10 * lease)
		expect(t, a, "a", "a b", "a! b")
		expect(t, b, "a b", "a! b", "b")
		if err := a.Drain(t.Context()); !isA[*membership.Lost](err) {
			t.Errorf("Drain after Leave = %v, want Lost", err)
		}
	})
}

// After Drain returns, all peers know of it, even if the store sends no notifications. Drain returns early if
// its context is done or the node is alone.
func TestDrain_WaitsUntilPeersSeeDrainingState(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		cluster := memory.New()
		var nodes []*testNode
		for _, name := range []string{"a", "b", "c"} {
			s, o := options(cluster, name)
			o.Leases = unwatched{s.gate}
			nodes = append(nodes, mustStart(t, s, o))
			time.Sleep(lease/9 + lease/30)
		}
		canceled, cancel := context.WithTimeout(t.Context(), lease/90)
		defer cancel()
		if err := nodes[0].Drain(canceled); err != nil || canceled.Err() == nil {
			t.Errorf("Drain = %v, context error = %v", err, canceled.Err())
		}
		if err := nodes[1].Drain(t.Context()); err != nil {
			t.Error(err)
		}
		for _, one := range nodes {
			if got := nodeNames(one.Members()); got != "a! b! c" {
				t.Errorf("%s knows %q", one.Self().Node, got)
			}
		}
		for _, one := range nodes[:2] {
			if err := one.Leave(t.Context()); err != nil {
				t.Error(err)
			}
		}
		began := time.Now()
		if err := nodes[2].Drain(t.Context()); err != nil || time.Since(began) > 0 {
			t.Errorf("Drain of the only member = %v after %v", err, time.Since(began))
		}
	})
}

// unwatched is a store that never reports changes.
type unwatched struct{ membership.Leases }

func (unwatched) Watch(ctx context.Context, changed func()) error {
	changed()
	<-ctx.Done()
	return nil
}

func isA[E error](err error) bool {
	_, is := errors.AsType[E](err)
	return is
}

func TestMembership_FencedBeforeLeaseExpires(t *testing.T) {
	withCluster(t, "a b", func(t *testing.T, cluster *memory.Cluster, nodes []*testNode) {
		a, b := nodes[0], nodes[1]
		a.gate.set(true)
		for a.Valid() {
			if nodeNames(b.Members()) != "a b" {
				t.Fatal("a is gone while it is valid")
			}
			time.Sleep(lease / 100)
		}
		expect(t, a, "a", "a b", "lost by *membership.Fenced")
		if why := a.lost(); !errors.Is(why, context.DeadlineExceeded) || !strings.Contains(why.Error(), "id-a") {
			t.Errorf("loss reason = %v", why)
		}
		if nodeNames(b.Members()) != "a b" {
			t.Error("a was gone when it was fenced")
		}
		a.gate.set(false)
		renewals := a.gate.count("renew")
		time.Sleep(2 * lease)
		expect(t, a, "a", "a b", "lost by *membership.Fenced")
		expect(t, b, "a b", "b")
		if a.Valid() || a.gate.count("renew") != renewals {
			t.Error("a fenced node is valid or still renews")
		}
	})
}

func TestMembership_SurvivesBriefStoreOutage(t *testing.T) {
	withCluster(t, "a b", func(t *testing.T, cluster *memory.Cluster, nodes []*testNode) {
		for _, s := range nodes {
			s.gate.set(true)
		}
		time.Sleep(lease / 3)
		for _, s := range nodes {
			s.gate.set(false)
		}
		time.Sleep(3 * lease)
		expect(t, nodes[0], "a", "a b")
		expect(t, nodes[1], "a b")
		if !nodes[0].Valid() || !nodes[1].Valid() {
			t.Error("a node is not valid")
		}
	})
}

func TestMembership_ReportsRevokedLease(t *testing.T) {
	withCluster(t, "a b", func(t *testing.T, cluster *memory.Cluster, nodes []*testNode) {
		a, b := nodes[0], nodes[1]
		if err := cluster.Open().Leave(t.Context(), a.Self().ID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lease)
		expect(t, a, "a", "a b", "lost by *membership.Lost")
		expect(t, b, "a b", "b")
	})
}

func TestMembership_IsolatedNodeReleasesLease(t *testing.T) {
	withCluster(t, "a b c", func(t *testing.T, cluster *memory.Cluster, nodes []*testNode) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		a.Reached("id-b", false)
		a.Reached("id-c", false)
		b.Reached("id-a", false)
		c.Reached("id-a", false)
		time.Sleep(lease)
		if !a.Valid() {
			t.Error("it is not valid before a lease has passed")
		}
		for a.Valid() {
			time.Sleep(lease / 100)
		}
		// This wait is too short for the lease to expire, so peers drop the node only if it released the
		// lease.
		time.Sleep(lease / 9)
		expect(t, a, "a", "a b", "a b c", "lost by *membership.Isolated")
		expect(t, b, "a b", "a b c", "b c")
		time.Sleep(5 * lease)
		expect(t, c, "a b c", "b c")
		isolated, ok := errors.AsType[*membership.Isolated](a.lost())
		if !ok || isolated.Reached != 1 || isolated.Members != 3 {
			t.Errorf("loss reason = %v", a.lost())
		}
	})
}

func TestMembership_IsolatedNodeIsLostIfReleaseFails(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		cluster := memory.New()
		s, o := options(cluster, "b")
		a, other := options(cluster, "a")
		mustStart(t, a, other)
		o.Leases = struct{ *stuckLeave }{&stuckLeave{s.gate}}
		mustStart(t, s, o)
		s.Reached("id-a", false)
		time.Sleep(3 * lease)
		expect(t, s, "a b", "lost by *membership.Isolated")
	})
}

// stuckLeave is a store whose Leave blocks.
type stuckLeave struct{ *gate }

func (*stuckLeave) Leave(ctx context.Context, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

// A callback may be slow, and may stop the membership.
func TestMembership_SlowCallbackDoesNotDelayRenewal(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		cluster := memory.New()
		s, o := options(cluster, "a")
		release, write := make(chan struct{}), o.Changed
		o.Changed = func(members []membership.Member) { <-release; write(members) }
		lost := o.Lost
		o.Lost = func(why error) { s.Stop(); lost(why) }
		mustStart(t, s, o)
		for _, name := range []string{"b", "c"} {
			other, o := options(cluster, name)
			mustStart(t, other, o)
			time.Sleep(time.Second)
		}
		time.Sleep(5 * lease)
		if expect(t, s); !s.Valid() || nodeNames(s.Members()) != "a b c" {
			t.Errorf("it is not valid, or has %q", nodeNames(s.Members()))
		}
		release <- struct{}{}
		release <- struct{}{}
		expect(t, s, "a", "a b")
		if err := cluster.Open().Leave(t.Context(), s.Self().ID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lease)
		close(release)
		expect(t, s, "a", "a b", "a b c", "lost by *membership.Lost")
	})
}

func TestStop_LetsLeaseExpire(t *testing.T) {
	withCluster(t, "a b", func(t *testing.T, cluster *memory.Cluster, nodes []*testNode) {
		a, b := nodes[0], nodes[1]
		for range 2 {
			a.Stop()
		}
		if a.Valid() || nodeNames(b.Members()) != "a b" {
			t.Errorf("it is valid, or the others have %q", nodeNames(b.Members()))
		}
		time.Sleep(2 * lease)
		expect(t, a, "a", "a b")
		expect(t, b, "a b", "b")
	})
}

func TestLeave_TimesOutWithoutReportingLoss(t *testing.T) {
	withCluster(t, "a", func(t *testing.T, cluster *memory.Cluster, nodes []*testNode) {
		a := nodes[0]
		a.gate.set(true)
		time.Sleep(lease / 9)
		if err := cluster.Open().Leave(t.Context(), a.Self().ID); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := a.Leave(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Leave with a blocked store = %v, want a timeout", err)
		}
		expect(t, a, "a")
	})
}

func TestStart_CleansUpOnFailure(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		cluster := memory.New()
		start := func(change func(*testNode, *leaseholder.Options)) error {
			s, o := options(cluster, "a")
			change(s, &o)
			ctx, cancel := context.WithTimeout(t.Context(), 2*lease)
			defer cancel()
			_, err := leaseholder.Start(ctx, o)
			synctest.Wait()
			if told := s.events(); len(told) > 0 {
				t.Errorf("callbacks after a failed start: %q", told)
			}
			return err
		}
		for _, wrong := range []func(*testNode, *leaseholder.Options){
			func(_ *testNode, o *leaseholder.Options) { o.Self.ID = "" },
			func(_ *testNode, o *leaseholder.Options) { o.Self.Node = "" },
			func(_ *testNode, o *leaseholder.Options) { o.Leases = nil },
			func(_ *testNode, o *leaseholder.Options) { o.Lease = time.Millisecond },
		} {
			if err := start(wrong); failure.KindOf(err) != failure.KindSpecInvalid {
				t.Errorf("wrong options get %v", err)
			}
		}
		if err := start(func(s *testNode, _ *leaseholder.Options) { s.gate.set(true) }); failure.KindOf(err) != failure.KindInternal || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a store that hangs gets %v", err)
		}
		if err := start(func(s *testNode, o *leaseholder.Options) { o.Leases = &failingRenew{s.gate} }); !isA[*membership.Fenced](err) {
			t.Errorf("a store that joins and does not renew gets %v", err)
		}
		if members, err := cluster.Open().Members(t.Context()); err != nil || len(members) != 0 {
			t.Errorf("after starts that failed the members are %v (%v)", members, err)
		}
		s, o := options(cluster, "a")
		mustStart(t, s, o)
		if err := start(func(_ *testNode, o *leaseholder.Options) { o.Self.ID = "another" }); !isA[*membership.Taken](err) || !s.Valid() {
			t.Errorf("Start with a taken name = %v, want Taken", err)
		}
	})
}

// failingRenew is a store whose renewals fail.
type failingRenew struct{ *gate }

var errInjected = errors.New("no list")

func (*failingRenew) Renew(context.Context, string, time.Duration) ([]membership.Member, error) {
	return nil, errInjected
}

func TestMembership_UpdatesListIfWatchFails(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		cluster := memory.New()
		s, o := options(cluster, "a")
		o.Leases = &failingWatch{s.gate}
		mustStart(t, s, o)
		b, other := options(cluster, "b")
		mustStart(t, b, other)
		time.Sleep(lease / 8)
		expect(t, s, "a", "a b")
	})
}

// failingWatch is a store that cannot be watched.
type failingWatch struct{ *gate }

func (*failingWatch) Watch(context.Context, func()) error { return errInjected }
