package link

import (
	"strings"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/cluster/identitylookup/disthash"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// targetClass is a set of classes of actors that may receive a message.
type targetClass uint

const (
	toPlacement   targetClass = 1 << iota // the actor that starts virtual actors
	toEventStream                         // the actor system's event stream
	toGossip                              // Proto.Actor's gossip actor
	toFuture                              // a future that waits for one response
	toActor                               // an addressable actor; see the package documentation
)

const (
	eventStream  = "eventstream"
	futurePrefix = "future$"
	placedPrefix = disthash.PartitionActivatorActorName + "/"
)

// kind is a message type that peers may send, with its allowed targets.
type kind struct {
	message protoreflect.MessageType
	to      targetClass
	// check, if not nil, validates the decoded message.
	check func(d *interceptor, from *peer, message proto.Message) *refusal
	// emptied, if not nil, returns a message without content, which Proto.Actor receives instead of the peer's
	// message.
	emptied func(d *interceptor) proto.Message
}

// protoActorKinds lists the only Proto.Actor messages that a cluster needs.
var protoActorKinds = []kind{
	{message: typeOf(&cluster.ActivationRequest{}), to: toPlacement, check: checkActivation},
	{message: typeOf(&cluster.ActivationResponse{}), to: toFuture, check: checkActivated},
	{message: typeOf(&cluster.ActivationTerminated{}), to: toEventStream, check: checkDeactivated},
	{message: typeOf(&cluster.GossipRequest{}), to: toGossip, emptied: emptyGossip},
	{message: typeOf(&cluster.GossipResponse{}), to: toFuture, emptied: emptyReply},
	{message: typeOf(&actor.Watch{}), to: toActor, check: checkWatch},
	{message: typeOf(&actor.Unwatch{}), to: toActor, check: checkUnwatch},
	{message: typeOf(&actor.Terminated{}), to: toActor, check: checkTerminated},
	{message: typeOf(&actor.DeadLetterResponse{}), to: toFuture | toActor},
}

func typeOf(message proto.Message) protoreflect.MessageType { return message.ProtoReflect().Type() }

// isProtoActorType reports whether a type belongs to Proto.Actor. [Options.Types] must not list those.
func isProtoActorType(name string) bool {
	return strings.HasPrefix(name, "actor.") || strings.HasPrefix(name, "remote.") || strings.HasPrefix(name, "cluster.")
}

// kindsFor returns all allowed kinds by type name.
func kindsFor(types []protoreflect.FullName) map[string]kind {
	table := make(map[string]kind, len(protoActorKinds)+len(types))
	for _, kind := range protoActorKinds {
		table[string(kind.message.Descriptor().FullName())] = kind
	}
	for _, name := range types {
		if found, err := protoregistry.GlobalTypes.FindMessageByName(name); err == nil {
			table[string(name)] = kind{message: found, to: toFuture | toActor}
		}
	}
	return table
}

// classOf returns the class of a local actor, or 0 if peers may not address it.
func (d *interceptor) classOf(id string) targetClass {
	switch id {
	case disthash.PartitionActivatorActorName:
		return toPlacement
	case eventStream:
		return toEventStream
	case cluster.DefaultGossipActorName:
		return toGossip
	}
	if isFuture(id) {
		return toFuture
	}
	if after, ok := strings.CutPrefix(id, placedPrefix); ok {
		if identity, sequence, ok := strings.Cut(after, "$"); ok && isIdentity(identity) && isSequence(sequence) {
			return toActor
		}
	}
	if d.options.Targets(id) {
		return toActor
	}
	return 0
}

// isFuture reports whether id names a Proto.Actor future.
func isFuture(id string) bool {
	after, ok := strings.CutPrefix(id, futurePrefix)
	return ok && isSequence(after)
}

// isSequence reports whether text is a sequence number in Proto.Actor's encoding.
func isSequence(text string) bool {
	return len(text) >= 1 && len(text) <= 11 && only(text, "~+")
}

// isIdentity reports whether text is a valid actor identity, such as a digest or a word.
func isIdentity(text string) bool {
	return len(text) >= 1 && len(text) <= 128 && only(text, "_.=-")
}

// only reports whether every character of text is an ASCII letter, a digit or one of the characters in the
// others argument.
func only(text, others string) bool {
	for _, c := range text {
		isLetter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
		isDigit := '0' <= c && c <= '9'
		if !isLetter && !isDigit && !strings.ContainsRune(others, c) {
			return false
		}
	}
	return true
}
