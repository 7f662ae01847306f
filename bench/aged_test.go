package bench_test

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/testutil/pgcost"
)

var _ = registerGroup("aged", measureAged)

var agedRuns = flag.Int("aged", 0, "measure the group aged in full, with this many Runs in the smaller store, and print each operation")

// minPages is the least that an operation counts as. Below it, one further level in an index or one background poll
// could double the cost.
const minPages = 25

// agedPlanning is a value of plan_cache_mode, and how often each operation runs with it.
type agedPlanning struct {
	mode    string
	repeats int
}

// agedSizes holds the sizes of the measurement. runs and messages are also measured at ten times their value.
type agedSizes struct {
	runs, messages, kept, expired int
	plannings                     []agedPlanning
}

func measureAged(t testing.TB, e effort) []row {
	sizes := agedSizes{runs: 20, messages: 1, kept: 10, expired: 2, plannings: []agedPlanning{{"auto", 1}}}
	if e == full || *agedRuns > 0 {
		// PostgreSQL plans a prepared statement for its arguments five times, and may then change to a generic plan.
		plannings := []agedPlanning{{"force_custom_plan", 1}, {"auto", 8}}
		sizes = agedSizes{runs: cmp.Or(*agedRuns, 30_000), messages: 30, kept: 2000, expired: 120, plannings: plannings}
	}
	repeats := 0
	for _, planning := range sizes.plannings {
		repeats += planning.repeats
	}
	s, users := newAgedStore(t, 2*repeats)
	s.growTo(sizes.runs)
	small := s.measureOperations(sizes.plannings, users[:repeats])
	s.growTo(10 * sizes.runs)
	large := s.measureOperations(sizes.plannings, users[repeats:])
	return slices.Concat(agedGrowth(t, small, large), s.measureConversations(sizes.messages), s.measureSweep(sizes.kept, sizes.expired))
}

// newAgedStore returns a store with the user that it copies, and further users whose data the operations may delete.
func newAgedStore(t testing.TB, count int) (s *agedStore, users []agedUser) {
	root := access.Caller{Scope: psych.Scope{Tenant: "platform", Principal: "root"}, Roles: []access.Role{access.Operator, access.Admin}}
	s = &agedStore{Meter: pgcost.Start(t), t: t, callers: access.Known{"root": root}}
	names := []string{"original"}
	for i := range count {
		names = append(names, fmt.Sprint("user", i))
	}
	for _, name := range names {
		s.callers[name] = access.Caller{Scope: psych.Scope{Tenant: "acme", Principal: name}, Roles: []access.Role{access.Approver}}
	}
	s.withNode("auto", func(n *agedNode) {
		n.checkCoverage()
		n.serving(func() {
			n.addUser(names[0])
			s.Exec(agedSQL)
			for _, name := range names[1:] {
				users = append(users, n.addUser(name))
			}
		})
	})
	return s, users
}

// agedCost is the cost of an operation's last repetition under one plan_cache_mode.
type agedCost struct {
	agedOperation
	pgcost.Cost
	mode string
}

// measureOperations needs a user for each repetition.
func (s *agedStore) measureOperations(plannings []agedPlanning, users []agedUser) (costs []agedCost) {
	for _, planning := range plannings {
		s.withNode(planning.mode, func(n *agedNode) {
			for _, operation := range agedOperations() {
				if !operation.slow {
					for _, user := range users[1:planning.repeats] {
						operation.do(n, user)
					}
				}
				cost := s.Measure(func() { operation.do(n, users[0]) })
				costs = append(costs, agedCost{operation, cost, planning.mode})
			}
		})
		users = users[planning.repeats:]
	}
	return costs
}

func compareCosts(small, large pgcost.Cost) string {
	return fmt.Sprintf("%d pages against %d, in %d statements against %d", large.Pages, small.Pages, large.Statements, small.Statements)
}

