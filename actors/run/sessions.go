package run

import (
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// sessions tracks the MCP sessions that belong to one Run. A Run may have several sessions with one server,
// because a rotated credential leads to a new connection. The list survives restarts of the Run's actor, so
// that the supervisor can release all sessions.
type sessions struct {
	// restarted is set when the actor first starts, so that a later start reloads the journal.
	restarted atomic.Bool
	// needed is set when the actor stops although the Run will continue later, for example after an approval. The
	// supervisor then keeps the Run's sessions open.
	needed atomic.Bool
	// abandoned is set before [Abandon] is forwarded, so that an actor that restarts does not continue the Run.
	abandoned atomic.Bool
	// ofConversation caches the name of the Run's session on servers that have "session: conversation".
	ofConversation atomic.Pointer[string]

	mu    sync.Mutex
	known []*messages.Target
}

// add remembers a target so that the supervisor can release its MCP session later. It ignores a target whose session is
// shared, by the Scope's Runs, by those of a conversation, or by the calls of a [Client].
func (s *sessions) add(target *messages.Target) {
	if target.GetSession() == "" || toolcall.OutlivesRuns(target.GetSession()) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(s.known, func(known *messages.Target) bool { return proto.Equal(known.GetKey(), target.GetKey()) }) {
		s.known = append(s.known, target)
	}
}

// unneeded returns the targets whose sessions the supervisor should release now that the actor has stopped: all of
// them, or none if the Run will continue later.
func (s *sessions) unneeded() []*messages.Target {
	if s.needed.Load() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.known)
}
