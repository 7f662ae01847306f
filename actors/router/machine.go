package router

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/internal/core/fileref"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// State is how far a request has come on its way to the node that owns its connection.
type State int

// The states of a request. A request that is routed again returns to Seeking, with a new ID.
const (
	// Seeking means that the request is queued here, because its owner is being looked up or does not respond.
	Seeking State = iota
	// Carried means that the request was sent in a messages.Carry, and that the node has not acknowledged it yet. If the
	// node rejects it now, it has not run there and never will.
	Carried
	// Taken means that the node has accepted the request with a messages.Taken, and may have executed it. If the node
	// rejects it now, the node has lost it, and only a repeatable request is sent again.
	Taken
)

func (s State) String() string { return [...]string{"seeking", "carried", "taken"}[s] }

const (
	// tickInterval is how often the machine checks its timeouts.
	tickInterval = 250 * time.Millisecond
	// inquireAfter is the interval between inquiries to a peer. An inquiry includes each request on which the
	// peer has not reported for this long.
	inquireAfter = time.Second
	// silenceTimeout is the time without a response after which a peer gets no new requests.
	silenceTimeout = 1500 * time.Millisecond
	maxInquiryIDs  = 2048
	// deadlineGrace is how long the router waits past a request's deadline, so that the owner's own timeout
	// response can arrive.
	deadlineGrace = time.Second
	// maxWaiting limits the requests queued for one connection's owner.
	maxWaiting = 1024
	// routeTTL is how long an unused route is cached.
	routeTTL = 10 * time.Minute
)

// machine is the router's state machine. It does no I/O: it takes messages and returns effects.
type machine struct {
	deps Deps
	// prefix and count form request IDs. The prefix changes on each restart.
	prefix string
	count  uint64
	// open holds the pending requests by ID, except those forwarded to the local pool. asked maps each
	// caller's identifier to that ID.
	open   map[string]*request
	asked  map[supervision.Asked]string
	routes map[string]*route
	peers  map[string]*peer
	cache  *toolCache
	// gathers holds the requests that were sent to every node.
	gathers map[string]*gather
	swept   time.Time
}

// request is a message for a connection.
type request struct {
	// id identifies the current attempt to the peer.
	id     string
	asked  supervision.Asked
	digest string
	// message is a GetCatalogue or a CallTool or, if notice is true, a message that needs no response.
	message proto.Message
	notice  bool
	state   State
	// peer is the node that has the request, or nil while Seeking.
	peer *peer
	// since is when the search for a node started, and heard is when the peer last reported on the request.
	since, heard time.Time
	// sendBy is halfway to the deadline of a tool listing whose caller retries, and zero for other requests. A node
	// that got the listing any later could run out of time, and that would count as the server's failure.
	sendBy time.Time
	// cancelled is true if the caller cancelled the request. lost is true if an earlier attempt may have run
	// on a node that was lost.
	cancelled, lost bool
	deadline        time.Time
	size            int
}

// route records which node owns a connection.
type route struct {
	digest, tenant string
	// owner is the node's address, or "" if unknown.
	owner    string
	locating bool
	failures int
	used     time.Time
	// waiting holds the requests that have not been sent yet, oldest first.
	waiting []*request
}

// repeatable reports whether the request may be sent again although a node may have executed it.
func (q *request) repeatable() bool {
	call, isCall := q.message.(*messages.CallTool)
	return !isCall || (call.GetRepeatable() && !q.cancelled)
}

// isRepeatedWrite reports whether the request is a write that may already have run on a node that was lost.
func (q *request) isRepeatedWrite() bool {
	call, isCall := q.message.(*messages.CallTool)
	return isCall && q.lost && !call.GetReadOnly()
}

func newMachine(deps Deps) *machine {
	return &machine{
		deps:    deps,
		prefix:  strings.ToLower(rand.Text()[:12]) + "/",
		open:    map[string]*request{},
		asked:   map[supervision.Asked]string{},
		routes:  map[string]*route{},
		peers:   map[string]*peer{},
		cache:   newToolCache(deps.MaxKept),
		gathers: map[string]*gather{},
	}
}

func (m *machine) nextID() string {
	m.count++
	return fmt.Sprintf("%s%d", m.prefix, m.count)
}

func (m *machine) onRequest(asked supervision.Asked, digest string, message messages.Question, now time.Time) []effect {
	if _, twice := m.asked[asked]; twice {
		return nil
	}
	one := &request{
		id:      m.nextID(),
		asked:   asked,
		digest:  digest,
		message: message,
		since:   now,
		size:    proto.Size(message),
	}
	if unix := deadlineOf(message); unix > 0 {
		one.deadline = time.UnixMilli(unix)
		if listing, _ := message.(*messages.GetCatalogue); listing.GetRetries() {
			one.sendBy = now.Add(one.deadline.Sub(now) / 2)
		}
	}
	m.open[one.id] = one
	m.asked[asked] = one.id
	return m.enqueue(one, now)
}

