package carrier

import (
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// retention is how long responses and tombstones are stored. It exceeds the time for which a router
	// retries a request.
	retention = 5 * time.Minute
	// ackTimeout is how long a draining node waits for a router to acknowledge a response. That router may have died.
	ackTimeout = 2 * time.Second
	// maxAnswered limits the stored responses. The oldest are dropped first.
	maxAnswered = 16_384
)

// machine is the carrier's state machine. It does no I/O: it takes messages and returns effects.
type machine struct {
	deps Deps
	// requests holds the accepted requests by ID. answered counts those that have a response.
	requests map[string]*request
	answered int
	// finished records the requests that were rejected or removed from requests.
	finished tombstones
	// open counts the open requests of each node.
	open fair.Counter
}

// routerAddress identifies a router actor.
type routerAddress struct{ address, id string }

// request is the state of a request (a messages.Carry) that the carrier has accepted.
type request struct {
	sender routerAddress
	from   string
	// tenant is "" for a request that is not for one connection.
	tenant string
	// haveEtag identifies the tool list that the router has cached.
	haveEtag string
	// view specifies which tools the caller may use.
	view *messages.View
	// repeatTarget is the target of a call that the router repeats if its response is lost, and nil for other requests.
	repeatTarget *messages.Target
	// files is the memory of the files that an open call sends.
	files membudget.FileCharge
	// response is nil while the request is open.
	response *messages.Answered
	// at is the time of the response.
	at time.Time
}

func newMachine(deps Deps) *machine {
	return &machine{deps: deps, requests: map[string]*request{}, finished: newTombstones()}
}

// targeted is a request for one connection.
type targeted interface {
	proto.Message
	GetTarget() *messages.Target
}

// contentOf returns the request inside a Carry, with its ID set to the Carry's, or nil if there is none.
func contentOf(carry *messages.Carry) proto.Message {
	switch content := carry.GetContent().(type) {
	case *messages.Carry_GetCatalogue:
		content.GetCatalogue.RequestId = carry.GetId()
		return content.GetCatalogue
	case *messages.Carry_CallTool:
		content.CallTool.CallId = carry.GetId()
		return content.CallTool
	case *messages.Carry_ListConnections:
		content.ListConnections.RequestId = carry.GetId()
		return content.ListConnections
	case *messages.Carry_Disconnect:
		content.Disconnect.RequestId = carry.GetId()
		return content.Disconnect
	default:
		return nil
	}
}

// onCarry accepts or rejects a request, or passes on a one-way message.
func (m *machine) onCarry(sender routerAddress, carry *messages.Carry, now time.Time) []effect {
	if req := contentOf(carry); req != nil {
		return m.onRequest(sender, carry, req, now)
	}
	forSelf := carry.GetTo() == m.deps.Self
	switch content := carry.GetContent().(type) {
	case *messages.Carry_CancelCall:
		if forSelf {
			return m.onCancel(sender, content.CancelCall, now)
		}
	case *messages.Carry_ReleaseSession:
		if forSelf {
			return []effect{sendToPool{content.ReleaseSession, 0}}
		}
	default:
		if carry.GetId() != "" { // an unsupported request, whose sender expects a reply
			return m.onRequest(sender, carry, nil, now)
		}
	}
	return nil
}

// onRequest accepts or rejects a request. content is nil if this release does not support it.
func (m *machine) onRequest(sender routerAddress, carry *messages.Carry, content proto.Message, now time.Time) []effect {
	id := carry.GetId()
	if carry.GetTo() != m.deps.Self {
		return []effect{reply{sender, &messages.Refused{Id: id, By: m.deps.Self, Reason: messages.Refused_REASON_ANOTHER_LIFE}}}
	}
	if known, found := m.currentReply(sender, id); found {
		return known
	}
	if content == nil {
		return m.reject(sender, id, messages.Refused_REASON_NOT_KNOWN, now)
	}
	tenant := ""
	if addressed, isTargeted := content.(targeted); isTargeted {
		tenant = addressed.GetTarget().GetKey().GetTenant()
		key, err := messages.PoolKeyOf(addressed.GetTarget().GetKey())
		if err != nil || !m.holdsLease(carry.GetToEpoch()) || !m.deps.Owns(key.Digest()) {
			return m.reject(sender, id, messages.Refused_REASON_NOT_OWNER, now)
		}
	}
	files := m.fileCharge(tenant, carry)
	if m.open.Held(carry.GetFrom()) >= m.deps.MaxOpen || !files.TryAcquire() {
		return m.reject(sender, id, messages.Refused_REASON_BUSY, now)
	}
	localizeSendBy(carry, now)
	m.open.Add(carry.GetFrom(), 1)
	m.requests[id] = &request{
		sender:   sender,
		from:     carry.GetFrom(),
		tenant:   tenant,
		files:    files,
		haveEtag: carry.GetHaveEtag(),
		view:     carry.GetGetCatalogue().GetView(),
	}
	if call := carry.GetCallTool(); call.GetRepeatable() {
		m.requests[id].repeatTarget = call.GetTarget()
	}
	return []effect{
		reply{sender, &messages.Taken{Id: id, By: m.deps.Self}},
		sendToPool{content, time.Duration(carry.GetRemainingMs()) * time.Millisecond},
	}
}

