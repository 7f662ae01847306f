package scheduler

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const (
	simulatedLease = 6 * time.Second
	simulatedStep  = 20 * time.Millisecond
)

var errSimulated = failure.New(failure.KindInternal, "simulated fault", nil)

// simulation runs machines against a model of the store and of the Run actors, in virtual
// time. Effects and their results are delayed at random, so machines decide on stale data.
type simulation struct {
	fatalf  func(string, ...any)
	random  *rand.Rand
	now     time.Time
	pending map[time.Time][]func()
	nodes   []*node
	runs    []*storedRun
	leases  map[string]time.Time
	handles []*countingHandle
	// down is set during an outage of the store. flaky makes executions wait, crash and suspend.
	down, flaky bool
	// workTime is how long an execution takes, in addition to its appends.
	workTime time.Duration
	// unanswered counts requests without a reply.
	unanswered int
}

type node struct {
	*machine
	name         string
	renewals     term
	nextRenewal  time.Time
	dead, fenced bool
	actors       map[string]bool
}

type storedRun struct {
	journal.Orphan
	journal.Standing
	seq       int
	cancelled bool
	// takeovers counts the takeovers since the Run last made progress.
	takeovers int
	// poison kills each node that executes the Run.
	poison bool
	// withdrawnBy is the node that reported the Run's start as failed.
	withdrawnBy *node
}

func (r *storedRun) write(standing journal.Standing) { r.Standing, r.seq = standing, r.seq+1 }

func (r *storedRun) drive() run.Drive {
	return run.Drive{RunID: r.RunID, Scope: messages.Scope{Tenant: r.Tenant}, Log: make([]journal.Record, r.seq)}
}

type countingHandle struct {
	Handle
	node *node
	ends int
}

func newSimulation(fatalf func(string, ...any), seed uint64, nodes, slots int) *simulation {
	s := &simulation{
		fatalf: fatalf, random: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1e9, 0),
		pending: map[time.Time][]func(){}, leases: map[string]time.Time{},
	}
	for i := range nodes {
		n := &node{name: fmt.Sprint("node", i), actors: map[string]bool{}}
		n.machine = newMachine(settings{
			durable: true, maxRuns: slots, maxPerTenant: max(1, slots/2), lease: simulatedLease,
			preferred: func(id string) bool { return int(id[len(id)-1])%nodes == i },
			hasMemory: func(string) bool { return !s.flaky || s.random.IntN(10) > 0 },
			newHandle: func(string) Handle { return s.keep(&countingHandle{node: n}) },
		})
		s.nodes = append(s.nodes, n)
	}
	s.advance(simulatedStep)
	return s
}

func (s *simulation) keep(h Handle) Handle {
	s.handles = append(s.handles, h.(*countingHandle))
	return h
}

func (s *simulation) advance(by time.Duration) {
	for range by / simulatedStep {
		s.now = s.now.Add(simulatedStep)
		for _, n := range s.nodes {
			s.renew(n)
			if s.now.UnixNano()%int64(tickInterval) == 0 {
				s.send(n, tick{})
			}
		}
		for _, do := range s.pending[s.now] {
			do()
		}
		delete(s.pending, s.now)
	}
}

func (s *simulation) renew(n *node) {
	switch {
	case n.dead || s.now.Before(n.nextRenewal):
	case s.down:
		n.nextRenewal = s.now.Add(renewInterval(simulatedLease))
	default:
		n.nextRenewal = s.now.Add(renewInterval(simulatedLease) - time.Duration(s.random.IntN(10))*simulatedStep)
		n.renewals = n.renewals.renewed(s.now, s.now, simulatedLease)
		s.leases[n.name] = n.renewals.until
	}
}

func (s *simulation) later(n *node, do func()) {
	at := s.now.Add(time.Duration(1+s.random.IntN(3)) * simulatedStep)
	s.pending[at] = append(s.pending[at], func() {
		if !n.dead {
			do()
		}
	})
}

// whenUp models a Run actor's append, which is retried for as long as the store is down.
func (s *simulation) whenUp(n *node, do func()) {
	s.later(n, func() {
		if s.down {
			s.whenUp(n, do)
		} else {
			do()
		}
	})
}

func (s *simulation) query(n *node, do func(err error) any) {
	s.later(n, func() {
		var err error
		if s.down {
			err = errSimulated
		}
		result := do(err)
		s.later(n, func() { s.send(n, result) })
	})
}