func deadlineOf(message proto.Message) int64 {
	if bounded, ok := message.(interface{ GetDeadlineUnixMs() int64 }); ok {
		return bounded.GetDeadlineUnixMs()
	}
	return 0
}

var errCancelled = failure.New(failure.KindCancelled, "the call was cancelled before it was sent", nil)

// onCancel fails an unsent call, or passes the cancellation to the node that has it.
func (m *machine) onCancel(asked supervision.Asked, message *messages.CancelCall) []effect {
	one, open := m.open[m.asked[asked]]
	switch {
	case !open:
		return []effect{notify{notice{asked, message}}}
	case one.state == Seeking:
		m.dequeue(one)
		return m.fail(one, errCancelled)
	}
	one.cancelled = true
	return []effect{sendMessage{one.peer.Peer, &messages.Carry{
		To:      one.peer.ID,
		From:    m.deps.Self.ID,
		Content: &messages.Carry_CancelCall{CancelCall: &messages.CancelCall{CallId: one.id, Target: message.GetTarget()}},
	}}}
}

// notice is a one-way message to a connection, sent on a caller's behalf.
type notice struct {
	asked   supervision.Asked
	message proto.Message
}

// onRelease routes the release of a Run's private session.
func (m *machine) onRelease(asked supervision.Asked, digest string, message *messages.ReleaseSession, now time.Time) []effect {
	return m.enqueue(&request{asked: asked, digest: digest, message: message, notice: true, since: now}, now)
}

// enqueue queues a request on its route.
func (m *machine) enqueue(one *request, now time.Time) []effect {
	to := m.routes[one.digest]
	if to == nil {
		to = &route{digest: one.digest, tenant: one.tenant()}
		m.routes[one.digest] = to
	}
	to.used = now
	switch full := len(to.waiting) >= maxWaiting; {
	case full && one.notice:
		return nil
	case full:
		return m.fail(one, failure.New(failure.KindBusy, fmt.Sprintf(
			"too many requests are queued for the node that owns the connection to %q", serverOf(one)), nil))
	}
	to.waiting = append(to.waiting, one)
	return m.advance(to, now)
}

// advance sends a route's queued requests if the owner is known and responsive.
func (m *machine) advance(to *route, now time.Time) []effect {
	if len(to.waiting) == 0 {
		return nil
	}
	if !m.deps.Valid() {
		return m.rejectWaiting(to)
	}
	if to.owner == m.deps.Self.Address && to.owner != "" {
		return m.toPool(to, now)
	}
	found := m.at(to.owner)
	switch {
	case found == nil || found.departed:
		return m.locate(to)
	case found.silent:
		return nil
	}
	var effects []effect
	waiting := to.waiting
	to.waiting = nil
	for _, one := range waiting {
		effects = append(effects, m.send(one, found, now)...)
	}
	return effects
}

var errFenced = failure.New(failure.KindMcpServerUnreachable,
	"the request was not sent: this node has lost its cluster membership", messages.ErrOwnFault)

// rejectWaiting fails the requests queued for a route, because this node has lost its lease. One-way messages
// stay queued, because no caller waits for a response to them.
func (m *machine) rejectWaiting(to *route) []effect {
	var effects []effect
	for _, one := range to.waiting {
		if !one.notice {
			effects = append(effects, m.fail(one, errFenced)...)
		}
	}
	to.waiting = slices.DeleteFunc(to.waiting, func(one *request) bool { return !one.notice })
	return effects
}

// toPool forwards a route's queued requests to the local pool.
//
// The pool responds directly to the caller, and does not know that a write may already have run on a node that was lost.
// Such a repeat therefore goes through this node's carrier, so that its response passes [machine.onAnswered].
func (m *machine) toPool(to *route, now time.Time) []effect {
	var effects []effect
	self := m.peers[m.deps.Self.ID]
	for _, one := range to.waiting {
		switch {
		case one.notice:
			effects = append(effects, notify{notice{one.asked, one.message}})
		case !one.isRepeatedWrite():
			m.forget(one)
			effects = append(effects, forward{one.asked})
		case self == nil || self.departed:
			effects = append(effects, m.fail(one, errFenced)...)
		default:
			effects = append(effects, m.send(one, self, now)...)
		}
	}
	to.waiting = nil
	return effects
}

