package membership

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const s = time.Second

var nine = rules{id: "a", lease: 9 * s}

var errAway = errors.New("the store is away")

// told are effects in words.
func told(effects []effect) []string {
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
			words = append(words, fmt.Sprintf("lose by %T, give back: %v", e.why, e.release))
		}
	}
	return words
}

func ids(members []Member) string {
	var ids []string
	for _, one := range members {
		ids = append(ids, one.ID)
	}
	return strings.Join(ids, " ")
}

// living is a list of members, in the order of their epochs; one with "!" drains.
func living(ids string) (members []Member) {
	for i, id := range strings.Fields(ids) {
		id, drains := strings.CutSuffix(id, "!")
		members = append(members, Member{ID: id, Node: id, Epoch: int64(i + 1), Draining: drains})
	}
	return members
}

func TestStories(t *testing.T) {
	type step struct {
		at    moment
		does  func(m *machine, now moment) []effect
		want  []string
		state state
	}
	looks := func(m *machine, now moment) []effect { return m.onTime(now) }
	renewed := func(sent moment, list string) func(*machine, moment) []effect {
		return func(m *machine, now moment) []effect { return m.onRenewed(sent, now, living(list)) }
	}
	fails := func(err error) func(*machine, moment) []effect {
		return func(m *machine, now moment) []effect { return m.onRenewalFailed(now, err) }
	}
	hears := func(m *machine, _ moment) []effect { m.onChange(); return nil }
	reaches := func(id string, ok bool) func(*machine, moment) []effect {
		return func(m *machine, now moment) []effect { m.onReached(id, ok, now); return nil }
	}
	renews := []string{"renew within 1.5s"}
	joins := []step{{0, looks, renews, joining}, {s / 100, renewed(0, "a b"), []string{"valid until 6s", "publish a b"}, member}}
	after := func(steps ...step) []step { return append(slices.Clone(joins), steps...) }
	for name, story := range map[string][]step{
		"a list that is the same is not told again": after(
			step{s / 2, looks, nil, member},
			step{s, looks, renews, member},
			step{s + 1, looks, nil, member},
			step{s + 2, renewed(s, "a b"), []string{"valid until 7s"}, member},
			step{2 * s, looks, renews, member},
			step{2*s + 1, renewed(2*s, "a b c"), []string{"valid until 8s", "publish a b c"}, member},
		),
		"the fence counts from when the renewal was sent, not from its answer": after(
			step{s, looks, renews, member},
			step{2*s + s/2, renewed(s, "a b"), []string{"valid until 7s"}, member},
		),
		"a fence that passed is told, also where the process stood still": after(
			step{6*s - 1, looks, []string{"renew within 1ns"}, member},
			step{6 * s, looks, []string{"lose by *membership.Fenced, give back: false"}, fenced},
			step{6*s + 1, renewed(6*s-1, "a b"), nil, fenced},
			step{7 * s, looks, nil, fenced},
		),
		"an answer that comes after the fence is too late": after(
			step{5 * s, looks, []string{"renew within 1s"}, member},
			step{6 * s, renewed(5*s, "a b"), []string{"lose by *membership.Fenced, give back: false"}, fenced},
		),
		"a renewal that fails is made again soon, until the fence": after(
			step{s, looks, renews, member},
			step{3 * s, fails(errAway), nil, member},
			step{3*s + s/4 - 1, looks, nil, member},
			step{3*s + s/4, looks, renews, member},
			step{5*s + s/2, fails(errAway), nil, member},
			step{5*s + 3*s/4, looks, []string{"renew within 250ms"}, member},
			step{6 * s, fails(errAway), []string{"lose by *membership.Fenced, give back: false"}, fenced},
		),
		"a lease that the store has ended is lost at once": after(
			step{s, looks, renews, member},
			step{s + 1, fails(fmt.Errorf("wrapped: %w", &Lost{ID: "a"})), []string{"lose by *membership.Lost, give back: false"}, fenced},
		),
		"a list without the node itself is a lease that has ended": after(
			step{s, looks, renews, member},
			step{s + 1, renewed(s, "b"), []string{"lose by *membership.Lost, give back: false"}, fenced},
		),
		"news is read soon, and much of it once": after(
			step{s / 8, hears, nil, member},
			step{s / 8, hears, nil, member},
			step{s / 8, looks, nil, member},
			step{s / 4, looks, renews, member},
			step{s/4 + 1, hears, nil, member},
			step{s/2 + 1, looks, nil, member}, // one at a time
			step{s/2 + 2, renewed(s/4, "a b"), []string{"valid until 6.25s"}, member},
			step{s/2 + 3, looks, renews, member},
		),
		"a member that drains is one": after(
			step{s, looks, renews, member},
			step{s + 1, renewed(s, "a! b"), []string{"valid until 7s", "publish a b"}, draining},
		),
		"whoever left stays so": after(
			step{s, looks, renews, member},
			step{s, func(m *machine, _ moment) []effect { m.becomeLeft(); return nil }, nil, left},
			step{s + 1, renewed(s, "a b"), nil, left},
			step{s + 2, fails(&Lost{ID: "a"}), nil, left},
			step{9 * s, looks, nil, left},
			step{9 * s, func(m *machine, _ moment) []effect { return m.onExtendTooLate() }, nil, left},
		),
		"a fence that somebody saw pass is not put later": after(
			step{s, func(m *machine, _ moment) []effect { return m.onExtendTooLate() }, []string{"lose by *membership.Fenced, give back: false"}, fenced},
		),
		"a peer that answers again is not cut off": {
			{0, looks, renews, joining},
			{0, renewed(0, "b a"), []string{"valid until 6s", "publish b a"}, member},
			{s, reaches("b", false), nil, member},
			{2 * s, reaches("b", true), nil, member},
			{3 * s, reaches("b", false), nil, member},
			{5 * s, looks, []string{"renew within 1s"}, member},
			{5 * s, renewed(5*s, "b a"), []string{"valid until 11s"}, member},
			{10 * s, looks, []string{"renew within 1s"}, member},
			{10 * s, renewed(10*s, "b a"), []string{"valid until 16s"}, member},
			{15 * s, looks, []string{"renew within 1s"}, member},
			{15 * s, renewed(15*s, "b a"), []string{"valid until 21s"}, member},
			{15*s + 1, looks, nil, member},
			{16 * s, looks, renews, member},
			{16 * s, renewed(16*s, "b a"), []string{"valid until 22s", "lose by *membership.Isolated, give back: true"}, fenced},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(nine, 0)
			for i, step := range story {
				if got := told(step.does(m, step.at)); !slices.Equal(got, step.want) || m.state != step.state {
					t.Fatalf("step %d does %q and is %v, want %q and %v", i, got, m.state, step.want, step.state)
				}
			}
		})
	}
}