// fileCharge returns the charge for the files of a call from another node. A Run of this node has charged its own.
func (m *machine) fileCharge(tenant string, carry *messages.Carry) membudget.FileCharge {
	if carry.GetFrom() == m.deps.Self {
		return membudget.FileCharge{}
	}
	size := 0
	for _, file := range carry.GetCallTool().GetFiles() {
		size += len(file.GetData())
	}
	return m.deps.Memory.ForForwardedFiles(tenant, size)
}

// holdsLease reports whether the node holds its lease with the given epoch. Epoch 0 matches any lease. A
// request for an earlier epoch was delayed, by a pause or a partition, until after the node rejoined the
// cluster. It must not run, because its sender may have abandoned it.
func (m *machine) holdsLease(epoch int64) bool {
	return m.deps.Valid() && (epoch == 0 || m.deps.Epoch == nil || epoch == m.deps.Epoch())
}

// localizeSendBy converts a call's send-by time from the sender's clock to this node's.
func localizeSendBy(carry *messages.Carry, now time.Time) {
	if call := carry.GetCallTool(); call.GetSendByUnixMs() != 0 && carry.GetSentUnixMs() != 0 {
		call.SendByUnixMs += now.UnixMilli() - carry.GetSentUnixMs()
	}
}

// onCancel cancels a call. If the call is unknown, its ID is rejected so that it never runs, because a
// cancellation can arrive before the last chunk of a large call.
func (m *machine) onCancel(sender routerAddress, cancel *messages.CancelCall, now time.Time) []effect {
	if known, ok := m.requests[cancel.GetCallId()]; ok && known.response == nil {
		return []effect{sendToPool{cancel, 0}}
	}
	if known, found := m.currentReply(sender, cancel.GetCallId()); found {
		return known
	}
	return m.reject(sender, cancel.GetCallId(), messages.Refused_REASON_NOT_OWNER, now)
}

// currentReply returns the reply that reflects a request's state, and whether the request is known.
func (m *machine) currentReply(sender routerAddress, id string) ([]effect, bool) {
	if known, ok := m.requests[id]; ok {
		known.sender = sender
		if known.response != nil {
			return []effect{reply{sender, known.response}}, true
		}
		return []effect{reply{sender, &messages.Taken{Id: id, By: m.deps.Self}}}, true
	}
	if ended, ok := m.finished.byID[id]; ok {
		return []effect{reply{sender, ended.reply(id, m.deps.Self)}}, true
	}
	return nil, false
}

// reject rejects a request, and records its ID so that it never runs here.
func (m *machine) reject(sender routerAddress, id string, reason messages.Refused_Reason, now time.Time) []effect {
	m.finished.add(id, tombstone{reason: reason, at: now})
	return []effect{reply{sender, &messages.Refused{Id: id, By: m.deps.Self, Reason: reason}}}
}

// onInquire reports the state of each request, and rejects the unknown ones.
func (m *machine) onInquire(sender routerAddress, inquiry *messages.Inquire, now time.Time) []effect {
	if inquiry.GetTo() != m.deps.Self {
		var effects []effect
		for _, id := range inquiry.GetIds() {
			effects = append(effects, reply{sender, &messages.Refused{Id: id, By: m.deps.Self, Reason: messages.Refused_REASON_ANOTHER_LIFE}})
		}
		return effects
	}
	effects := []effect{reply{sender, &messages.Heard{By: m.deps.Self}}}
	for _, id := range inquiry.GetIds() {
		known, found := m.currentReply(sender, id)
		if !found {
			known = m.reject(sender, id, messages.Refused_REASON_NOT_OWNER, now)
		}
		effects = append(effects, known...)
	}
	return effects
}

