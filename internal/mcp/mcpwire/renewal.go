package mcpwire

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
)

// renewals holds the state for detecting that the server has lost the session, and for opening one replacement at a
// time. Only revisions before 2026-07-28 have sessions (MCP 2025-11-25, "Session Management").
//
// The protocol signals a lost session with 404, but servers and proxies use other errors too, and tools return the same
// errors for bad requests. One failed request therefore proves little. So after a suspicious fault, the client sends
// tools/list in the old session as a probe. If the probe succeeds, the session is normally kept. If it fails in a
// similar way, a new session is opened.
type renewals struct {
	mu sync.Mutex
	// flight is the renewal in progress, or the last one that opened a session, or nil. Concurrent callers
	// share it.
	flight *renewal
	// suspectCount counts consecutive faults that may mean a lost session, and since is the time of the first.
	suspectCount int
	since        time.Time
	// lastProbe is when the last probe started. lastForced is when a session was last replaced although its
	// probe succeeded.
	lastProbe, lastForced time.Time
	// probes counts the probes since the last request that succeeded.
	probes int
	// rejectedToken is the version of the OAuth token that the server last rejected with 401, or 0. Some servers also
	// respond with 401 to a session that they have lost. One rejection probably means that the token has expired, but
	// if its replacement is rejected too, the session is the likelier cause.
	rejectedToken uint64
	// streams is the set of the current session's notification streams, open or opening. They are closed when the
	// session is replaced.
	streams map[*httpExchange]struct{}
}

// errReplaced cancels a notification stream whose session has been replaced.
var errReplaced = errors.New("the session was lost and reopened")

// renewal is one attempt to find out whether the server has lost the session old, and to open a new one if so. trigger
// is the fault that caused the attempt.
type renewal struct {
	old     *negotiated
	trigger *Fault
	// stuck is true if requests have kept failing as if the session were lost, at least minStuckFaults times and for
	// longer than stuckAfter. force is true if the session is to be replaced even if the probe succeeds.
	stuck, force bool

	done chan struct{}
	// probeFault is the probe's rejection, or nil. agreed is the new session, or nil. Both are set before done
	// is closed.
	probeFault *Fault
	agreed     *negotiated
}

const (
	// minProbeInterval is the minimum time between probes for faults that only weakly suggest a lost session.
	minProbeInterval = 5 * time.Second
	// stuckAfter is how long requests may keep failing as if the session were lost before the session is replaced even
	// though its probe succeeds. That is needed because some servers and gateways respond to tools/list in any session,
	// even one that they have lost. After a 404, which is the protocol's own signal, the session is replaced without
	// this wait.
	//
	// stuckAfter is also the minimum time between two such forced replacements, because the session may be alive after
	// all and hold state that a Run needs.
	stuckAfter = time.Minute
	// minStuckFaults is how many consecutive requests must fail before a session is replaced although its probe
	// succeeds. stuckAfter must have passed too. Time alone is not enough, because two unrelated failures may be
	// separated by an idle hour.
	minStuckFaults = 5
	// maxEagerProbes is how many probes in a row a failed listing starts regardless of minProbeInterval. One is not enough,
	// because the token may expire during the probe, or the new session may be lost too.
	maxEagerProbes = 3
)

func (r *renewals) noteSuccess() {
	r.mu.Lock()
	r.suspectCount = 0
	r.rejectedToken = 0
	r.probes = 0
	r.mu.Unlock()
}

// renew probes the session old, and replaces it if the server has lost it. fault is the failure of the request m in
// that session. renew does nothing unless fault suggests a lost session.
//
// It returns the new session if the caller should send the request again there, and otherwise nil, even if the session
// was replaced. A request is repeated only if it changes nothing, or provably was not executed: the server rejected it
// with a 4xx status, and rejected the probe with the same error.
func (s *streamable) renew(ctx context.Context, old *negotiated, m *Message, fault *Fault) *negotiated {
	// Nothing can be lost during negotiation, and 2026-07-28 has no sessions. An older server that issued no session ID
	// is not excluded, because it may have started to require one.
	if old == nil || old.modern {
		return nil
	}
	flight := s.joinRenewal(old, m, fault)
	if flight == nil {
		return nil
	}
	// Only a 4xx status shows that the request was not executed. A JSON-RPC error with status 200 does not: it may come
	// from a gateway that lost its backend in the middle of the request.
	again := !fault.sent && fault.Status >= http.StatusBadRequest && fault.Status < http.StatusInternalServerError
	// A task belongs to the session in which it was created, and its next poll repeats the request anyway.
	isHarmless := m.changesNothing() && m.Method != methodTaskGet
	// This request will not be repeated, so it does not need the renewal's result. Still wait for a short time, so that
	// the caller's next call finds the new session.
	if !again && !isHarmless {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.ProbeTimeout)
		defer cancel()
	}
	select {
	case <-flight.done:
	case <-ctx.Done():
		return nil
	}
	if isHarmless {
		return flight.agreed
	}
	if !again || flight.probeFault == nil || !fault.sameRejection(flight.probeFault) {
		return nil
	}
	return flight.agreed
}

