package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/journal"
)

func TestMachine_ContinuesParentFromCachedLog(t *testing.T) {
	child := func(id string, status journal.Status) stopped {
		return stopped{id: id, standing: journal.Standing{Status: status}, relatives: relatives{parent: &journal.Parent{RunID: "p"}}}
	}
	const completed = journal.Status(journal.StateCompleted)
	for name, test := range map[string]struct {
		// change is applied before the last child stops.
		change    func(m *machine)
		last      journal.Status
		continues bool
	}{
		"all children finish here":    {func(*machine) {}, completed, true},
		"a child is suspended":        {func(*machine) {}, journal.StatusSuspended, false},
		"a child is in another node":  {func(m *machine) { m.families["p"].finished = nil }, completed, false},
		"the tenant has no free slot": {func(m *machine) { m.count("", 3) }, completed, false},
		"the log was evicted":         {func(m *machine) { m.parentLogs.Budget.DropCached(membudget.Scope{}) }, completed, false},
		"the store lost its records":  {func(m *machine) { m.onDrop(drop{id: "p"}) }, completed, false},
		"the process drains":          {func(m *machine) { m.draining = true }, completed, false},
	} {
		t.Run(name, func(t *testing.T) {
			budget, now := membudget.New(1<<20), time.Now()
			m := newMachine(settings{
				durable: true, maxRuns: 9, maxPerTenant: 3, lease: time.Minute, parentLogs: membudget.Cache[string, run.Drive]{Budget: budget},
				newHandle: func(string) Handle { return nil }, hasMemory: func(string) bool { return true },
			})
			step := func(event any) { m.step(event, conditions{now: now, term: term{until: now.Add(time.Minute)}}) }
			for _, id := range []string{"p", "p-1", "p-2"} {
				step(reserve{id: id})
				step(started{drive: run.Drive{RunID: id}})
			}
			step(child("p-1", completed))
			step(stopped{
				id: "p", standing: journal.Standing{Status: journal.StatusRunning, WaitsFor: journal.DependencyAgent, RetryAt: now.Add(time.Minute)},
				released: &releasedParent{drive: run.Drive{RunID: "p"}, children: []string{"p-1", "p-2"}},
			})
			if m.slots != 1 {
				t.Errorf("the waiting parent and its child hold %d slots, want 1", m.slots)
			}
			test.change(m)
			step(child("p-2", test.last))
			woken := slices.ContainsFunc(m.effects, func(effect any) bool { _, ok := effect.(wakeParent); return ok })
			if r := m.runs["p"]; (r != nil && r.phase == executing) != test.continues || woken == test.continues {
				t.Errorf("the parent is %+v, and woken through the store: %v", r, woken)
			}
			if _, cached := m.parentLogs.Get(membudget.Scope{}, "p"); cached || len(m.families) > 0 {
				t.Errorf("the machine keeps %d families, and the log: %v", len(m.families), cached)
			}
		})
	}
}
