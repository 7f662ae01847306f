package leaseholder

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/cluster/membership"
)

// world simulates a store and its nodes. All clocks run at the same rate, with different offsets. Requests and
// responses are randomly delayed or lost, and nodes pause.
type world struct {
	now    time.Duration
	lease  time.Duration
	epoch  int64
	leases []storedLease
	nodes  []*node
	flying []flight
}

type storedLease struct {
	member membership.Member
	until  time.Duration
}

// node is a machine with the state that Membership would keep for it.
type node struct {
	id      string
	machine *machine
	// born is the simulated time at which the node's own clock reads 0.
	born time.Duration
	// pausedUntil is when the process resumes. Its clock keeps running.
	pausedUntil time.Duration
	// fence is when the node stops being valid, according to the machine's latest effects.
	fence time.Duration
	why   error
	// seen is set once the node was observed to be invalid.
	seen bool
	// cut holds the peers that the node cannot reach.
	cut map[string]bool
	// storeDown is set if the node cannot reach the store.
	storeDown bool
}

// flight is a request to the store, or its response, in transit.
type flight struct {
	node     *node
	at       time.Duration
	sent     moment
	leaving  bool
	answered bool
	members  []membership.Member
	err      error
}

func (w *world) join(id string, delay time.Duration) *node {
	n := &node{id: id, born: w.now, cut: map[string]bool{}}
	w.now += delay // the request's latency
	w.epoch++
	w.leases = append(w.leases, storedLease{member: membership.Member{ID: id, Node: id, Epoch: w.epoch}, until: w.now + w.lease})
	n.machine = newMachine(rules{id: id, lease: w.lease}, 0)
	n.fence = n.machine.fence
	w.nodes = append(w.nodes, n)
	return n
}

func (w *world) living() (members []membership.Member) {
	for _, one := range w.leases {
		if w.now < one.until {
			members = append(members, one.member)
		}
	}
	return members
}

func (w *world) isLiving(id string) bool {
	return slices.ContainsFunc(w.living(), func(one membership.Member) bool { return one.ID == id })
}

func (n *node) now(w *world) moment { return w.now - n.born }

// valid mirrors Membership.Valid, which works even while the process is paused.
func (n *node) valid(w *world) bool { return n.now(w) < n.fence }

// execute applies a request at the store.
func (w *world) execute(f *flight) {
	f.answered = true
	at := slices.IndexFunc(w.leases, func(one storedLease) bool { return one.member.ID == f.node.id && w.now < one.until })
	switch {
	case at < 0:
		f.err = &membership.Lost{ID: f.node.id}
	case f.leaving:
		w.leases = slices.Delete(w.leases, at, at+1)
	default:
		w.leases[at].until = w.now + w.lease
		f.members = w.living()
	}
}

// apply performs a machine's effects. Its requests arrive after delay.
func (w *world) apply(n *node, effects []effect, delay time.Duration) {
	for _, one := range effects {
		switch wanted := one.(type) {
		case renew:
			w.flying = append(w.flying, flight{node: n, at: w.now + delay, sent: wanted.sent})
		case extend:
			n.fence = wanted.fence
		case lose:
			n.fence, n.why = 0, wanted.why
			if wanted.release {
				w.flying = append(w.flying, flight{node: n, at: w.now + delay, leaving: true})
			}
		}
	}
}

// check verifies the invariant: a node is permanently invalid before the store expires its lease. The store
// therefore lists every valid node.
func (w *world) check(t *rapid.T) {
	for _, n := range w.nodes {
		if n.valid(w) && !w.isLiving(n.id) {
			t.Fatalf("at %v, %s is valid until %v and its lease has ended: %v", w.now, n.id, n.fence+n.born, w.leases)
		}
		if n.valid(w) && (n.seen || n.machine.over()) {
			t.Fatalf("%s is valid and %v, and was seen not to be: %v", n.id, n.machine.state, n.seen)
		}
		n.seen = n.seen || !n.valid(w)
	}
}

// tick advances time by span, and checks the invariant at each lease expiry on the way.
func (w *world) tick(t *rapid.T, span time.Duration) {
	until := w.now + span
	ends := []time.Duration{until}
	for _, one := range w.leases {
		if one.until > w.now && one.until < until {
			ends = append(ends, one.until)
		}
	}
	slices.Sort(ends)
	for _, end := range ends {
		w.now = end
		w.check(t)
	}
}

// drawDuration returns a random fraction of a lease.
func drawDuration(t *rapid.T, lease time.Duration, name string) time.Duration {
	return lease * time.Duration(rapid.SampledFrom([]int{0, 1, 2, 7, 14, 21, 30}).Draw(t, name)) / 60
}

