package router_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/cluster/carrier"
	"github.com/psych-systems/psych-go/internal/cluster/router"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

// sentRequest is a request that the model sent.
type sentRequest struct {
	by        *testNode
	request   messages.Question
	at        time.Time
	cancelled bool
}

// step is one random event.
type step struct {
	What                string
	Node, Other, Tenant int
	// Pause is the delay before the next step, in milliseconds. Some is a random parameter.
	Pause, Some int
}

var stepKinds = []string{
	"call", "call", "call", "call", "catalogue", "catalogue", "list", "disconnect", "cancel", "cancel", "release",
	"stall", "wake", "die", "start", "restart", "leave", "partition", "lose the link",
}

func steps(r *rapid.T) []step {
	return rapid.SliceOfN(rapid.Custom(func(r *rapid.T) step {
		return step{
			What: rapid.SampledFrom(stepKinds).Draw(r, "what"), Node: rapid.IntRange(0, 5).Draw(r, "node"), Other: rapid.IntRange(0, 5).Draw(r, "other"),
			Tenant: rapid.IntRange(0, tenants-1).Draw(r, "tenant"),
			Pause:  rapid.SampledFrom([]int{0, 0, 1, 10, 100, 400, 1500}).Draw(r, "pause"), Some: rapid.IntRange(0, 7).Draw(r, "some"),
		}
	}), 5, 60).Draw(r, "steps")
}

// model applies steps to a world and records its requests.
type model struct {
	*world
	asked map[string]*sentRequest
}

func (m *model) apply(one step) {
	living := m.aliveNodes()
	if len(living) == 0 { // all have left, or lost their leases
		m.startNode("n0")
		m.announceMembers()
		living = m.aliveNodes()
	}
	l, other := living[one.Node%len(living)], living[one.Other%len(living)]
	id := fmt.Sprint("q", len(m.asked))
	deadline := int64(0)
	if one.Some%2 == 1 {
		deadline = time.Now().Add(time.Duration(one.Some*2) * time.Second).UnixMilli()
	}
	target := targetOf(m.t, one.Tenant)
	switch one.What {
	case "call":
		call := &messages.CallTool{CallId: id, Target: target, Tool: id, DeadlineUnixMs: deadline, Repeatable: one.Some < 2}
		if one.Some == 7 {
			call.Arguments = make([]byte, 700<<10)
		}
		m.ask(l, call)
	case "catalogue":
		m.ask(l, &messages.GetCatalogue{RequestId: id, Target: target, DeadlineUnixMs: deadline})
	case "list":
		m.ask(l, &messages.ListConnections{RequestId: id})
	case "disconnect":
		m.ask(l, &messages.Disconnect{RequestId: id, Tenant: target.GetKey().GetTenant()})
	case "cancel":
		if call, is := m.last(one.Some); is {
			call.cancelled = true
			call.by.ask(&messages.CancelCall{CallId: call.request.QuestionID(), Target: call.request.(*messages.CallTool).GetTarget()})
		}
	case "release":
		target.Session = "run"
		l.ask(&messages.ReleaseSession{Target: target})
	case "lose the link":
		l.system.Root.Send(l.router, router.Unreachable{Address: other.peer.Address})
	case "partition":
		m.partition(l, other, time.Duration(one.Some)*time.Second)
	default:
		m.changeLifecycle(one, l, len(living))
	}
}

// changeLifecycle stalls, resumes, stops or starts a node.
func (m *model) changeLifecycle(one step, l *testNode, living int) {
	switch one.What {
	case "stall":
		l.stall()
		time.AfterFunc(time.Duration(one.Some*2)*time.Second, l.wake)
	case "wake":
		l.wake()
	case "die":
		if living > 2 {
			l.die()
		}
	case "start":
		if address := fmt.Sprint("n", one.Node%4); m.free(address) {
			m.startNode(address)
			m.announceMembers()
		}
	case "restart":
		if living > 2 {
			l.die()
			m.startNode(l.peer.Address)
			m.announceMembers()
		}
	case "leave":
		if living > 2 {
			m.removeMember(l, true)
			time.AfterFunc(5*time.Second, l.die)
		}
	}
}

func (m *model) free(address string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.at[address] == nil
}

func (m *model) ask(by *testNode, req messages.Question) {
	m.asked[req.QuestionID()] = &sentRequest{by: by, request: req, at: time.Now()}
	by.ask(req)
}

// last returns a recent request, and whether it is a call.
func (m *model) last(back int) (*sentRequest, bool) {
	call, is := m.asked[fmt.Sprint("q", len(m.asked)-1-back/2)]
	if !is {
		return nil, false
	}
	_, is = call.request.(*messages.CallTool)
	return call, is
}

// check verifies all requests after the cluster has settled.
func (m *model) check() {
	for _, id := range slices.Sorted(maps.Keys(m.asked)) { // a stable order lets rapid shrink a failure
		one := m.asked[id]
		m.mu.Lock()
		gone, executed := one.by.dead || one.by.lapsed, m.executed[id]
		m.mu.Unlock()
		call, isCall := one.request.(*messages.CallTool)
		if isCall && !call.GetRepeatable() && executed > 1 {
			m.fault("%s ran %d times", id, executed)
		}
		answers := one.by.responsesTo(id)
		if len(answers) > 1 || (len(answers) == 0 && !gone) {
			m.fault("%s has %d responses", id, len(answers))
		}
		if len(answers) == 0 || gone {
			continue
		}
		m.checkTime(id, one, answers[0].at)
		if done, is := answers[0].message.(*messages.CallDone); is {
			m.checkCall(id, one, done, answers[0].at, executed)
		}
	}
	for _, l := range m.aliveNodes() {
		census := l.census()
		census.Kept, census.Routes = 0, 0
		if census != (router.Census{}) {
			m.fault("%s still holds %+v", l.peer.ID, census)
		}
		answer, err := supervise.Ask(m.t.Context(), l.system.Root, l.carrier, carrier.Load{})
		if err != nil || answer != 0 {
			m.fault("%s has %v open requests (%v)", l.peer.ID, answer, err)
		}
	}
}