// joinRenewal returns the renewal that checks the session old after a fault. It starts that renewal unless another
// request has already done so. It returns nil if the fault does not justify a renewal.
//
// A typical sign of a lost session, such as a 404, always justifies a renewal. A weak sign, such as a 500, justifies
// one only if it follows another suspicious fault, and at most once per minProbeInterval.
//
// A listing is different, because no tool can have caused its error, and its failure would fail the whole Run. If the server
// itself, and not a proxy, seems to have sent the error, one weak sign is enough, unless several probes have not helped.
func (s *streamable) joinRenewal(old *negotiated, m *Message, fault *Fault) *renewal {
	suspect, strong := fault.suggestsLostSession()
	r := &s.renewals
	r.mu.Lock()
	defer r.mu.Unlock()
	if fault.Status == http.StatusUnauthorized && fault.version != 0 {
		strong = r.rejectedToken != 0 && r.rejectedToken != fault.version
		r.rejectedToken = fault.version
	}
	if !suspect && !strong {
		return nil
	}
	if r.flight != nil && r.flight.old == old {
		return r.flight
	}
	if s.agreed.Load() != old {
		return nil
	}
	r.suspectCount++
	if r.suspectCount == 1 {
		r.since = time.Now()
	}
	isFromServer := fault.Status < http.StatusBadRequest || fault.Status == http.StatusInternalServerError
	isUrgent := strong || (m.Method == methodListTools && isFromServer && r.probes < maxEagerProbes)
	if !isUrgent && (r.suspectCount == 1 || time.Since(r.lastProbe) < minProbeInterval) {
		return nil
	}
	flight := &renewal{old: old, trigger: fault, done: make(chan struct{})}
	// A fault after which the request may have run, such as a gateway timeout on a slow tool, says nothing about the
	// session. So it never makes the session count as stuck.
	flight.stuck = r.suspectCount >= minStuckFaults && time.Since(r.since) > stuckAfter && !fault.sent
	gone := fault.Status == http.StatusNotFound && !fault.aboutRequest()
	flight.force = (flight.stuck || gone) && time.Since(r.lastForced) > stuckAfter
	credential := m.Credential
	if !s.spawn(func(ctx context.Context) { s.runRenewal(ctx, flight, credential) }) {
		return nil
	}
	r.flight = flight
	r.lastProbe = time.Now()
	r.probes++
	return flight
}

// runRenewal probes the old session and replaces it if it is lost.
func (s *streamable) runRenewal(ctx context.Context, flight *renewal, credential string) {
	ctx, cancel := context.WithTimeout(ctx, s.ConnectTimeout)
	defer cancel()
	flight.probeFault = s.probeSession(ctx, flight, credential)
	if flight.probeFault != nil || flight.force {
		s.replace(ctx, flight, credential)
	}
	s.renewals.mu.Lock()
	defer s.renewals.mu.Unlock()
	if flight.agreed != nil {
		s.agreed.Store(flight.agreed)
		s.renewals.suspectCount = 0
		if flight.probeFault == nil {
			s.renewals.lastForced = time.Now()
		}
		s.dropSessionState()
	} else {
		s.renewals.flight = nil
	}
	close(flight.done)
}

// replace opens a new session and stores it in flight.agreed. If that fails, the old session stays in use, because the
// failure may be temporary. But if the server rejects initialize in a way that shows that it no longer supports this
// revision, replace marks the whole connection as lost, so that its owner connects and negotiates again.
func (s *streamable) replace(ctx context.Context, flight *renewal, credential string) {
	agreed, fault := s.open(ctx, credential)
	if fault != nil {
		s.Logger.Debug("cannot reopen a lost session", zap.String("server", s.Server), zap.Error(fault))
		oldSessionUnusable := flight.stuck && flight.probeFault != nil
		if isRejection(fault) && (oldSessionUnusable || fault.aboutRequest()) {
			s.reprobe.lost.Cancel()
		}
		return
	}
	if flight.probeFault != nil {
		// The probe may have failed only because the server was overloaded. The server has just responded to
		// initialize, so if the probe's error was only a weak sign, probe the old session again. If it now works, keep
		// it and discard the new one.
		if _, strong := flight.probeFault.suggestsLostSession(); !strong && s.probeSession(ctx, flight, credential) == nil {
			flight.probeFault = nil
			s.deleteSession(agreed)
			return
		}
	}
	flight.agreed = agreed
}

