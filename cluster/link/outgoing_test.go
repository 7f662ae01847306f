package link

import (
	"strings"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// What a peer would refuse, or would answer to whom this node's own door closes, stays
// here: it would cost the peer's stream.
func TestWhatDoesNotLeave(t *testing.T) {
	from := func(id string) func(*remote.MessageBatch) {
		return func(b *remote.MessageBatch) { b.Senders[0] = at(here, id) }
	}
	for _, one := range []struct {
		name    string
		message proto.Message
		change  func(*remote.MessageBatch)
		why     string
	}{
		{"a question", wrapperspb.String("x"), from("future$1"), ""},
		{"an actor's message", wrapperspb.String("x"), from(grain), ""},
		{"another actor's message", wrapperspb.String("x"), from("desk"), ""},
		{"a message of nobody", wrapperspb.String("x"), func(b *remote.MessageBatch) { b.Envelopes[0].Sender, b.Senders = 0, nil }, ""},
		{"an activation", &cluster.ActivationRequest{}, from("future$1"), ""},
		{"a watch", &actor.Watch{Watcher: at(here, grain)}, nil, ""},
		{"an end", &actor.Terminated{Who: at(here, grain+"/$1")}, nil, ""},
		{"a type that is not open", durationpb.New(1), nil, "type"},
		{"an order to stop", &actor.Stop{}, nil, "type"},
		{"a large message", wrapperspb.String(strings.Repeat("x", 1024)), nil, "too large"},
		{"a large header", wrapperspb.String("x"), func(b *remote.MessageBatch) {
			b.Envelopes[0].MessageHeader = &remote.MessageHeader{HeaderData: map[string]string{"x": strings.Repeat("y", maxHeader)}}
		}, "header"},
		{"a child's message", wrapperspb.String("x"), from(grain + "/$1"), "sender"},
		{"a message from within", wrapperspb.String("x"), from("EndpointSupervisor"), "sender"},
		{"a child's watch", &actor.Watch{Watcher: at(here, grain+"/$1")}, nil, "watcher"},
		{"a question's watch", &actor.Watch{Watcher: at(here, "future$1")}, nil, "watcher"},
	} {
		batch := sent(one.message, grain)
		if one.change != nil {
			one.change(batch)
		}
		why := guarded(t).dropReason(batch, batch.Envelopes[0])
		if one.why == "" && why != "" || !strings.Contains(why, one.why) {
			t.Errorf("%s: %q", one.name, why)
		}
	}
}