func TestWhichSideGoesOn(t *testing.T) {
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
		{"a", "a b c", "x y z", true}, // no members
		{"b", "a b", "b a", false},    // its word about itself does not count
	} {
		m := newMachine(rules{id: row.self, lease: 9 * s}, 0)
		m.onRenewed(0, 0, living(row.members))
		for id := range strings.FieldsSeq(row.cut) {
			m.onReached(id, false, 0)
		}
		patience := m.rules.partitionTimeout()
		m.fence = 2 * patience
		if m.onRenewed(patience, patience, living(row.members)); m.state != member {
			t.Errorf("%s of %q is %v before its patience with %q ended", row.self, row.members, m.state, row.cut)
		}
		m.onRenewed(patience+1, patience+1, living(row.members))
		if stays := m.state == member; stays != row.stays {
			t.Errorf("%s of %q, cut off from %q, stays: %v", row.self, row.members, row.cut, stays)
		}
	}
}

// Whatever the lease, its parts fit each other.
func TestRulesFitEachOther(t *testing.T) {
	for _, lease := range []time.Duration{s, 2 * s, 3 * s, 9 * s, 30 * s, time.Hour} {
		r := rules{lease: lease}
		tries := (r.validity() - r.period()) / (r.timeout() + r.gap())
		if r.validity() >= lease || r.period() > s || r.gap() <= 0 || tries < 2 || r.partitionTimeout() <= lease {
			t.Errorf("with a lease of %v: valid for %v, a period of %v, %v for a renewal, %d tries, a patience of %v",
				lease, r.validity(), r.period(), r.timeout(), tries, r.partitionTimeout())
		}
	}
}
