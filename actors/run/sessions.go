package run

import (
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// sessions is the sessions that one Run has for itself. There may be several for
// one server: when a credential is rotated under a Run, the next session is another
// connection's. It outlives the incarnations of the Run's actor, so that whoever
// sees the Run's end can give all of them up.
type sessions struct {
	// restarted says that the Run's actor has had its first incarnation.
	restarted atomic.Bool
	// needed means that the actor has stopped but the Run will continue.
	needed atomic.Bool

	mu    sync.Mutex
	known []*messages.Target
}

// note remembers a target of which the pool is asked, if its session is the Run's
// own.
func (s *sessions) note(target *messages.Target) {
	if target.GetSession() == "" || toolcall.IsClientSession(target.GetSession()) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(s.known, func(one *messages.Target) bool { return proto.Equal(one.GetKey(), target.GetKey()) }) {
		s.known = append(s.known, target)
	}
}

// unneeded returns the targets whose sessions can be released.
func (s *sessions) unneeded() []*messages.Target {
	if s.needed.Load() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.known)
}
