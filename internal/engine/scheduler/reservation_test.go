package scheduler

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/journal"
)

func TestMachine_AdmittedRunDoesNotOvertakeQueuedRuns(t *testing.T) {
	m := newMachine(settings{
		durable: true, maxRuns: 1, maxPerTenant: 1, lease: time.Minute,
		preferred: func(id string) bool { return id != "elsewhere" },
		newHandle: func(string) Handle { return nil }, hasMemory: func(string) bool { return true },
	})
	now := time.Now()
	step := func(event any) { m.step(event, conditions{now: now, term: term{until: now.Add(time.Minute)}}) }
	expect := func(when, id string, want bool) {
		t.Helper()
		if err := m.onReserve(reserve{id: id, optional: true, claims: true}); (err == nil) != want {
			t.Fatalf("%s, reserving a slot returned %v", when, err)
		}
	}
	list := func() {
		step(tick{})
		expect("during a listing", "new", false)
		if m.claimsNext("new", true) {
			t.Fatal("a watched Run overtakes those that the listing may find")
		}
		step(orphansListed{})
	}

	expect("before Serve", "new", false)
	step(serve{1})
	list()
	expect("for another node's Run", "elsewhere", false)
	if !m.claimsNext("elsewhere", true) {
		t.Fatal("a Run that is watched here is left to another node")
	}
	expect("when idle", "first", true)
	step(started{drive: run.Drive{RunID: "first"}})
	if r := m.runs["first"]; r.phase != executing || r.held {
		t.Fatalf("the admitted run is %+v, want it to execute like a claimed one", r)
	}
	expect("when full", "new", false)
	step(stopped{id: "first", standing: journal.Standing{Status: journal.Status(journal.StateCompleted)}})
	expect("after a slot became free", "new", false)
	list()
	expect("once no run is queued", "new", true)
}