// onResponse stores the pool's response and sends it to the router.
func (m *machine) onResponse(id string, answer *messages.Answered, now time.Time) []effect {
	known, ok := m.requests[id]
	if !ok || known.response != nil {
		return nil
	}
	answer.Id = id
	answer.By = m.deps.Self
	if listed := answer.GetCatalogue(); listed.GetSnapshot() != nil {
		seen := applyView(listed.GetSnapshot(), known.view)
		answer.Unchanged = seen.GetEtag() != "" && seen.GetEtag() == known.haveEtag
		if answer.Unchanged {
			seen = withoutTools(seen)
		}
		answer.Content = &messages.Answered_Catalogue{Catalogue: &messages.Catalogue{Snapshot: seen, SessionLabel: listed.GetSessionLabel()}}
	}
	m.open.Add(known.from, -1)
	known.files.Release()
	known.response = answer
	known.at = now
	m.answered++
	if m.answered > maxAnswered {
		m.forget(m.oldest(), now)
	}
	return []effect{reply{known.sender, answer}}
}

// withoutTools returns a copy of snapshot without its tools. Snapshots are shared and must not be modified.
func withoutTools(snapshot *messages.Snapshot) *messages.Snapshot {
	bare := &messages.Snapshot{}
	from := snapshot.ProtoReflect()
	copied := bare.ProtoReflect()
	from.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		if field.Name() != "tools" {
			copied.Set(field, value)
		}
		return true
	})
	copied.SetUnknown(from.GetUnknown())
	return bare
}

// oldest returns the ID of the oldest stored response.
func (m *machine) oldest() string {
	found := ""
	for id, request := range m.requests {
		if request.response != nil && (found == "" || request.at.Before(m.requests[found].at)) {
			found = id
		}
	}
	return found
}

// forget replaces a request with a tombstone, so that a duplicate does not run.
func (m *machine) forget(id string, now time.Time) {
	request := m.requests[id]
	delete(m.requests, id)
	if request.response == nil {
		m.open.Add(request.from, -1)
		request.files.Release()
	} else {
		m.answered--
	}
	m.finished.add(id, tombstone{taken: true, at: now})
}

func (m *machine) tenantOf(id string) string {
	if request, known := m.requests[id]; known {
		return request.tenant
	}
	return ""
}

func (m *machine) hasResponse(id string) bool {
	request, known := m.requests[id]
	return known && request.response != nil
}

func (m *machine) hasCallResponse(id string) bool {
	return m.hasResponse(id) && m.requests[id].response.GetCallDone() != nil
}

// onSettled drops the responses that a router has acknowledged.
func (m *machine) onSettled(ids []string, now time.Time) {
	for _, id := range ids {
		if m.hasResponse(id) {
			m.forget(id, now)
		}
	}
}

// onRestart reports the responses of all open requests as lost, because the actor may have panicked while it
// was handling one of those responses.
//
// The pool still has the other calls, and their routers will send the repeatable ones again under new IDs. The pool could
// then send the first copy after the second has finished, which would undo a later write. So onRestart cancels the
// repeatable calls. It leaves the rest to finish, because no repeat would complete a write that was stopped halfway.
func (m *machine) onRestart(now time.Time) []effect {
	var effects []effect
	for id, request := range m.requests {
		if request.response != nil {
			continue
		}
		if request.repeatTarget != nil {
			effects = append(effects, sendToPool{&messages.CancelCall{CallId: id, Target: request.repeatTarget}, 0})
		}
		m.forget(id, now)
		effects = append(effects, reply{request.sender, m.finished.byID[id].reply(id, m.deps.Self)})
	}
	return effects
}

// onSweep drops expired responses and tombstones.
func (m *machine) onSweep(now time.Time) {
	for id, request := range m.requests {
		if request.response != nil && now.Sub(request.at) > retention {
			m.forget(id, now)
		}
	}
	m.finished.sweep(now)
}

func (m *machine) load() int { return len(m.requests) - m.answered }

// isDelivered reports whether no request is open, and each call's response is acknowledged or older than ackTimeout. Other
// responses do not count: losing one makes no outcome unknown, and a draining node keeps getting the requests for every node.
func (m *machine) isDelivered(now time.Time) bool {
	for id, accepted := range m.requests {
		if m.hasCallResponse(id) && now.Sub(accepted.at) < ackTimeout {
			return false
		}
	}
	return m.load() == 0
}
