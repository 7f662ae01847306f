package membershiptest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/cluster/leaseholder"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// scenarioLease is the lease of all scenarios, and outlasts a brief outage. A shorter lease would speed up the scenarios
// that wait for it to expire. But each renewal times out after a sixth of the lease, and on a busy machine a renewal can
// take over a second.
const scenarioLease = 12 * time.Second

// Store describes a real store for [Stories]. All scenarios share its server.
type Store struct {
	// Cluster creates an empty cluster, and returns a URL with the server's host and port.
	Cluster func(t *testing.T) string
	// Open opens the store at an address. Pass the same function to [Main].
	Open func(ctx context.Context, address string) (membership.Leases, error)
	// Crash kills the server, and Resume restarts it with its existing data.
	Crash, Resume func()
}

// Stories runs failure scenarios with real nodes on a real store.
func Stories(t *testing.T, s Store) {
	t.Run("members survive a store restart", s.restart)
	t.Run("25 concurrent starts agree on the list", s.concurrentStarts) // its load would delay the other scenarios' renewals
	t.Run("parallel", func(t *testing.T) {
		for name, scenario := range map[string]func(*testing.T){
			"a paused process does no more work":              s.pausedProcess,
			"a killed process holds its name until expiry":    s.kill,
			"a partitioned node is fenced before it expires":  func(t *testing.T) { s.partition(t, (*proxy).pause) },
			"a disconnected node is fenced before it expires": func(t *testing.T) { s.partition(t, (*proxy).sever) },
			"a member survives a brief partition":             s.briefPartition,
			"peers see a leave before the lease expires":      s.gracefulLeave,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				scenario(t)
			})
		}
	})
}

// localNode is a node in the test's own process.
type localNode struct {
	*leaseholder.Membership
	mu sync.Mutex
	// list is the last member list that was passed to Changed.
	list []membership.Member
	why  error
}

func (s *localNode) members() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return nodes(s.list)
}

func (s *localNode) lost() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.why
}

func nodes(members []membership.Member) string {
	text := ""
	for _, member := range members {
		text += member.Node + " "
	}
	return text
}

// mustStart starts a node. The callback see, if not nil, receives each member list before the list is
// recorded.
func (s Store) mustStart(t *testing.T, address, node string, lease time.Duration, see func([]membership.Member)) *localNode {
	t.Helper()
	started, err := s.start(t, address, node, lease, see)
	if err != nil {
		t.Fatalf("%s cannot start: %v", node, err)
	}
	return started
}

// start is like mustStart, but returns the error, so that any goroutine can call it.
func (s Store) start(t *testing.T, address, node string, lease time.Duration, see func([]membership.Member)) (*localNode, error) {
	leases, err := s.Open(t.Context(), address)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() {
		testfail.Note(t, leases.Close())
	})
	started := &localNode{}
	started.Membership, err = leaseholder.Start(t.Context(), leaseholder.Options{
		Self:   named(node),
		Leases: leases,
		Lease:  lease,
		Changed: func(members []membership.Member) {
			if see != nil {
				see(members)
			}
			started.mu.Lock()
			defer started.mu.Unlock()
			started.list = members
		},
		Lost: func(why error) {
			started.mu.Lock()
			defer started.mu.Unlock()
			started.why = why
		},
	})
	if err != nil {
		return nil, err
	}
	t.Cleanup(started.Stop)
	return started, nil
}

func (s Store) open(t *testing.T, address string) membership.Leases {
	t.Helper()
	leases, err := s.Open(t.Context(), address)
	testfail.On(t, err)
	t.Cleanup(func() {
		testfail.Note(t, leases.Close())
	})
	return leases
}

// staysValid checks that all nodes stay valid for a whole lease, and then have the wanted list.
func staysValid(t *testing.T, lease time.Duration, want string, started ...*localNode) {
	t.Helper()
	began := time.Now()
	await(t, "a lease passes", func() bool {
		for _, started := range started {
			if !started.Valid() {
				t.Fatalf("%s is not valid: %v", started.Self().Node, started.lost())
			}
		}
		return time.Since(began) > lease
	})
	for _, started := range started {
		if started.members() != want {
			t.Errorf("%s has the list %q, want %q", started.Self().Node, started.members(), want)
		}
	}
}

func (s Store) restart(t *testing.T) {
	address := s.Cluster(t)
	var started []*localNode
	for _, node := range []string{"a", "b", "c"} {
		started = append(started, s.mustStart(t, address, node, scenarioLease, nil))
	}
	await(t, "all have the list", func() bool { return started[0].members() == "a b c " && started[1].members() == "a b c " })
	s.Crash()
	s.Resume()
	staysValid(t, scenarioLease, "a b c ", started...)
	started = append(started, s.mustStart(t, address, "d", scenarioLease, nil))
	for _, started := range started {
		await(t, started.Self().Node+" sees who joins after the restart", func() bool { return started.members() == "a b c d " })
	}
	first := started[0].Self().Epoch
	last := started[3].Self().Epoch
	if last <= first {
		t.Errorf("after a restart the epoch %d follows %d", last, first)
	}
}