// probeSession tests whether the server still has the old session, by sending tools/list in it. If that request also
// fails in a way that suggests a lost session, probeSession returns its fault. It returns nil if the request succeeds
// or fails for another reason, such as a timeout.
func (s *streamable) probeSession(ctx context.Context, flight *renewal, credential string) *Fault {
	ctx, cancel := context.WithTimeout(ctx, s.ProbeTimeout)
	defer cancel()
	_, fault := s.sendOnce(ctx, &Message{Method: methodListTools, Params: []byte("{}"), Credential: credential}, flight.old)
	if fault == nil || fault.aboutRequest() {
		return nil
	}
	suspect, _ := fault.suggestsLostSession()
	bothUnauthorized := fault.Status == http.StatusUnauthorized && flight.trigger.Status == http.StatusUnauthorized
	if suspect || bothUnauthorized {
		return fault
	}
	return nil
}

// dropSessionState closes the notification streams of a session that has just been replaced, because a server may leave
// them open without ever sending on them again. It also reports a tool list change to the listener, because the new
// session may have different tools. The caller must hold renewals.mu.
func (s *streamable) dropSessionState() {
	for stream := range s.renewals.streams {
		stream.ctx.End(errReplaced)
	}
	clear(s.renewals.streams)
	if onChange := s.changed.current(); onChange != nil {
		s.spawn(func(context.Context) { onChange(methodListChanged, nil) })
	}
}

// bind registers a notification stream to be closed when its session is replaced. Call unbind when the stream
// ends.
func (s *streamable) bind(stream *httpExchange, agreed *negotiated) (unbind func()) {
	r := &s.renewals
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.agreed.Load() != agreed {
		stream.ctx.End(errReplaced)
	}
	if r.streams == nil {
		r.streams = make(map[*httpExchange]struct{})
	}
	r.streams[stream] = struct{}{}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.streams, stream)
	}
}

// open opens a session to replace a lost one. It repeats the initialize handshake with the params of the first
// negotiation, and returns the new session without starting to use it.
func (s *streamable) open(ctx context.Context, credential string) (*negotiated, *Fault) {
	m := &Message{Method: methodInitialize, Params: s.initialize, Credential: credential}
	reply, fault := s.repeatIfBroken(ctx, m, func() (Reply, *Fault) { return s.sendOnce(ctx, m, nil) })
	if fault != nil {
		return nil, fault
	}
	agreed, fault := s.parseAgreement(reply)
	if fault != nil {
		return nil, fault
	}
	if agreed.modern {
		return nil, s.malformed("changed its protocol revision", nil)
	}
	ready := &Message{Method: methodInitialized, Credential: credential}
	if fault := s.post(ctx, agreed, ready, ready.encode(0)); fault != nil {
		if fault.Class != ClassStatus {
			return nil, fault
		}
		s.missedInitialized.Store(true)
	}
	return agreed, nil
}

func (w *wire) parseAgreement(reply Reply) (*negotiated, *Fault) {
	var result struct {
		ProtocolVersion string `json:"protocolVersion"`
	}
	if err := json.Unmarshal(reply.Result, &result); err != nil {
		return nil, w.malformed("returned an invalid initialize result", err)
	}
	if !isSupportedVersion(result.ProtocolVersion) {
		return nil, w.unsupported(result.ProtocolVersion)
	}
	agreed := &negotiated{version: result.ProtocolVersion, modern: result.ProtocolVersion >= version20260728}
	if !agreed.modern && isVisibleASCII(reply.session) {
		agreed.session = reply.session
	}
	if agreed.session != "" {
		agreed.label = rand.Text()
	}
	return agreed, nil
}

// isVisibleASCII reports whether text has only the characters that the protocol allows in a session ID.
func isVisibleASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' })
}

// deleteSession asks the server to terminate the session, if there is one.
func (s *streamable) deleteSession(agreed *negotiated) {
	if agreed == nil || agreed.session == "" {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, s.CourtesyTimeout)
	defer cancel()
	x := s.begin(ctx)
	defer x.finish()
	response, fault := x.send(http.MethodDelete, s.target, header{own: agreed.sessionFields("")}, nil, s.credential)
	if fault != nil {
		s.Logger.Debug("cannot close the session", zap.String("server", s.Server), zap.Error(fault))
		return
	}
	_ = response.Body.Close()
}
