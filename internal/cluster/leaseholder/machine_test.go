package leaseholder

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/cluster/membership"
)

const s = time.Second

var testRules = rules{id: "a", lease: 9 * s}

var errUnavailable = errors.New("the store is unavailable")

// describe writes each effect as a short string:
//
//	renew within 1s                            The lease is renewed, with a timeout of one second.
//	valid until 6s                             The member stays valid until that time on the machine's clock.
//	publish a b                                The member list is now a and b.
//	lose by *membership.Lost, release: false   The membership ends with that error; "true" releases the lease first.
func describe(effects []effect) []string {
	var words []string
	for _, one := range effects {
		switch e := one.(type) {
		case renew:
			words = append(words, fmt.Sprintf("renew within %v", e.timeout))
		case extend:
			words = append(words, fmt.Sprintf("valid until %v", e.fence))
		case publish:
			words = append(words, "publish "+ids(e.members))
		case lose:
			words = append(words, fmt.Sprintf("lose by %T, release: %v", e.why, e.release))
		}
	}
	return words
}

func ids(members []membership.Member) string {
	var ids []string
	for _, one := range members {
		ids = append(ids, one.ID)
	}
	return strings.Join(ids, " ")
}

// memberList parses a member list in epoch order. The suffix "!" marks a draining member.
func memberList(ids string) (members []membership.Member) {
	for i, id := range strings.Fields(ids) {
		id, drains := strings.CutSuffix(id, "!")
		members = append(members, membership.Member{ID: id, Node: id, Epoch: int64(i + 1), Draining: drains})
	}
	return members
}

func TestMachine_Transitions(t *testing.T) {
	type step struct {
		at    moment
		does  func(m *machine, now moment) []effect
		want  []string
		state state
	}
	tick := func(m *machine, now moment) []effect { return m.onTime(now) }
	renewed := func(sent moment, list string) func(*machine, moment) []effect {
		return func(m *machine, now moment) []effect { return m.onRenewed(sent, now, memberList(list)) }
	}
	fails := func(err error) func(*machine, moment) []effect {
		return func(m *machine, now moment) []effect { return m.onRenewalFailed(now, err) }
	}
	hint := func(m *machine, _ moment) []effect { m.onChange(); return nil }
	reaches := func(id string, ok bool) func(*machine, moment) []effect {
		return func(m *machine, now moment) []effect { m.onReached(id, ok, now); return nil }
	}
	renews := []string{"renew within 1.5s"}
	joins := []step{{0, tick, renews, joining}, {s / 100, renewed(0, "a b"), []string{"valid until 6s", "publish a b"}, member}}
	after := func(steps ...step) []step { return append(slices.Clone(joins), steps...) }
	for name, steps := range map[string][]step{
		"an unchanged list is not published again": after(
			step{s / 2, tick, nil, member},
			step{s, tick, renews, member},
			step{s + 1, tick, nil, member},
			step{s + 2, renewed(s, "a b"), []string{"valid until 7s"}, member},
			step{2 * s, tick, renews, member},
			step{2*s + 1, renewed(2*s, "a b c"), []string{"valid until 8s", "publish a b c"}, member},
		),
		"validity starts when the renewal was sent": after(
			step{s, tick, renews, member},
			step{2*s + s/2, renewed(s, "a b"), []string{"valid until 7s"}, member},
		),
		"a paused process is fenced": after(
			step{6*s - 1, tick, []string{"renew within 1ns"}, member},
			step{6 * s, tick, []string{"lose by *membership.Fenced, release: false"}, fenced},
			step{6*s + 1, renewed(6*s-1, "a b"), nil, fenced},
			step{7 * s, tick, nil, fenced},
		),
		"a response after the fence is too late": after(
			step{5 * s, tick, []string{"renew within 1s"}, member},
			step{6 * s, renewed(5*s, "a b"), []string{"lose by *membership.Fenced, release: false"}, fenced},
		),
		"a failed renewal is retried until the fence": after(
			step{s, tick, renews, member},
			step{3 * s, fails(errUnavailable), nil, member},
			step{3*s + s/4 - 1, tick, nil, member},
			step{3*s + s/4, tick, renews, member},
			step{5*s + s/2, fails(errUnavailable), nil, member},
			step{5*s + 3*s/4, tick, []string{"renew within 250ms"}, member},
			step{6 * s, fails(errUnavailable), []string{"lose by *membership.Fenced, release: false"}, fenced},
		),
		"an expired lease is lost immediately": after(
			step{s, tick, renews, member},
			step{s + 1, fails(fmt.Errorf("wrapped: %w", &membership.Lost{ID: "a"})), []string{"lose by *membership.Lost, release: false"}, fenced},
		),
		"a list without the node means that its lease is lost": after(
			step{s, tick, renews, member},
			step{s + 1, renewed(s, "b"), []string{"lose by *membership.Lost, release: false"}, fenced},
		),
		"a burst of changes causes one early renewal": after(
			step{s / 8, hint, nil, member},
			step{s / 8, hint, nil, member},
			step{s / 8, tick, nil, member},
			step{s / 4, tick, renews, member},
			step{s/4 + 1, hint, nil, member},
			step{s/2 + 1, tick, nil, member}, // only one renewal is in flight
			step{s/2 + 2, renewed(s/4, "a b"), []string{"valid until 6.25s"}, member},
			step{s/2 + 3, tick, renews, member},
		),
		"a draining member stays valid": after(
			step{s, tick, renews, member},
			step{s + 1, renewed(s, "a! b"), []string{"valid until 7s", "publish a b"}, draining},
		),
		"leaving is final": after(
			step{s, tick, renews, member},
			step{s, func(m *machine, _ moment) []effect { m.becomeLeft(); return nil }, nil, left},
			step{s + 1, renewed(s, "a b"), nil, left},
			step{s + 2, fails(&membership.Lost{ID: "a"}), nil, left},
			step{9 * s, tick, nil, left},
			step{9 * s, func(m *machine, _ moment) []effect { return m.onExtendTooLate() }, nil, left},
		),
		"a late extension fences the member": after(
			step{s, func(m *machine, _ moment) []effect { return m.onExtendTooLate() }, []string{"lose by *membership.Fenced, release: false"}, fenced},
		),
		"a response resets a peer's partition timer": {
			{0, tick, renews, joining},
			{0, renewed(0, "b a"), []string{"valid until 6s", "publish b a"}, member},
			{s, reaches("b", false), nil, member},
			{2 * s, reaches("b", true), nil, member},
			{3 * s, reaches("b", false), nil, member},
			{5 * s, tick, []string{"renew within 1s"}, member},
			{5 * s, renewed(5*s, "b a"), []string{"valid until 11s"}, member},
			{10 * s, tick, []string{"renew within 1s"}, member},
			{10 * s, renewed(10*s, "b a"), []string{"valid until 16s"}, member},
			{15 * s, tick, []string{"renew within 1s"}, member},
			{15 * s, renewed(15*s, "b a"), []string{"valid until 21s"}, member},
			{15*s + 1, tick, nil, member},
			{16 * s, tick, renews, member},
			{16 * s, renewed(16*s, "b a"), []string{"valid until 22s", "lose by *membership.Isolated, release: true"}, fenced},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(testRules, 0)
			for i, step := range steps {
				if got := describe(step.does(m, step.at)); !slices.Equal(got, step.want) || m.state != step.state {
					t.Fatalf("step %d does %q and is %v, want %q and %v", i, got, m.state, step.want, step.state)
				}
			}
		})
	}
}

