package link_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/psych-systems/psych-go/internal/cluster/link"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
)

// secretPayload marks an attacker's messages. It must not appear in logs or statuses.
const secretPayload = "hunter2-hunter2"

// attack is one invalid action by a peer with a valid certificate.
type attack struct {
	name   string
	do     func(a *attacker, to string) error
	code   codes.Code
	reason link.Reason // "" if gRPC rejects it before the interceptor
}

// Each attack closes only its own stream, and is counted and logged without its content. The node keeps
// responding to its real peer, whose stream stays open.
func TestLink_RejectsInvalidMessagesFromTrustedPeer(t *testing.T) {
	t.Parallel()
	authority := linktest.NewCA(t)
	a, b := pair(t, authority)
	identity, id := b.find("i", a)
	if _, held := a.find("h", b); a.send(command{Do: "call", Address: b.address, Identity: held, Text: "hold", Brief: true}).Error == "" {
		t.Fatal("a held request got a response")
	}
	attacker := newAttacker(t, authority)
	a.send(command{Do: "evict", Text: "evicted"})
	count := map[link.Reason]uint64{}
	for _, one := range attacks(attacker, a.address, b.address, id) {
		if err := one.do(attacker, a.address); !isCode(err, one.code) {
			t.Errorf("%s: ended with %v", one.name, err)
		}
		if got := b.send(command{Do: "ask", Identity: identity, Text: one.name}); got.Text != "a:"+one.name {
			t.Fatalf("%s: the real peer then got %+v", one.name, got)
		}
		if count[one.reason]++; one.reason == "" {
			continue
		}
		// If gRPC itself rejects a message, it responds before the node can count it.
		a.until("a refusal of "+one.name, command{Do: "state"}, func(s response) bool { return s.Refused[one.reason] >= count[one.reason] })
		if got := a.send(command{Do: "state"}); got.Refused[one.reason] != count[one.reason] {
			t.Errorf("%s: counted %v", one.name, got.Refused)
		}
	}
	for range 50 {
		if err := sends(attacker.batch(a.address, id, &actor.Stop{}, nil))(attacker, a.address); !isCode(err, codes.PermissionDenied) {
			t.Fatalf("ended with %v", err)
		}
	}
	if got := b.send(command{Do: "state"}); got.Lost != 0 {
		t.Errorf("the peer lost its stream %d times", got.Lost)
	}
	if visits := attacker.visits.Load(); visits != 0 {
		t.Errorf("the node was made to connect %d times", visits)
	}
	if strings.Contains(a.logged.String(), secretPayload) {
		t.Error("the log has what an attacker wrote")
	}
	if lines := strings.Count(a.logged.String(), "rejected a message from a peer: type"); lines == 0 || lines > 20 {
		t.Errorf("58 refusals of one kind were logged in %d lines", lines)
	}
}

