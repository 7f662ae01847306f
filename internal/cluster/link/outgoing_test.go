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

// A message is dropped if the peer would reject it or this node would reject its response, because either
// would close a stream.
func TestInterceptor_DropsInvalidOutgoingMessages(t *testing.T) {
	from := func(id string) func(*remote.MessageBatch) {
		return func(b *remote.MessageBatch) { b.Senders[0] = at(here, id) }
	}
	for _, one := range []struct {
		name    string
		message proto.Message
		change  func(*remote.MessageBatch)
		why     string
	}{
		{"a request", wrapperspb.String("x"), from("future$1"), ""},
		{"an actor's message", wrapperspb.String("x"), from(grain), ""},
		{"another actor's message", wrapperspb.String("x"), from("desk"), ""},
		{"a message without a sender", wrapperspb.String("x"), func(b *remote.MessageBatch) { b.Envelopes[0].Sender, b.Senders = 0, nil }, ""},
		{"an activation", &cluster.ActivationRequest{}, from("future$1"), ""},
		{"a watch", &actor.Watch{Watcher: at(here, grain)}, nil, ""},
		{"Terminated", &actor.Terminated{Who: at(here, grain+"/$1")}, nil, ""},
		{"a disallowed type", durationpb.New(1), nil, "type"},
		{"Stop", &actor.Stop{}, nil, "type"},
		{"a large message", wrapperspb.String(strings.Repeat("x", 1024)), nil, "too large"},
		{"a large header", wrapperspb.String("x"), func(b *remote.MessageBatch) {
			b.Envelopes[0].MessageHeader = &remote.MessageHeader{HeaderData: map[string]string{"x": strings.Repeat("y", maxHeader)}}
		}, "header"},
		{"a child's message", wrapperspb.String("x"), from(grain + "/$1"), "sender"},
		{"an internal actor's message", wrapperspb.String("x"), from("EndpointSupervisor"), "sender"},
		{"a child's watch", &actor.Watch{Watcher: at(here, grain+"/$1")}, nil, "watcher"},
		{"a future's watch", &actor.Watch{Watcher: at(here, "future$1")}, nil, "watcher"},
	} {
		batch := batchOf(one.message, grain)
		if one.change != nil {
			one.change(batch)
		}
		why := testInterceptor(t).dropReason(batch, batch.Envelopes[0])
		if one.why == "" && why != "" || !strings.Contains(why, one.why) {
			t.Errorf("%s: %q", one.name, why)
		}
	}
}