func (s Store) pausedProcess(t *testing.T) {
	address := s.Cluster(t)
	observer := s.mustStart(t, address, "observer", scenarioLease, nil)
	stopped := startProcess(t, address)
	stopped.work(t)
	if output := stopped.readLine(); output != "done" {
		t.Fatalf("a valid node printed %q", output)
	}
	await(t, "the node is listed", func() bool { return observer.members() == "observer process " })
	stopped.stop(t)
	stopped.work(t) // queued until the process resumes
	await(t, "the paused node expires", func() bool { return observer.members() == "observer " })
	if output, code := stopped.resume(t); len(output) != 0 || code != exitLost {
		t.Errorf("after expiry it printed %q and exited with %d", output, code)
	}
}

func (s Store) kill(t *testing.T) {
	address := s.Cluster(t)
	observer := s.mustStart(t, address, "observer", scenarioLease, nil)
	first := startProcess(t, address)
	await(t, "the node is listed", func() bool { return observer.members() == "observer process " })
	next := named("process")
	leases := s.open(t, address)
	testfail.On(t, first.command.Process.Kill())
	first.wait()
	_, err := leases.Join(testContext(t), next, scenarioLease)
	if taken, ok := errors.AsType[*membership.Taken](err); !ok || taken.By != first.id {
		t.Errorf("Join before expiry = %v, want Taken", err)
	}
	await(t, "its name is free", func() bool {
		_, err = leases.Join(testContext(t), next, scenarioLease)
		return err == nil
	})
	await(t, "its replacement is listed", func() bool {
		_, err := leases.Renew(testContext(t), next.ID, scenarioLease)
		members := observer.Members()
		return err != nil || members[len(members)-1].ID == next.ID
	})
}

func (s Store) partition(t *testing.T, how func(*proxy)) {
	address := s.Cluster(t)
	between, behind := newProxy(t, address)
	cut := s.mustStart(t, behind, "cut", scenarioLease, nil)
	observer := s.mustStart(t, address, "observer", scenarioLease, func(members []membership.Member) {
		if nodes(members) == "observer " && cut.Valid() {
			t.Error("the node is unlisted but still valid")
		}
	})
	await(t, "the node is listed", func() bool { return cut.members() == "cut observer " })
	outside := s.open(t, address)
	how(between)
	await(t, "the node expires", func() bool {
		gone := nodes(list(t, outside)) == "observer "
		if gone && cut.Valid() {
			t.Error("the node expired in the store but is still valid")
		}
		return gone
	})
	await(t, "it is lost, and the others know", func() bool { return cut.lost() != nil && observer.members() == "observer " })
	if _, fenced := errors.AsType[*membership.Fenced](cut.lost()); !fenced || !observer.Valid() {
		t.Errorf("loss reason = %v, want Fenced", cut.lost())
	}
}

func (s Store) briefPartition(t *testing.T) {
	address := s.Cluster(t)
	between, behind := newProxy(t, address)
	cut := s.mustStart(t, behind, "cut", scenarioLease, nil)
	observer := s.mustStart(t, address, "observer", scenarioLease, nil)
	await(t, "the node is listed", func() bool { return cut.members() == "cut observer " })
	between.pause()
	time.Sleep(scenarioLease / 6) // the length of the partition
	between.resume()
	staysValid(t, scenarioLease, "cut observer ", cut, observer)
}

func (s Store) concurrentStarts(t *testing.T) {
	const many = 25
	address := s.Cluster(t)
	started := make([]*localNode, many)
	errs := make([]error, many)
	begin := make(chan struct{})
	var starting sync.WaitGroup
	for i := range many {
		starting.Go(func() {
			<-begin
			started[i], errs[i] = s.start(t, address, fmt.Sprint("node", i), scenarioLease, nil)
		})
	}
	close(begin)
	starting.Wait()
	testfail.On(t, errors.Join(errs...))
	want := nodes(list(t, s.open(t, address)))
	for _, started := range started {
		await(t, "all have one list", func() bool { return started.members() == want })
		if members := started.Members(); len(members) != many || !started.Valid() {
			t.Errorf("%s is one of %d", started.Self().Node, len(members))
		}
	}
}

func (s Store) gracefulLeave(t *testing.T) {
	address := s.Cluster(t)
	const long = time.Minute
	var leaves *localNode
	see := func(members []membership.Member) {
		if nodes(members) == "b c " && leaves.Valid() {
			t.Error("the node is unlisted but still valid")
		}
	}
	leaves = s.mustStart(t, address, "a", long, nil)
	others := []*localNode{s.mustStart(t, address, "b", long, see), s.mustStart(t, address, "c", long, see)}
	await(t, "all have the list", func() bool { return leaves.members() == "a b c " && others[0].members() == "a b c " })
	testfail.Note(t, leaves.Drain(testContext(t)))
	for _, started := range others {
		await(t, "all see that it drains", func() bool { return started.Members()[0].Draining })
	}
	began := time.Now()
	testfail.Note(t, leaves.Leave(testContext(t)))
	for _, started := range others {
		await(t, "all see that it is gone", func() bool { return started.members() == "b c " })
	}
	if took := time.Since(began); took > long/2 || leaves.lost() != nil {
		t.Errorf("peers saw the leave after %v; loss reason = %v", took, leaves.lost())
	}
}