func attacks(a *attacker, node, peer, id string) []attack {
	hello := wrapperspb.String(secretPayload)
	corrupted := func(corrupt func(*remote.MessageBatch)) func(*attacker, string) error {
		return sends(a.batch(node, id, hello, corrupt))
	}
	message := func(target string, message proto.Message) func(*attacker, string) error {
		return sends(a.batch(node, target, message, nil))
	}
	const invalid, denied, exhausted = codes.InvalidArgument, codes.PermissionDenied, codes.ResourceExhausted
	return []attack{
		{"ListProcesses", func(a *attacker, to string) error {
			_, err := remote.NewRemotingClient(a.connect(to)).ListProcesses(a.t.Context(), &remote.ListProcessesRequest{Pattern: secretPayload})
			return err
		}, denied, link.ReasonMethod},
		{"GetProcessDiagnostics", func(a *attacker, to string) error {
			_, err := remote.NewRemotingClient(a.connect(to)).GetProcessDiagnostics(a.t.Context(), &remote.GetProcessDiagnosticsRequest{})
			return err
		}, denied, link.ReasonMethod},
		{"an unknown method", func(a *attacker, to string) error {
			return a.connect(to).Invoke(a.t.Context(), "/grpc.reflection.v1.ServerReflection/Info", &remote.DisconnectRequest{}, &remote.DisconnectRequest{})
		}, codes.Unimplemented, ""},

		{"an unknown serializer", corrupted(func(b *remote.MessageBatch) { b.Envelopes[0].SerializerId = 7 }), invalid, link.ReasonMalformed},
		{"a negative serializer", corrupted(func(b *remote.MessageBatch) { b.Envelopes[0].SerializerId = -1 }), invalid, link.ReasonMalformed},
		{"the JSON serializer", corrupted(func(b *remote.MessageBatch) { b.Envelopes[0].SerializerId = 1 }), invalid, link.ReasonMalformed},
		{"a type index out of range", corrupted(func(b *remote.MessageBatch) { b.Envelopes[0].TypeId = 9 }), invalid, link.ReasonMalformed},
		{"a negative type index", corrupted(func(b *remote.MessageBatch) { b.Envelopes[0].TypeId = -9 }), invalid, link.ReasonMalformed},
		{"a target index out of range", corrupted(func(b *remote.MessageBatch) { b.Envelopes[0].Target = 9 }), invalid, link.ReasonMalformed},
		{"a negative target index", corrupted(func(b *remote.MessageBatch) { b.Envelopes[0].Target = -9 }), invalid, link.ReasonMalformed},
		{"no targets", corrupted(func(b *remote.MessageBatch) { b.Targets = nil }), invalid, link.ReasonMalformed},
		{"a sender index out of range", corrupted(func(b *remote.MessageBatch) { b.Envelopes[0].Sender = 9 }), invalid, link.ReasonMalformed},
		{"a negative sender index", corrupted(func(b *remote.MessageBatch) { b.Envelopes[0].Sender = -9 }), invalid, link.ReasonMalformed},
		{"an empty batch", corrupted(func(b *remote.MessageBatch) { b.Envelopes = nil }), invalid, link.ReasonMalformed},
		{"an undecodable payload", corrupted(func(b *remote.MessageBatch) { b.Envelopes[0].MessageData = []byte{0x0a, 0xff} }), invalid, link.ReasonContent},
		{"undecodable bytes", raw([]byte(secretPayload)), codes.Internal, link.ReasonMalformed},

		{"an unknown type", corrupted(func(b *remote.MessageBatch) { b.TypeNames[0] = "no.such.Message" }), denied, link.ReasonType},
		{"a disallowed type", message(id, durationpb.New(time.Hour)), denied, link.ReasonType},
		{"Stop", message(id, &actor.Stop{}), denied, link.ReasonType},
		{"Stop to the placement actor", message("partition-activator", &actor.Stop{}), denied, link.ReasonType},
		{"a poison pill", message(id, &actor.PoisonPill{}), denied, link.ReasonType},
		{"a spawn of an unknown kind", message("activator", &remote.ActorPidRequest{Kind: secretPayload}), denied, link.ReasonType},
		{"another list of members", message("eventstream", &cluster.ClusterTopology{Blocked: []string{"a", "b"}}), denied, link.ReasonType},
		{"a batch of topics", message("$pubsub-delivery", &cluster.DeliverBatchRequestTransport{}), denied, link.ReasonType},

		{"a message to the supervisor of streams", message("EndpointSupervisor", hello), denied, link.ReasonTarget},
		{"a message to the activator", message("activator", hello), denied, link.ReasonTarget},
		{"a message to the placement", message("partition-activator", hello), denied, link.ReasonTarget},
		{"a message to the gossip", message("gossip", hello), denied, link.ReasonTarget},
		{"a message to the event stream", message("eventstream", hello), denied, link.ReasonTarget},
		{"a message to an internal actor", message("$1", hello), denied, link.ReasonTarget},
		{"an empty target ID", message("", hello), denied, link.ReasonTarget},
		{"Terminated to the placement actor", message("partition-activator", &actor.Terminated{Who: &actor.PID{Address: a.address, Id: "x"}}), denied, link.ReasonTarget},
		{"a target on another node", corrupted(func(b *remote.MessageBatch) { b.Targets[0].Address = a.address }), denied, link.ReasonTarget},
		{"a message in the name of a peer", corrupted(func(b *remote.MessageBatch) { b.Senders[0].Address = peer }), denied, link.ReasonSender},
		{"a message in the node's own name", corrupted(func(b *remote.MessageBatch) { b.Senders[0].Address = node }), denied, link.ReasonSender},
		{"responses to guessed future IDs", corrupted(func(b *remote.MessageBatch) {
			const digits = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ~+"
			b.Targets = nil
			for i := range int32(1024) {
				number := strings.TrimPrefix(string([]byte{digits[i/64], digits[i%64]}), "0")
				b.Targets = append(b.Targets, &actor.PID{Address: node, Id: "future$" + number})
				b.Envelopes = append(b.Envelopes, &remote.MessageEnvelope{Target: i, MessageData: b.Envelopes[0].MessageData})
			}
			b.Envelopes = b.Envelopes[1:]
		}), denied, link.ReasonTarget},
		{"a watcher elsewhere", message(id, &actor.Watch{Watcher: &actor.PID{Address: "127.0.0.9:1", Id: "x"}}), denied, link.ReasonSender},
		{"Terminated without an actor", message(id, &actor.Terminated{}), invalid, link.ReasonContent},
		{"an activation without an identity", message("partition-activator", &cluster.ActivationRequest{}), invalid, link.ReasonContent},

		{"a message that is too large", message(id, wrapperspb.String(strings.Repeat(secretPayload, 1<<16))), exhausted, link.ReasonSize},
		{"a batch that is too large", message(id, wrapperspb.String(strings.Repeat("x", 65<<20))), exhausted, link.ReasonSize},
		{"an oversized message header", corrupted(func(b *remote.MessageBatch) {
			b.Envelopes[0].MessageHeader = &remote.MessageHeader{HeaderData: map[string]string{"x": strings.Repeat("y", 8<<10)}}
		}), exhausted, link.ReasonSize},
		{"a flood of headers", func(a *attacker, to string) error {
			ctx := metadata.AppendToOutgoingContext(a.t.Context(), "x-flood", strings.Repeat(secretPayload, 4<<10))
			stream, err := remote.NewRemotingClient(a.connect(to)).Receive(ctx)
			if err != nil {
				return err
			}
			return closeStatus(a.t, stream)
		}, codes.Internal, ""},
		{"a flood of streams", floodOfStreams, exhausted, link.ReasonStreams},

		{"a batch before the handshake", opens(a.batch(node, id, hello, nil)), invalid, link.ReasonOrder},
		{"a client handshake", opens(&remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectRequest{ConnectRequest: &remote.ConnectRequest{
			ConnectionType: &remote.ConnectRequest_ClientConnection{ClientConnection: &remote.ClientConnection{SystemId: secretPayload}},
		}}}), invalid, link.ReasonOrder},
		{"a handshake with a peer's address", opens(connectRequest("b", peer)), denied, link.ReasonAddress},
		{"a handshake with an invalid address", opens(connectRequest("c", "unix:///run/"+secretPayload)), denied, link.ReasonAddress},
		{"a member that was evicted", func(a *attacker, to string) error {
			stream, err := remote.NewRemotingClient(a.connect(to)).Receive(a.t.Context())
			if err != nil {
				return err
			}
			if err := stream.Send(connectRequest("evicted", a.address)); err != nil {
				return err
			}
			if answered, err := stream.Recv(); err != nil || !answered.GetConnectResponse().GetBlocked() {
				a.t.Errorf("handshake response = %v, %v; want blocked", answered, err)
			}
			if err := stream.Send(a.batch(to, id, hello, nil)); err != nil {
				return err
			}
			return closeStatus(a.t, stream)
		}, codes.FailedPrecondition, link.ReasonEvicted},
		{"a second handshake", sends(connectRequest("c", a.address)), invalid, link.ReasonOrder},
		{"an unsolicited handshake response", sends(&remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectResponse{}}), invalid, link.ReasonOrder},
		{"a disconnect request", sends(&remote.RemoteMessage{MessageType: &remote.RemoteMessage_DisconnectRequest{}}), invalid, link.ReasonOrder},
		{"an empty message", sends(&remote.RemoteMessage{}), invalid, link.ReasonOrder},
	}
}

// floodOfStreams opens one stream more than the limit, each on its own connection.
func floodOfStreams(a *attacker, to string) error {
	ctx, cancel := context.WithTimeout(a.t.Context(), 20*time.Second)
	defer cancel()
	for range 8 {
		a.stream(ctx, to)
	}
	stream, err := remote.NewRemotingClient(a.connect(to)).Receive(ctx)
	if err != nil {
		return err
	}
	return closeStatus(a.t, stream)
}
