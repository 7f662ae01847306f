package link

import (
	"crypto/sha256"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/base/fair"
)

const (
	// maxEntries limits the messages in a batch, and each of its lookup tables.
	maxEntries = 1024
	// maxHeader limits the size of a message's header in bytes, and maxHeaders limits the number of its
	// entries.
	maxHeader  = 4 << 10
	maxHeaders = 32
	// maxTypeName limits a type name, in bytes.
	maxTypeName = 256
	// maxStreams limits a peer's concurrent streams. A peer needs one stream, and a second while it
	// reconnects.
	maxStreams = 8
)

// interceptor validates incoming and outgoing messages. It is safe for concurrent use.
type interceptor struct {
	options resolvedOptions
	kinds   map[string]kind
	logger  *zap.Logger
	// member is the ID of this node's actor system, captured from a handshake response.
	member  atomic.Pointer[string]
	pending pendingRequests
	// newest maps a peer's address to the *outgoing that was last opened to it, until that stream ends.
	newest sync.Map

	streams fair.Slots[[sha256.Size]byte]
}

func newInterceptor(options resolvedOptions) *interceptor {
	return &interceptor{options: options, kinds: kindsFor(options.Types), logger: rateLimited(options.Logger)}
}

// enter counts a peer's new stream against maxStreams. Call leave when the stream closes.
func (d *interceptor) enter(from *peer) *refusal {
	if !d.streams.Acquire(from.key(), maxStreams) {
		return reject(ReasonStreams, "the peer has %d streams already", maxStreams)
	}
	return nil
}

func (d *interceptor) leave(from *peer) { d.streams.Release(from.key()) }

// rejected counts and logs a rejection, and returns the status to send to the peer.
func (d *interceptor) rejected(r *refusal, from string) error {
	d.options.Refusals.count(r.reason)
	d.logger.Warn("rejected a message from a peer: "+string(r.reason), zap.String("peer", from), zap.String("why", r.message))
	return r.status()
}

// check validates one stream message. The first must be the handshake.
func (d *interceptor) check(from *peer, message *remote.RemoteMessage) *refusal {
	if from.address == "" {
		return from.handshake(message)
	}
	batch := message.GetMessageBatch()
	if batch == nil {
		return reject(ReasonOrder, "expected a message batch after the handshake")
	}
	return d.checkBatch(from, batch)
}

// checkBatch validates a whole batch before any of it is delivered. It must not panic on any input.
func (d *interceptor) checkBatch(from *peer, batch *remote.MessageBatch) *refusal {
	entries := max(len(batch.GetEnvelopes()), len(batch.GetTargets()), len(batch.GetSenders()), len(batch.GetTypeNames()))
	switch {
	case len(batch.GetEnvelopes()) == 0:
		return reject(ReasonMalformed, "a batch is empty")
	case entries > maxEntries:
		return reject(ReasonSize, "a batch has more than %d entries", maxEntries)
	}
	for _, target := range batch.GetTargets() {
		if d.pidOf(target).GetAddress() != d.options.Advertise {
			return reject(ReasonTarget, "a target is not at this node's address")
		}
	}
	for _, sender := range batch.GetSenders() {
		if found := from.owns(sender, "a sender"); found != nil {
			return found
		}
	}
	for i, envelope := range batch.GetEnvelopes() {
		if found := d.checkEnvelope(from, batch, envelope); found != nil {
			found.message = "message " + strconv.Itoa(i+1) + " of a batch: " + found.message
			return found
		}
	}
	d.dropStaleResponses(batch)
	return nil
}

// pidOf returns one of a batch's targets as a PID. A program may be built with a newer Proto.Actor than ours, in which
// a target is only the ID of an actor on the receiving node.
func (d *interceptor) pidOf(target any) *actor.PID {
	if id, isBare := target.(string); isBare {
		return actor.NewPID(d.options.Advertise, id)
	}
	pid, _ := target.(*actor.PID)
	return pid
}