func (s *simulation) send(n *node, event any) (got response) {
	if n.dead {
		return response{err: runstore.ErrClosed}
	}
	current := conditions{now: s.now, term: n.renewals}
	if _, drains := event.(drain); n.fenced || n.draining || drains {
		current.refusal = errSimulated
	}
	before := n.slots
	n.step(event, current)
	if _, requested := event.(interface{ respond(response) }); requested {
		s.unanswered++
	} else if n.slots > before && (n.slots > n.maxRuns || current.refusal != nil) {
		s.fatalf("%s claimed slot %d on %T (refusal: %v)", n.name, n.slots, event, current.refusal)
	}
	for _, effect := range n.effects {
		if e, ok := effect.(reply); ok {
			s.unanswered--
			if got = e.response; got.handle != nil {
				s.keep(got.handle)
			}
		}
		s.perform(n, effect)
	}
	n.effects = nil
	return got
}

func (s *simulation) perform(n *node, effect any) {
	switch e := effect.(type) {
	case finish:
		e.handle.(*countingHandle).ends++
	case illegalTransition:
		s.fatalf("%s: %v", n.name, e.err)
	case tickAfter:
		s.later(n, func() { s.send(n, tick{}) })
	case execute:
		s.execute(n, s.find(e.drive.RunID), len(e.drive.Log))
	case inspect:
		s.query(n, func(err error) any {
			if err != nil {
				return inspected{id: e.id, attempt: e.attempt, err: err}
			}
			return inspected{id: e.id, attempt: e.attempt, snapshot: s.inspect(n, e)}
		})
	case listOwned:
		s.query(n, func(err error) any {
			return ownedListed{s.list(func(r *storedRun) bool { return r.Owner == n.name }), err}
		})
	case listOrphans:
		s.query(n, func(err error) any { // like a user's store, it ignores RetryAt
			found := s.list(func(r *storedRun) bool { return !s.alive(r.Owner) && !slices.Contains(e.except, r.Tenant) })
			return orphansListed{found[:min(len(found), e.limit)], err}
		})
	}
}

func (s *simulation) alive(owner string) bool { return s.now.Before(s.leases[owner]) }

func (s *simulation) find(id string) *storedRun {
	return s.runs[slices.IndexFunc(s.runs, func(r *storedRun) bool { return r.RunID == id })]
}

// list returns the stored Runs that match and are neither finished nor suspended.
func (s *simulation) list(match func(*storedRun) bool) (found []journal.Orphan) {
	for _, r := range s.runs {
		if r.seq > 0 && !r.Status.Rests() && match(r) {
			found = append(found, r.Orphan)
		}
	}
	return found
}

func (s *simulation) active() []journal.Orphan { return s.list(func(*storedRun) bool { return true }) }

func (s *simulation) inspect(n *node, e inspect) snapshot {
	r := s.find(e.id)
	switch r.cancelled = r.cancelled || e.cancel; {
	case r.Status.Ended():
	case e.takeover.from != "" && e.takeover.from == r.Owner && !s.alive(r.Owner):
		if slices.ContainsFunc(s.nodes, func(o *node) bool { return o.name == r.Owner && !o.dead }) {
			s.fatalf("%s took %s from its live owner %s", n.name, r.RunID, r.Owner)
		}
		if r.takeovers++; r.takeovers > maxTakeovers {
			r.write(journal.Standing{Status: "failed"})
		} else if r.cancelled {
			r.write(journal.Standing{Status: "aborted"})
		} else {
			r.write(journal.Standing{Status: journal.StatusRunning, Owner: n.name})
		}
	case e.cancel && (r.Owner == "" || r.Owner == n.name):
		r.write(journal.Standing{Status: "aborted"})
	case e.release && r.Owner == n.name:
		r.write(journal.Standing{Status: journal.StatusRunning, RetryAt: s.now})
	}
	found := snapshot{at: s.now, standing: r.Standing, cancelled: r.cancelled, drive: r.drive(), takeovers: r.takeovers}
	switch {
	case r.Owner == "":
		found.ownership = unowned
	case r.Owner == n.name:
		found.ownership = ownedHere
	case s.alive(r.Owner):
		found.ownership = ownedElsewhere
	default:
		found.ownership, found.drive.Log = ownerExpired, nil
		found.takeover, found.ends = takeover{from: r.Owner}, r.cancelled || r.takeovers >= maxTakeovers
	}
	return found
}