// The invariant holds under any delay, loss or pause.
func TestMachine_NeverValidAfterLeaseExpires(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &world{lease: rapid.SampledFrom([]time.Duration{s, 9 * s, 30 * s}).Draw(t, "lease")}
		for i := range rapid.IntRange(1, 3).Draw(t, "nodes") {
			w.join(fmt.Sprint("n", i), drawDuration(t, w.lease, "joining"))
		}
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			n := rapid.SampledFrom(w.nodes).Draw(t, "node")
			switch what := rapid.IntRange(0, 13).Draw(t, "what"); {
			case what < 4:
				w.tick(t, drawDuration(t, w.lease, "passes"))
			case what < 8 && len(w.flying) > 0:
				// Requests and responses may arrive in any order.
				at := rapid.IntRange(0, len(w.flying)-1).Draw(t, "call")
				f := w.flying[at]
				w.flying = slices.Delete(w.flying, at, at+1)
				switch {
				case !f.answered:
					w.execute(&f)
					if !f.leaving {
						w.flying = append(w.flying, f)
					}
				case f.err != nil:
					w.apply(f.node, f.node.machine.onRenewalFailed(f.node.now(w), f.err), 0)
				default:
					w.apply(f.node, f.node.machine.onRenewed(f.sent, f.node.now(w), f.members), 0)
				}
			case what == 8:
				// The renewal times out, but may still reach the store.
				w.apply(n, n.machine.onRenewalFailed(n.now(w), errUnavailable), 0)
			case what == 9:
				peer := rapid.SampledFrom(w.nodes).Draw(t, "peer")
				n.machine.onReached(peer.id, rapid.Bool().Draw(t, "ok"), n.now(w))
			case what == 10:
				n.machine.onChange()
			default:
				now := n.now(w)
				w.apply(n, n.machine.onTime(now), 0)
				if next := n.machine.next(); !n.machine.over() && next <= now {
					t.Fatalf("at %v it is to be called again at %v", now, next)
				}
			}
			w.check(t)
		}
	})
}

// run simulates normal operation for the duration span. Each node's timers fire when they are due, and the
// delay argument is the one-way latency to the store.
func (w *world) run(t *rapid.T, span, delay time.Duration) {
	const step = 20 * time.Millisecond
	for end := w.now + span; w.now < end; w.tick(t, step) {
		flying := w.flying
		w.flying = nil
		for _, f := range flying {
			switch {
			case f.at > w.now:
				w.flying = append(w.flying, f)
			case f.node.storeDown && !f.answered:
				f.answered, f.err, f.at = true, errUnavailable, w.now+f.node.machine.rules.timeout()
				w.flying = append(w.flying, f)
			case !f.answered:
				w.execute(&f)
				f.at = w.now + delay
				if !f.leaving {
					w.flying = append(w.flying, f)
				}
			case f.node.pausedUntil > w.now:
				w.flying = append(w.flying, f)
			case f.err != nil:
				w.apply(f.node, f.node.machine.onRenewalFailed(f.node.now(w), f.err), delay)
			default:
				w.apply(f.node, f.node.machine.onRenewed(f.sent, f.node.now(w), f.members), delay)
			}
		}
		for _, n := range w.nodes {
			if n.machine.over() || n.pausedUntil > w.now {
				continue
			}
			for _, peer := range w.nodes {
				// A paused, partitioned or lost peer does not respond.
				ok := !n.cut[peer.id] && peer.pausedUntil <= w.now && !peer.machine.over()
				n.machine.onReached(peer.id, ok, n.now(w))
			}
			w.apply(n, n.machine.onTime(n.now(w)), delay)
		}
	}
}

func (w *world) valid() (ids []string) {
	for _, n := range w.nodes {
		if n.valid(w) {
			ids = append(ids, n.id)
		}
	}
	return ids
}

func drawWorld(t *rapid.T) *world {
	w := &world{lease: rapid.SampledFrom([]time.Duration{3 * s, 9 * s}).Draw(t, "lease")}
	for i := range rapid.IntRange(1, 6).Draw(t, "nodes") {
		w.join(fmt.Sprint("n", i), 0)
	}
	return w
}

// A node that is paused or cannot reach the store for a lease is lost, and no other node is.
func TestMachine_LosesOnlyFailedNodes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := drawWorld(t)
		delay := time.Duration(rapid.Int64Range(0, int64(w.lease/12)).Draw(t, "delay"))
		w.run(t, time.Duration(rapid.Int64Range(int64(s), int64(2*w.lease)).Draw(t, "quiet")), delay)
		if len(w.valid()) != len(w.nodes) {
			t.Fatalf("without any trouble only %v are valid", w.valid())
		}
		var want []string
		for _, n := range w.nodes {
			switch rapid.SampledFrom([]string{"fine", "fine", "paused", "store down", "briefly paused"}).Draw(t, n.id) {
			case "paused":
				n.pausedUntil = w.now + 2*w.lease
			case "store down":
				n.storeDown = true
			case "briefly paused":
				n.pausedUntil = w.now + w.lease/4
				want = append(want, n.id)
			default:
				want = append(want, n.id)
			}
		}
		w.run(t, 4*w.lease, delay)
		if got := w.valid(); !slices.Equal(got, want) {
			t.Fatalf("%v are valid, want %v", got, want)
		}
		for _, n := range w.nodes {
			if _, isolated := n.why.(*membership.Isolated); isolated {
				t.Fatalf("%s says %v", n.id, n.why)
			}
		}
	})
}

// If both sides of a partition reach the store but not each other, the larger side survives. On a tie, the
// side with the oldest member survives.
func TestMachine_OneSideSurvivesPartition(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := drawWorld(t)
		w.run(t, s, 0)
		side := map[string]bool{}
		var left, right []string
		for _, n := range w.nodes {
			if side[n.id] = rapid.Bool().Draw(t, n.id); side[n.id] {
				left = append(left, n.id)
			} else {
				right = append(right, n.id)
			}
		}
		for _, n := range w.nodes {
			for _, peer := range w.nodes {
				n.cut[peer.id] = side[n.id] != side[peer.id]
			}
		}
		want := left
		if len(right) > len(left) || len(right) == len(left) && !side["n0"] {
			want = right
		}
		w.run(t, w.lease-s, 0)
		if len(w.valid()) != len(w.nodes) {
			t.Fatalf("before a lease has passed only %v are valid", w.valid())
		}
		w.run(t, 4*w.lease, 0)
		if got := w.valid(); !slices.Equal(got, want) {
			t.Fatalf("%v and %v do not reach each other, and %v are valid", left, right, got)
		}
	})
}