// dropStaleResponses removes late and duplicate responses from a batch.
func (d *interceptor) dropStaleResponses(batch *remote.MessageBatch) {
	batch.Envelopes = slices.DeleteFunc(batch.Envelopes, func(envelope *remote.MessageEnvelope) bool {
		id := d.pidOf(batch.GetTargets()[envelope.GetTarget()]).GetId()
		if !isFuture(id) {
			return false
		}
		waits := d.pending.peerOf(id) != ""
		d.pending.remove(id)
		return !waits
	})
}

// checkEnvelope validates one message of a batch.
func (d *interceptor) checkEnvelope(from *peer, batch *remote.MessageBatch, envelope *remote.MessageEnvelope) *refusal {
	switch {
	case envelope == nil:
		return reject(ReasonMalformed, "it is missing")
	case envelope.GetSerializerId() != remote.DefaultSerializerID:
		return reject(ReasonMalformed, "its serializer is not supported")
	case !isIndex(envelope.GetTypeId(), len(batch.GetTypeNames())):
		return reject(ReasonMalformed, "its type is not in the batch")
	case !isIndex(envelope.GetTarget(), len(batch.GetTargets())):
		return reject(ReasonMalformed, "its target is not in the batch")
	case envelope.GetSender() != 0 && !isIndex(envelope.GetSender()-1, len(batch.GetSenders())):
		return reject(ReasonMalformed, "its sender is not in the batch")
	case len(envelope.GetMessageData()) > d.options.MaxMessage:
		return reject(ReasonSize, "it has %d bytes; the limit is %d", len(envelope.GetMessageData()), d.options.MaxMessage)
	}
	if found := checkHeader(envelope.GetMessageHeader()); found != nil {
		return found
	}
	name := batch.GetTypeNames()[envelope.GetTypeId()]
	kind, known := d.kinds[name]
	if !known {
		return reject(ReasonType, "peers may not send type %s", printable(name))
	}
	target := d.pidOf(batch.GetTargets()[envelope.GetTarget()]).GetId()
	if kind.to&d.classOf(target) == 0 {
		return reject(ReasonTarget, "type %s is not allowed for its target", name)
	}
	if sentTo := d.pending.peerOf(target); sentTo != "" && sentTo != from.address {
		return reject(ReasonTarget, "it responds to a request that was sent to another peer")
	}
	return d.checkContent(from, kind, envelope)
}

// checkContent decodes and validates a payload. For kinds whose content must not reach Proto.Actor, such as
// gossip, it replaces the payload with an empty message.
func (d *interceptor) checkContent(from *peer, kind kind, envelope *remote.MessageEnvelope) *refusal {
	name := kind.message.Descriptor().FullName()
	message := kind.message.New().Interface()
	if err := proto.Unmarshal(envelope.GetMessageData(), message); err != nil {
		return reject(ReasonContent, "it is not a valid %s", name)
	}
	if kind.check != nil {
		if found := kind.check(d, from, message); found != nil {
			return found
		}
	}
	if kind.emptied != nil {
		emptied, err := proto.Marshal(kind.emptied(d))
		if err != nil {
			return reject(ReasonContent, "cannot clear %s", name)
		}
		envelope.MessageData = emptied
	}
	return nil
}

func checkHeader(header *remote.MessageHeader) *refusal {
	size := 0
	for key, value := range header.GetHeaderData() {
		size += len(key) + len(value)
	}
	if size > maxHeader || len(header.GetHeaderData()) > maxHeaders {
		return reject(ReasonSize, "its header is too large")
	}
	return nil
}

func isIndex(index int32, length int) bool { return index >= 0 && int(index) < length }

// printable makes an untrusted type name safe to log.
func printable(name string) string {
	if len(name) > maxTypeName || !utf8.ValidString(name) {
		return "(invalid name)"
	}
	return strconv.Quote(name)
}