// locate starts a lookup of a route's owner, with backoff after failures.
func (m *machine) locate(to *route) []effect {
	to.owner = ""
	if to.locating {
		return nil
	}
	to.locating = true
	pause := time.Duration(0)
	if to.failures > 0 {
		pause = locateBackoff.Wait(min(to.failures, 16))
	}
	return []effect{locate{to.digest, to.tenant, pause}}
}

var locateBackoff = supervision.Backoff{Base: 10 * time.Millisecond, Cap: time.Second}

// onLocated handles the result of an owner lookup.
func (m *machine) onLocated(digest, address string, err error, now time.Time) []effect {
	to := m.routes[digest]
	if to == nil {
		return nil
	}
	to.locating = false
	found := err == nil && address != ""
	reachable := found && (address == m.deps.Self.Address || m.hasMemberAt(address))
	if !reachable {
		to.failures++
		if len(to.waiting) == 0 {
			return nil
		}
		return m.locate(to)
	}
	to.owner = address
	return m.advance(to, now)
}

func (m *machine) send(one *request, to *peer, now time.Time) []effect {
	if one.notice {
		return []effect{sendMessage{to.Peer, &messages.Carry{
			To:      to.ID,
			From:    m.deps.Self.ID,
			Content: &messages.Carry_ReleaseSession{ReleaseSession: proto.CloneOf(one.message.(*messages.ReleaseSession))},
		}}}
	}
	if field := unsupportedField(one, to); field != "" {
		return m.fail(one, failure.New(failure.KindSpecInvalid, fmt.Sprintf(
			"the call was not sent: node %s owns the connection to %q, and its release does not support %s; upgrade that node",
			to.Node, serverOf(one), field), nil))
	}
	if !to.open.Fits(one.tenant(), 1, m.deps.MaxOpen) || !to.bytes.Fits(one.tenant(), one.size, m.deps.MaxBytes) {
		return m.fail(one, failure.New(failure.KindBusy, fmt.Sprintf("too many requests to node %s are in flight", to.Node), nil))
	}
	one.state = Carried
	one.peer = to
	one.heard = now
	to.open.Add(one.tenant(), 1)
	to.bytes.Add(one.tenant(), one.size)
	return []effect{sendRequest{to.Peer, m.carryOf(one, now)}}
}

// unsupportedField returns the Spec field that a request uses and that a node's release would ignore, or "".
func unsupportedField(one *request, to *peer) string {
	switch call, _ := one.message.(*messages.CallTool); {
	case len(call.GetMetadata()) > 0 && release.Precedes(to.ID, runmeta.SendSince):
		return "send_metadata"
	case len(call.GetFiles()) > 0 && release.Precedes(to.ID, fileref.Since):
		return "send_files"
	default:
		return ""
	}
}

// carryOf builds the Carry for a request. It sends the deadline as a duration, because clocks may differ.
func (m *machine) carryOf(one *request, now time.Time) *messages.Carry {
	made := &messages.Carry{
		Id:         one.id,
		To:         one.peer.ID,
		ToEpoch:    one.peer.Epoch,
		From:       m.deps.Self.ID,
		SentUnixMs: now.UnixMilli(),
	}
	if !one.deadline.IsZero() {
		made.RemainingMs = max(1, one.deadline.Sub(now).Milliseconds())
	}
	switch message := one.message.(type) {
	case *messages.GetCatalogue:
		made.Content = &messages.Carry_GetCatalogue{GetCatalogue: proto.CloneOf(message)}
		made.HaveEtag = m.cache.etag(cacheKey(one))
	case *messages.CallTool:
		made.Content = &messages.Carry_CallTool{CallTool: proto.CloneOf(message)}
	}
	return made
}

// fail responds to a request with an error. A call is reported as sent only if an earlier attempt went to a
// node that was then lost.
func (m *machine) fail(one *request, why error) []effect {
	m.forget(one)
	if call, isCall := one.message.(*messages.CallTool); isCall && one.lost {
		done := &messages.CallDone{CallId: call.GetCallId(), Sent: true, Failure: messages.FailureOf(why)}
		return []effect{respond{one.asked, toolcall.AfterRepeat(call, done)}}
	}
	return []effect{reject{one.asked, why}}
}

// forget removes a request from the pending tables.
func (m *machine) forget(one *request) {
	m.release(one)
	delete(m.open, one.id)
	delete(m.asked, one.asked)
}

// release removes a request from its peer's counters.
func (m *machine) release(one *request) {
	if one.peer != nil {
		one.peer.open.Add(one.tenant(), -1)
		one.peer.bytes.Add(one.tenant(), -one.size)
		one.peer = nil
	}
}

// dequeue removes a request from its route's queue.
func (m *machine) dequeue(one *request) {
	if to := m.routes[one.digest]; to != nil {
		to.waiting = slices.DeleteFunc(to.waiting, func(w *request) bool { return w == one })
	}
}
