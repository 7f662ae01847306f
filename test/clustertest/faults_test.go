//go:build linux

package clustertest

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/pgdatabase/postgrestest"
)

// strike is one fault of a cluster.
type strike struct {
	name string
	do   func(*struck)
}

// struck is what strikes strike.
type struck struct {
	t           *testing.T
	random      *rand.Rand
	nodes       []*node
	spare       *node
	database    *postgrestest.Server
	databaseURL string
	outside     *outside
	load        *load
	began       time.Time
}

// strikes are all faults.
var strikes = []strike{
	{"kill -9", func(s *struck) {
		one := s.any()
		s.note("kill -9 " + one.name)
		one.kill()
		s.pass(3 * time.Second)
		one.start()
	}},
	{"SIGSTOP", func(s *struck) {
		one := s.any()
		s.note("SIGSTOP " + one.name)
		one.freeze(true)
		s.pass(s.atLeast(11 * time.Second))
		one.freeze(false)
		s.note("SIGCONT " + one.name)
	}},
	{"cut off from all", func(s *struck) {
		one := s.any()
		s.note("cut off from all: " + one.name)
		one.cut(true)
		s.pass(s.atLeast(11 * time.Second))
		one.cut(false)
		s.note("joined again: " + one.name)
	}},
	{"cut off from peers", func(s *struck) {
		one := s.any()
		s.note("cut off from peers: " + one.name)
		for _, other := range s.nodes {
			if other != one {
				one.cutFrom(other.namespace, true)
				other.cutFrom(one.namespace, true)
			}
		}
		s.pass(s.atLeast(16 * time.Second))
		for _, other := range s.nodes {
			if other != one {
				one.cutFrom(other.namespace, false)
				other.cutFrom(one.namespace, false)
			}
		}
		s.note("peers again: " + one.name)
	}},
	{"slow link", func(s *struck) {
		one := s.any()
		s.note("slow link: " + one.name)
		for range 15 {
			one.cut(true)
			s.pass(time.Duration(50+s.random.IntN(150)) * time.Millisecond)
			one.cut(false)
			s.pass(time.Duration(100+s.random.IntN(200)) * time.Millisecond)
		}
	}},
	{"join and drain", func(s *struck) {
		s.note("join " + s.spare.name)
		s.spare.start()
		s.awaitReady(s.spare)
		s.pass(3 * time.Second)
		s.note("drain " + s.spare.name)
		if printed, err := s.spare.command("cluster drain " + s.spare.name); err != nil {
			s.t.Errorf("the node %s was not drained: %v: %s", s.spare.name, err, printed)
		}
		s.spare.leave()
		s.note("left " + s.spare.name)
	}},
	{"leave in order", func(s *struck) {
		one := s.any()
		s.note("SIGTERM " + one.name)
		one.leave()
		s.note("left " + one.name)
		one.start()
	}},
	{"poisonous Run", (*struck).poisonousRun},
	{"database restart", func(s *struck) {
		s.note("database crash")
		s.database.Crash()
		s.pass(2 * time.Second)
		s.database.Resume()
		s.note("database is back")
	}},
}

func (s *struck) any() *node { return s.nodes[s.random.IntN(len(s.nodes))] }

func (s *struck) note(what string) {
	s.t.Log(time.Since(s.began).Round(100*time.Millisecond).String() + " " + what)
}

func (s *struck) pass(wait time.Duration) { time.Sleep(wait) }

// atLeast returns the duration of a fault: the time that fences a node, or in the long form
// up to three times as much.
func (s *struck) atLeast(least time.Duration) time.Duration {
	if *form != "long" {
		return least
	}
	return least + time.Duration(s.random.Int64N(int64(2*least)))
}

// strike strikes with each fault once, in the seed's order, and again until a time is
// over.
func (s *struck) strike(until time.Duration) {
	for {
		for _, at := range s.random.Perm(len(strikes)) {
			if *only == "" || *only == strikes[at].name {
				strikes[at].do(s)
				s.awaitReady(s.nodes...)
				s.pass(2 * time.Second)
			}
		}
		if time.Since(s.began) >= until {
			return
		}
	}
}
