package mcpwire

import (
	"context"
	"net/http"
	"sync"
	"time"

	"go.uber.org/zap"
)

// reprobe holds the state for detecting that a server has stopped supporting the negotiated revision. If a server is
// upgraded to 2026-07-28 or downgraded from it while a session is open, it rejects every request. The client then
// confirms that with a probe and marks the session as lost, so that its owner negotiates again (2026-07-28, Versioning:
// "re-probing if the cached assumption later fails").
type reprobe struct {
	// discover holds the params of the server/discover request that succeeded during negotiation, so that a probe can
	// repeat it. It is nil for revisions before 2026-07-28.
	discover []byte
	// lost is the context that [streamable.Lost] returns. It is cancelled when the server is found to have stopped
	// supporting the negotiated revision.
	lost cancellable

	mu sync.Mutex
	// next is the earliest time at which the server's revision may be probed again; see minReprobeInterval.
	next time.Time
}

// minReprobeInterval is the minimum time between two checks of whether the server has changed its revision. Without it,
// one tool whose errors look like such a change would cause an extra request on every call.
const minReprobeInterval = 30 * time.Second

// reprobeIfSuspect probes the server in the background if fault suggests that it has changed its revision. The
// fault alone is not proof: it may come from a tool, or from one of several replicas.
func (s *streamable) reprobeIfSuspect(agreed *negotiated, fault *Fault, credential string) {
	if agreed == nil {
		return
	}
	probe := &Message{Method: methodListTools, Params: []byte("{}"), Credential: credential}
	suspicious := wantsModern(fault)
	replaced := wantsModern
	if agreed.modern {
		probe.Method = methodDiscover
		probe.Params = s.reprobe.discover
		mayConcernRevision := !fault.aboutRequest() || isUnsupportedVersion(fault)
		suspicious = isRejection(fault) && fault.Class != ClassMalformed && mayConcernRevision
		replaced = isRejection
	}
	if !suspicious {
		return
	}
	s.reprobe.mu.Lock()
	defer s.reprobe.mu.Unlock()
	if time.Now().Before(s.reprobe.next) {
		return
	}
	s.reprobe.next = time.Now().Add(minReprobeInterval)
	s.spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, s.ProbeTimeout)
		defer cancel()
		_, rejection := s.sendOnce(ctx, probe, agreed)
		if rejection != nil && replaced(rejection) {
			s.Logger.Info("the server changed its protocol revision", zap.String("server", s.Server))
			s.reprobe.lost.Cancel()
		}
	})
}

// isRejection reports whether the server definitely rejected the request, as opposed to being unreachable, overloaded
// or in need of a token. A rejection is a status such as 400, 404 or 405. If the fault has no HTTP status, it is a
// JSON-RPC error or a malformed response. A server responds in these ways to a revision, session or method that it does
// not know.
func isRejection(fault *Fault) bool {
	switch fault.Status {
	case 0:
		return fault.Class == ClassRefused || fault.Class == ClassMalformed
	case http.StatusBadRequest, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotAcceptable,
		http.StatusGone, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusNotImplemented:
		return true
	}
	return false
}

// wantsModern reports whether the server demands revision 2026-07-28 or later.
func wantsModern(fault *Fault) bool { return fault.Server != nil && fault.Server.asksForModern() }

func isUnsupportedVersion(fault *Fault) bool {
	return fault.Server != nil && fault.Server.modernCode() == codeUnsupportedVersion
}