func (s *simulation) execute(n *node, r *storedRun, seq int) {
	if n.actors[r.RunID] || r.withdrawnBy == n {
		s.fatalf("%s executes %s twice, or after its start failed", n.name, r.RunID)
	}
	n.actors[r.RunID] = true
	stop := func(standing journal.Standing, err error) {
		s.later(n, func() {
			delete(n.actors, r.RunID)
			s.send(n, stopped{id: r.RunID, standing: standing, err: err})
		})
	}
	s.whenUp(n, func() {
		if r.seq != seq {
			stop(journal.Standing{Status: journal.StatusRunning}, &busyError{r.RunID})
			return
		}
		if r.Owner != "" && r.Owner != n.name {
			s.fatalf("%s executes %s without taking it over from %s", n.name, r.RunID, r.Owner)
		}
		if s.now.Before(r.RetryAt) {
			s.fatalf("%s executes %s before its retry time", n.name, r.RunID)
		}
		r.write(journal.Standing{Status: journal.StatusRunning, Owner: n.name})
		if r.poison {
			s.later(n, func() { n.dead = true })
			return
		}
		at := s.now.Add(s.workTime + simulatedStep)
		s.pending[at] = append(s.pending[at], func() {
			s.whenUp(n, func() {
				r.takeovers = 0
				err := s.conclude(r)
				stop(r.Standing, err)
			})
		})
	})
}

func (s *simulation) conclude(r *storedRun) error {
	switch outcome := s.random.IntN(6); {
	case !s.flaky || outcome == 0:
		r.write(journal.Standing{Status: "completed"})
	case outcome == 1:
		r.write(journal.Standing{Status: journal.StatusSuspended})
	case outcome == 2:
		return errSimulated
	case outcome == 3:
		return errHandedOver
	default:
		r.write(journal.Standing{Status: journal.StatusRunning, RetryAt: s.now.Add(time.Duration(s.random.IntN(8)) * time.Second)})
	}
	return nil
}

func (s *simulation) newRun() *storedRun {
	r := &storedRun{Orphan: journal.Orphan{RunID: fmt.Sprint("run", len(s.runs)), Tenant: fmt.Sprint("tenant", s.random.IntN(3))}}
	s.runs = append(s.runs, r)
	return r
}

func (s *simulation) admit() { s.newRun().write(journal.Standing{Status: journal.StatusRunning}) }

// start starts a Run. If fails is set, the append reports an error but is committed later.
func (s *simulation) start(n *node, fails, keyed bool) {
	r := s.newRun()
	if s.send(n, reserve{id: r.RunID, tenant: r.Tenant}).err != nil {
		return
	}
	if fails {
		s.send(n, startFailed{r.RunID, r.Tenant, !keyed})
		if !keyed {
			r.withdrawnBy = n
		}
	}
	s.whenUp(n, func() {
		r.write(journal.Standing{Status: journal.StatusRunning, Owner: n.name})
		if drive := r.drive(); !fails {
			s.later(n, func() { s.send(n, started{drive: drive, handle: &countingHandle{node: n}}) })
		}
	})
}

func (s *simulation) resume(n *node, r *storedRun) {
	if !s.down && r.seq > 0 && r.withdrawnBy == nil && !r.Status.Ended() {
		found := s.inspect(n, inspect{id: r.RunID})
		s.later(n, func() { s.send(n, resume{snapshot: found, handle: &countingHandle{node: n}}) })
	}
}

// settled returns an error that describes any unfinished work in the store or in the live nodes.
func (s *simulation) settled() (err error) {
	if active := s.active(); len(active) > 0 || s.unanswered != 0 {
		err = fmt.Errorf("active runs %v, %d unanswered requests", active, s.unanswered)
	}
	for _, h := range s.handles {
		if !h.node.dead && h.ends != 1 {
			err = errors.Join(err, fmt.Errorf("a handle of %s ended %d times", h.node.name, h.ends))
		}
	}
	for _, n := range s.nodes {
		if !n.dead && (n.slots != 0 || len(n.runs)+len(n.parked)+len(n.byTenant)+len(n.starting)+len(n.afterAttempts) > 0) {
			err = errors.Join(err, fmt.Errorf("%s keeps %d slots and %d runs", n.name, n.slots, len(n.runs)))
		}
	}
	return err
}
