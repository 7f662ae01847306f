package link

import (
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// The interceptor must not panic on any input. Every accepted message must be decodable, have valid indexes
// and have an allowed target.
func FuzzRemoteMessage(f *testing.F) {
	for _, seed := range []*remote.RemoteMessage{
		{}, connectRequest("b", there), connectRequest("", "x"), wrapBatch(&remote.MessageBatch{}),
		wrapBatch(batchOf(wrapperspb.String("hello"), grain)), wrapBatch(batchOf(wrapperspb.String("hello"), "EndpointSupervisor")),
		wrapBatch(batchOf(&cluster.ActivationRequest{ClusterIdentity: identity("connection", "0f3a")}, "partition-activator")),
		wrapBatch(batchOf(&cluster.ActivationRequest{}, "partition-activator")),
		wrapBatch(batchOf(&cluster.ActivationResponse{Pid: at(there, grain)}, "future$1")),
		wrapBatch(batchOf(&cluster.GossipRequest{State: &cluster.GossipState{Members: map[string]*cluster.GossipMemberState{"x": {}}}}, "gossip")),
		wrapBatch(batchOf(&actor.Watch{Watcher: at(there, "x")}, grain)), wrapBatch(batchOf(&actor.Terminated{}, grain)), wrapBatch(batchOf(&actor.Stop{}, grain)),
		wrapBatch(&remote.MessageBatch{TypeNames: []string{"actor.Stop"}, Envelopes: []*remote.MessageEnvelope{{TypeId: -1, Target: 9, Sender: -9, SerializerId: 7}}}),
	} {
		raw, err := proto.Marshal(seed)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(raw)
	}
	checks, known := testInterceptor(f), connectedPeer(f)
	f.Fuzz(func(t *testing.T, raw []byte) {
		var message remote.RemoteMessage
		if proto.Unmarshal(raw, &message) != nil {
			return
		}
		stranger := &peer{certificate: known.certificate, remote: "test"}
		if checks.check(stranger, &message) == nil && (stranger.address == "" || message.GetConnectRequest() == nil) {
			t.Fatalf("accepted before the handshake: %v", &message)
		}
		if checks.check(known, &message) != nil {
			return
		}
		batch := message.GetMessageBatch()
		for _, envelope := range batch.GetEnvelopes() {
			target, name := batch.Targets[envelope.Target], batch.TypeNames[envelope.TypeId]
			if sender := envelope.Sender; sender != 0 && batch.Senders[sender-1].Address != there {
				t.Fatalf("accepted with a foreign sender: %v", batch)
			}
			if target.Address != here || checks.kinds[name].to&checks.classOf(target.Id) == 0 {
				t.Fatalf("accepted for target %v: %v", target, batch)
			}
			read, err := remote.Deserialize(envelope.MessageData, name, envelope.SerializerId)
			if err != nil {
				t.Fatalf("accepted but undecodable: %v", err)
			}
			switch message := read.(type) {
			case *actor.Terminated:
				if message.GetWho().GetAddress() != there {
					t.Fatalf("accepted for a foreign actor: %v", message)
				}
			case *cluster.ActivationRequest:
				if message.GetClusterIdentity() == nil {
					t.Fatalf("accepted without an identity: %v", message)
				}
			case remote.RootSerialized, *actor.Stop, *actor.PoisonPill:
				t.Fatalf("accepted %T", message)
			}
		}
	})
}
