//go:build linux

package clustertest

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
)

type fault struct {
	name string
	do   func(*testCluster)
}

// testCluster holds the nodes, their dependencies and the load.
type testCluster struct {
	t           *testing.T
	random      *rand.Rand
	nodes       []*node
	spare       *node
	database    *postgrestest.Server
	databaseURL string
	endpoint    *nettest.Endpoint // nil unless the database can be switched
	servers     *servers
	load        *load
	began       time.Time
	// failures holds the messages of errorf.
	failures []string
}

// nodeFaults lists the faults. The -only flag selects one by name.
var nodeFaults = []fault{
	{"kill -9", func(s *testCluster) {
		one := s.randomNode()
		s.note("kill -9 " + one.name)
		one.kill()
		s.sleep(3 * time.Second)
		one.start()
	}},
	{"SIGSTOP", func(s *testCluster) {
		one := s.randomNode()
		s.note("SIGSTOP " + one.name)
		one.freeze(true)
		s.sleep(s.atLeast(11 * time.Second))
		one.freeze(false)
		s.note("SIGCONT " + one.name)
	}},
	{"cut off from all", func(s *testCluster) {
		one := s.randomNode()
		s.note("cut off from all: " + one.name)
		one.cut(true)
		s.sleep(s.atLeast(11 * time.Second))
		one.cut(false)
		s.note("joined again: " + one.name)
	}},
	{"cut off from peers", func(s *testCluster) {
		one := s.randomNode()
		s.note("cut off from peers: " + one.name)
		for _, other := range s.nodes {
			if other != one {
				one.cutFrom(other.namespace, true)
				other.cutFrom(one.namespace, true)
			}
		}
		s.sleep(s.atLeast(16 * time.Second))
		for _, other := range s.nodes {
			if other != one {
				one.cutFrom(other.namespace, false)
				other.cutFrom(one.namespace, false)
			}
		}
		s.note("peers again: " + one.name)
	}},
	{"slow link", func(s *testCluster) {
		one := s.randomNode()
		s.note("slow link: " + one.name)
		for range 15 {
			one.cut(true)
			s.sleep(time.Duration(50+s.random.IntN(150)) * time.Millisecond)
			one.cut(false)
			s.sleep(time.Duration(100+s.random.IntN(200)) * time.Millisecond)
		}
	}},
	{"join and drain", func(s *testCluster) {
		s.note("join " + s.spare.name)
		s.spare.start()
		s.awaitReady(s.spare)
		s.sleep(3 * time.Second)
		s.note("drain " + s.spare.name)
		if printed, err := s.spare.command("cluster drain " + s.spare.name); err != nil {
			s.errorf("the node %s was not drained: %v: %s", s.spare.name, err, printed)
		}
		s.spare.leave()
		s.note("left " + s.spare.name)
	}},
	{"leave in order", func(s *testCluster) {
		one := s.randomNode()
		s.note("SIGTERM " + one.name)
		one.leave()
		s.note("left " + one.name)
		one.start()
	}},
	{"poisonous Run", (*testCluster).poisonousRun},
	{"database restart", func(s *testCluster) {
		s.note("database crash")
		s.database.Crash()
		s.sleep(2 * time.Second)
		s.database.Resume()
		s.note("database is back")
	}},
}

func (s *testCluster) randomNode() *node { return s.nodes[s.random.IntN(len(s.nodes))] }

func (s *testCluster) note(what string) {
	s.t.Log(time.Since(s.began).Round(100*time.Millisecond).String() + " " + what)
}

// errorf fails the test. The message is repeated after the processes' logs, which would otherwise bury it.
func (s *testCluster) errorf(format string, arguments ...any) {
	s.t.Helper()
	s.failures = append(s.failures, fmt.Sprintf(format, arguments...))
	s.t.Errorf(format, arguments...)
}

func (s *testCluster) sleep(wait time.Duration) { time.Sleep(wait) }

// atLeast returns the duration of a fault. That is minimum, or in the "long" form of the test a random
// duration of up to three times minimum. Callers pass a minimum after which an isolated node has stopped
// executing Runs.
func (s *testCluster) atLeast(minimum time.Duration) time.Duration {
	if *form != "long" {
		return minimum
	}
	return minimum + time.Duration(s.random.Int64N(int64(2*minimum)))
}

// injectFaults injects each fault once in the seed's order, and repeats until the time is up.
func (s *testCluster) injectFaults(until time.Duration) {
	for {
		for _, at := range s.random.Perm(len(nodeFaults)) {
			if *only == "" || *only == nodeFaults[at].name {
				nodeFaults[at].do(s)
				s.awaitReady(s.nodes...)
				s.sleep(2 * time.Second)
				s.awaitNoSuspects()
			}
		}
		if time.Since(s.began) >= until {
			return
		}
	}
}