// agedGrowth returns the row of the operations whose cost grows most, although it should not.
func agedGrowth(t testing.TB, small, large []agedCost) []row {
	var parts []row
	growing := ""
	for i, after := range large {
		detail := compareCosts(small[i].Cost, after.Cost)
		growth := float64(max(after.Pages, minPages)) / float64(max(small[i].Pages, minPages))
		if *agedRuns > 0 {
			t.Logf("%5.2f %s, %s: %s", growth, after.name, after.mode, detail)
		}
		if *agedRuns > 0 && growth > 2 && after.grows == "" {
			t.Log("most pages were for ", after.Heaviest)
		}
		if after.grows == "" {
			parts = append(parts, atMost(after.name, growth, 2, times).with("%s; `%s`", detail, after.mode))
		} else if after.mode == "auto" {
			growing += fmt.Sprintf("<br>%s is exempt, because %s (%s)", after.name, after.grows, detail)
		}
	}
	slices.SortStableFunc(parts, func(a, b row) int { return cmp.Compare(b.load, a.load) })
	rows := worstOf("Database pages of a request or background job at 300,000 Runs, against 30,000", parts[:3]...)
	rows[0].detail += growing
	return rows
}

// measureConversations compares a conversation of the given length with one that is ten times as long.
func (s *agedStore) measureConversations(messages int) []row {
	var users []agedUser
	s.withNode("auto", func(n *agedNode) {
		n.serving(func() {
			for _, length := range []int{messages, 10 * messages} {
				user := agedUser{"{user}": "original", "{thread}": fmt.Sprint("length", length)}
				user["{conversation}"] = n.chat(user, user["{thread}"], slices.Repeat([]string{"hello"}, length)...).Get("conversation").Str
				users = append(users, user)
			}
		})
	})
	var whole, newest []pgcost.Cost
	s.withNode("auto", func(n *agedNode) { // this node has cached no history
		for _, user := range users {
			whole = append(whole, s.Measure(func() { n.send(user, "{user} GET /v1/specs/support/ai-sdk/{thread}/messages") }))
			newest = append(newest, s.Measure(func() { n.send(user, "{user} GET /v1/conversations/{conversation}?limit=20") }))
		}
	})
	pages := float64(whole[1].Pages) / float64(whole[0].Pages)
	statements := float64(newest[1].Statements) / float64(newest[0].Statements)
	return []row{
		atMost("Pages to load a conversation of 300 messages, against 30", pages, 12, times).with("%s", compareCosts(whole[0], whole[1])),
		atMost("Statements to read its newest 20 Runs, against those of 30", statements, 2, times).with("%s", compareCosts(newest[0], newest[1])),
	}
}

// measureSweep deletes expired Runs twice: alone, and behind older Runs that their conversations keep.
func (s *agedStore) measureSweep(kept, expired int) []row {
	// Each copy has one Run that writes a file, and that is a conversation of its own.
	const single = `SELECT id FROM runs WHERE tenant = 'acme' AND id < 0 AND preview = 'write_file' ORDER BY id DESC LIMIT %d`
	const followed = `SELECT id FROM runs WHERE tenant = 'acme' AND id < 0 AND run_id IN (SELECT conversation FROM runs WHERE kind = 'agent')
		ORDER BY id LIMIT %d`
	var costs []pgcost.Cost
	s.withNode("auto", func(n *agedNode) {
		for _, count := range []int{0, kept} {
			s.backdate(fmt.Sprintf(`id IN (`+single+`)`, expired))
			s.backdate(fmt.Sprintf(`id IN (`+followed+`)`, count))
			costs = append(costs, s.Measure(func() { n.sweep(expired) }))
		}
	})
	each := float64(costs[1].Pages-costs[0].Pages) / float64(kept)
	return []row{atMost("Pages that a retention sweep reads for each old Run that must stay", each, 25, "pages").with("%s", compareCosts(costs[0], costs[1]))}
}
