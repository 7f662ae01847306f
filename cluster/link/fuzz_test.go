package link

import (
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Whatever bytes a peer sends, the door does not panic, and of what it lets in the
// library reads every message, finds each index, and tells only whom it may.
func FuzzRemoteMessage(f *testing.F) {
	for _, seed := range []*remote.RemoteMessage{
		{}, greeting("b", there), greeting("", "x"), in(&remote.MessageBatch{}),
		in(sent(wrapperspb.String("hello"), grain)), in(sent(wrapperspb.String("hello"), "EndpointSupervisor")),
		in(sent(&cluster.ActivationRequest{ClusterIdentity: identity("connection", "0f3a")}, "partition-activator")),
		in(sent(&cluster.ActivationRequest{}, "partition-activator")),
		in(sent(&cluster.ActivationResponse{Pid: at(there, grain)}, "future$1")),
		in(sent(&cluster.GossipRequest{State: &cluster.GossipState{Members: map[string]*cluster.GossipMemberState{"x": {}}}}, "gossip")),
		in(sent(&actor.Watch{Watcher: at(there, "x")}, grain)), in(sent(&actor.Terminated{}, grain)), in(sent(&actor.Stop{}, grain)),
		in(&remote.MessageBatch{TypeNames: []string{"actor.Stop"}, Envelopes: []*remote.MessageEnvelope{{TypeId: -1, Target: 9, Sender: -9, SerializerId: 7}}}),
	} {
		raw, err := proto.Marshal(seed)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(raw)
	}
	door, known := guarded(f), greeted(f)
	f.Fuzz(func(t *testing.T, raw []byte) {
		var message remote.RemoteMessage
		if proto.Unmarshal(raw, &message) != nil {
			return
		}
		stranger := &peer{certificate: known.certificate, remote: "test"}
		if door.check(stranger, &message) == nil && (stranger.address == "" || message.GetConnectRequest() == nil) {
			t.Fatalf("let in before it greeted: %v", &message)
		}
		if door.check(known, &message) != nil {
			return
		}
		batch := message.GetMessageBatch()
		for _, envelope := range batch.GetEnvelopes() {
			target, name := batch.Targets[envelope.Target], batch.TypeNames[envelope.TypeId]
			if sender := envelope.Sender; sender != 0 && batch.Senders[sender-1].Address != there {
				t.Fatalf("let in for another sender: %v", batch)
			}
			if target.Address != here || door.kinds[name].to&door.classOf(target.Id) == 0 {
				t.Fatalf("let in to %v: %v", target, batch)
			}
			read, err := remote.Deserialize(envelope.MessageData, name, envelope.SerializerId)
			if err != nil {
				t.Fatalf("let in, and cannot be read: %v", err)
			}
			switch message := read.(type) {
			case *actor.Terminated:
				if message.GetWho().GetAddress() != there {
					t.Fatalf("let in of another: %v", message)
				}
			case *cluster.ActivationRequest:
				if message.GetClusterIdentity() == nil {
					t.Fatalf("let in without an identity: %v", message)
				}
			case remote.RootSerialized, *actor.Stop, *actor.PoisonPill:
				t.Fatalf("let in: %T", message)
			}
		}
	})
}
