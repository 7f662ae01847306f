package mcpwire

import "context"

// Before 2026-07-28, the handshake ends with notifications/initialized. Some servers reject every request of a session
// until they get it, as the Python SDK 1.12 does, and others add tools when it arrives. Still others work without it,
// and always respond to it with an error. An HTTP error for that notification therefore does not fail the handshake.
// Instead, the client sends it again before each listing of the tools, until the server accepts it.

// fetchInitialized is like [Session.fetch], but first completes the handshake if the server may have missed its end.
func (s *Session) fetchInitialized(ctx context.Context, credential string) (*listing, *Fault) {
	if _, isProcess := s.exchanger.(*stdio); isProcess || s.modern {
		return s.fetch(ctx, credential)
	}
	unsent := s.resendInitialized(ctx, credential)
	l, fault := s.fetch(ctx, credential)
	if fault == nil || fault.Server == nil || !fault.Server.isStandard() {
		return l, fault
	}
	// The server has rejected a valid request. A proxy may have responded to the notification in its place, with a
	// maintenance page and status 200.
	s.wire.missedInitialized.Store(true)
	if unsent != nil && isTemporary(unsent) {
		return nil, unsent // this names the cause, and lets the caller retry
	}
	return nil, fault
}

// resendInitialized sends notifications/initialized if the server may have missed it, and returns the fault of that.
// Concurrent listings each send it, because none may assume that another's notification has arrived.
func (s *Session) resendInitialized(ctx context.Context, credential string) *Fault {
	if !s.wire.missedInitialized.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.options.ProbeTimeout)
	defer cancel()
	fault := s.exchanger.Notify(ctx, &Message{Method: methodInitialized, Credential: credential})
	if fault == nil {
		s.wire.missedInitialized.Store(false)
	}
	return fault
}