func TestMachine_Quorum(t *testing.T) {
	for _, row := range []struct {
		self, members, cut string
		stays              bool
	}{
		{"a", "a", "", true},
		{"a", "a b", "b", true},
		{"b", "a b", "a", false},
		{"a", "a b c", "b", true},
		{"a", "a b c", "b c", false},
		{"c", "a b c", "a", true},
		{"a", "a b c d", "c d", true},
		{"b", "a b c d", "c d", true},
		{"c", "a b c d", "a b", false},
		{"d", "a b c d", "a", true},
		{"a", "a b c d", "b c d", false},
		{"d", "a b c d e", "a b", true},
		{"a", "a b c d e", "c d e", false},
		{"a", "a b c", "x y z", true}, // non-members are ignored
		{"b", "a b", "b a", false},    // a report about itself is ignored
	} {
		m := newMachine(rules{id: row.self, lease: 9 * s}, 0)
		m.onRenewed(0, 0, memberList(row.members))
		for id := range strings.FieldsSeq(row.cut) {
			m.onReached(id, false, 0)
		}
		timeout := m.rules.partitionTimeout()
		m.fence = 2 * timeout
		if m.onRenewed(timeout, timeout, memberList(row.members)); m.state != member {
			t.Errorf("%s of %q is %v before the partition timeout for %q", row.self, row.members, m.state, row.cut)
		}
		m.onRenewed(timeout+1, timeout+1, memberList(row.members))
		if stays := m.state == member; stays != row.stays {
			t.Errorf("%s of %q, cut off from %q, stays: %v", row.self, row.members, row.cut, stays)
		}
	}
}

func TestRules_AllowRenewalRetriesForAnyLeaseDuration(t *testing.T) {
	for _, lease := range []time.Duration{s, 2 * s, 3 * s, 9 * s, 30 * s, time.Hour} {
		r := rules{lease: lease}
		tries := (r.validity() - r.period()) / (r.timeout() + r.gap())
		if r.validity() >= lease || r.period() > s || r.gap() <= 0 || tries < 2 || r.partitionTimeout() <= lease {
			t.Errorf("lease %v: validity %v, period %v, timeout %v, %d attempts, partition timeout %v",
				lease, r.validity(), r.period(), r.timeout(), tries, r.partitionTimeout())
		}
	}
}