func (m *model) checkTime(id string, one *sentRequest, at time.Time) {
	if one.by.downtime > 0 || m.panicked {
		return // its own pool may have stalled with it, or its router may have been restarted
	}
	took := at.Sub(one.at)
	if deadline := deadlineOf(one.request); deadline > 0 && at.Sub(time.UnixMilli(deadline)) > 1300*time.Millisecond {
		m.fault("%s was answered %s after its deadline", id, at.Sub(time.UnixMilli(deadline)))
	}
	// Finding a node may take up to Deps.Budget, and the node may then be silent for as long again. A
	// repeatable request may go through both waits twice.
	if limit := 2*(budget+time.Second) + m.maxWork; took > 2*limit || (took > limit && !repeatable(one.request)) {
		m.fault("%s was answered after %s", id, took)
	}
}

func deadlineOf(req proto.Message) int64 {
	bounded, _ := req.(interface{ GetDeadlineUnixMs() int64 })
	if bounded == nil {
		return 0
	}
	return bounded.GetDeadlineUnixMs()
}

func repeatable(req proto.Message) bool {
	call, is := req.(*messages.CallTool)
	return !is || call.GetRepeatable()
}

func (m *model) checkCall(id string, one *sentRequest, done *messages.CallDone, at time.Time, executed int) {
	call := one.request.(*messages.CallTool)
	kind := done.GetFailure().GetKind()
	switch {
	case kind == "" && (executed == 0 || done.GetResult().GetText() != id):
		m.fault("%s ran %d times and got %v", id, executed, done)
	case kind != "" && !done.GetSent() && executed > 0 && !call.GetRepeatable():
		m.fault("%s ran, but was reported as unsent: %v", id, done)
	case kind == string(failure.KindOutcomeUnknown) && !done.GetSent():
		m.fault("%s is unknown and not sent", id)
	case kind == string(failure.KindCancelled) && !one.cancelled:
		m.fault("%s is reported as cancelled, but was not", id)
	}
	if m.panicked || kind != string(failure.KindOutcomeUnknown) || (call.GetDeadlineUnixMs() > 0 && at.UnixMilli() >= call.GetDeadlineUnixMs()) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	sentTo := m.carried[id]
	if len(call.GetArguments()) > 0 {
		sentTo = m.carried[""]
	}
	if !slices.ContainsFunc(sentTo, func(l *testNode) bool { return l.dead || l.lapsed || !l.member || l.downtime >= 10*time.Second }) {
		m.fault("%s is unknown, but none of its nodes was lost", id)
	}
}

// runModel applies the steps to three nodes, lets them settle, and returns the violated invariants.
func runModel(t *testing.T, seed uint64, plan []step, profile func(w *world)) (faults []string) {
	testenv.Bubble(t, func(t *testing.T) {
		m := &model{newWorld(t, seed, 3, nil), map[string]*sentRequest{}}
		m.mu.Lock()
		m.delay, m.maxWork = 20*time.Millisecond, 3*time.Second
		profile(m.world)
		m.mu.Unlock()
		time.Sleep(time.Second)
		for _, one := range plan {
			m.apply(one)
			time.Sleep(time.Duration(one.Pause) * time.Millisecond)
		}
		time.Sleep(20 * time.Second) // stalled nodes resume or lose their membership
		m.mu.Lock()
		m.drops, m.doubles, m.panics = 0, 0, 0
		m.mu.Unlock()
		m.announceMembers() // the periodic member list
		time.Sleep(2 * time.Minute)
		m.check()
		m.end()
		faults = m.faults
	})
	return faults
}

var faultProfiles = map[string]func(w *world){
	"no faults":      func(*world) {},
	"losses":         func(w *world) { w.drops = 80 },
	"repetitions":    func(w *world) { w.doubles, w.delay, w.maxWork = 300, time.Second, 100*time.Millisecond },
	"two owners":     func(w *world) { w.stale = true },
	"all faults":     func(w *world) { w.drops, w.doubles, w.delay, w.stale = 60, 100, 500*time.Millisecond, true },
	"panics":         func(w *world) { w.panics, w.panicked = 10, true },
	"slow pools":     func(w *world) { w.maxWork = 12 * time.Second },
	"a slow network": func(w *world) { w.delay = 3 * time.Second },
}

// Nodes stall, crash, leave and start, links close, and messages are lost, duplicated and reordered.
func TestRouter_RunsAtMostOnceAndRespondsOnceUnderRandomFaults(t *testing.T) {
	names := slices.Sorted(maps.Keys(faultProfiles))
	rapid.Check(t, func(r *rapid.T) {
		profile, seed := rapid.SampledFrom(names).Draw(r, "weather"), rapid.Uint64().Draw(r, "seed")
		if faults := runModel(t, seed, steps(r), faultProfiles[profile]); len(faults) > 0 {
			r.Fatalf("%q", faults)
		}
	})
}
