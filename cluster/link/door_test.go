package link

import (
	"strconv"
	"strings"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/psych-systems/psych-go/cluster/link/linktest"
)

const (
	here  = "node-a.example:7000"
	there = "node-b.example:7000"
)

// guarded is a door whose peers may send a StringValue.
func guarded(tb testing.TB, change ...func(*Options)) *interceptor {
	tb.Helper()
	options := Options{
		Listen: "0.0.0.0:7000", Advertise: here, MaxMessage: 1024,
		Types:   []protoreflect.FullName{"google.protobuf.StringValue"},
		Targets: func(id string) bool { return id == "desk" },
	}
	for _, one := range change {
		one(&options)
	}
	completed, err := options.resolve()
	if err != nil {
		tb.Fatal(err)
	}
	return newInterceptor(completed)
}

// greeted is a peer that has said who it is.
func greeted(tb testing.TB) *peer {
	tb.Helper()
	issued := linktest.NewCA(tb).Issue(linktest.Certificate{Node: "b", Hosts: []string{"node-b.example"}})
	return &peer{certificate: issued.Leaf, remote: "test", address: there}
}

// sent is a batch of one message as the library writes it.
func sent(message proto.Message, to string) *remote.MessageBatch {
	raw, err := proto.Marshal(message)
	if err != nil {
		panic(err) // the test's own message
	}
	return &remote.MessageBatch{
		TypeNames: []string{string(proto.MessageName(message))},
		Targets:   []*actor.PID{{Address: here, Id: to}},
		Senders:   []*actor.PID{{Address: there, Id: "future$1"}},
		Envelopes: []*remote.MessageEnvelope{{MessageData: raw, Sender: 1}},
	}
}

func in(batch *remote.MessageBatch) *remote.RemoteMessage {
	return &remote.RemoteMessage{MessageType: &remote.RemoteMessage_MessageBatch{MessageBatch: batch}}
}

func greeting(system, address string) *remote.RemoteMessage {
	return &remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectRequest{ConnectRequest: &remote.ConnectRequest{
		ConnectionType: &remote.ConnectRequest_ServerConnection{ServerConnection: &remote.ServerConnection{SystemId: system, Address: address}},
	}}}
}

func at(address, id string) *actor.PID { return &actor.PID{Address: address, Id: id} }

func identity(kind, id string) *cluster.ClusterIdentity {
	return &cluster.ClusterIdentity{Kind: kind, Identity: id}
}

const grain = "partition-activator/0f3a$b"

// TestWhoMayBeToldWhat walks the whole table, and everything beside it.
func TestWhoMayBeToldWhat(t *testing.T) {
	allowed := map[proto.Message][]string{
		&cluster.ActivationRequest{ClusterIdentity: identity("connection", "0f3a")}:                           {"partition-activator"},
		&cluster.ActivationResponse{Pid: at(there, grain)}:                                                    {"future$1"},
		&cluster.ActivationTerminated{Pid: at(there, grain), ClusterIdentity: identity("connection", "0f3a")}: {"eventstream"},
		&cluster.GossipRequest{}:                  {"gossip"},
		&cluster.GossipResponse{}:                 {"future$1"},
		&actor.Watch{Watcher: at(there, grain)}:   {grain, "desk"},
		&actor.Unwatch{Watcher: at(there, grain)}: {grain, "desk"},
		&actor.Terminated{Who: at(there, grain)}:  {grain, "desk"},
		&actor.DeadLetterResponse{}:               {grain, "desk", "future$1"},
		wrapperspb.String("hello"):                {grain, "desk", "future$1"},
		// Never, to nobody.
		&actor.Stop{}: nil, &actor.PoisonPill{}: nil, &actor.Touch{}: nil, &actor.Touched{}: nil, &actor.PID{}: nil,
		&remote.ActorPidRequest{Kind: "connection"}: nil, &remote.ActorPidResponse{}: nil, &remote.MessageBatch{}: nil,
		&cluster.ClusterTopology{}: nil, &cluster.IdentityHandoverRequest{}: nil, &cluster.ActivationTerminating{}: nil,
		&cluster.PubSubBatchTransport{}: nil, &cluster.DeliverBatchRequestTransport{}: nil, &cluster.PubSubAutoRespondBatchTransport{}: nil,
		&cluster.SubscribeRequest{}: nil, &cluster.GrainRequest{}: nil, &cluster.GrainResponse{}: nil, &durationpb.Duration{}: nil,
	}
	targets := []string{
		"partition-activator", "eventstream", "gossip", "future$1", grain, "desk",
		// Never, with nothing.
		"", "activator", "EndpointSupervisor", "EndpointSupervisor/$1", "$pubsub-delivery", "$1", "deadletter", "guardian$1", "nobody",
		"future", "future$", "future$!", "future$1/$2", "future$111111111111", "Remote$x", "partition-activator/", "partition-activator/$1",
		"partition-activator/0f3a", "partition-activator/0f3a$", "partition-activator/0f3a$b/$c", "partition-activator/a/b$c", "desk/$1", "gossip/$1",
	}
	door, from := guarded(t), greeted(t)
	for message, to := range allowed {
		for _, target := range targets {
			found, may := door.check(from, in(sent(message, target))), false
			for _, one := range to {
				may = may || one == target
			}
			name := proto.MessageName(message)
			switch {
			case may && found != nil:
				t.Errorf("%s to %q is refused: %s", name, target, found.message)
			case !may && found == nil:
				t.Errorf("%s to %q is let in", name, target)
			case !may && to == nil && found.reason != ReasonType, !may && to != nil && found.reason != ReasonTarget:
				t.Errorf("%s to %q is refused for its %s: %s", name, target, found.reason, found.message)
			}
		}
	}
}

// TestWhatIsForged takes an honest batch and spoils it in one place.
func TestWhatIsForged(t *testing.T) {
	for name, forged := range map[string]struct {
		reason Reason
		batch  func(b *remote.MessageBatch)
	}{
		"no messages":                 {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes = nil }},
		"a message that is not there": {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0] = nil }},
		"a type beyond the table":     {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].TypeId = 1 }},
		"a type before the table":     {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].TypeId = -1 }},
		"a target beyond the table":   {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].Target = 1 }},
		"a target before the table":   {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].Target = -1 }},
		"a sender beyond the table":   {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].Sender = 2 }},
		"a sender before the table":   {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].Sender = -1 << 31 }},
		"no targets":                  {ReasonMalformed, func(b *remote.MessageBatch) { b.Targets = nil }},
		"no types":                    {ReasonMalformed, func(b *remote.MessageBatch) { b.TypeNames = nil }},
		"no senders":                  {ReasonMalformed, func(b *remote.MessageBatch) { b.Senders = nil }},
		"the JSON serializer":         {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].SerializerId = 1 }},
		"a serializer beyond all":     {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].SerializerId = 2 }},
		"a serializer before all":     {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].SerializerId = -1 }},
		"a target that is nil":        {ReasonTarget, func(b *remote.MessageBatch) { b.Targets[0] = nil }},
		"a target elsewhere":          {ReasonTarget, func(b *remote.MessageBatch) { b.Targets[0].Address = "10.0.0.1:22" }},
		"a target at the sender's":    {ReasonTarget, func(b *remote.MessageBatch) { b.Targets[0].Address = there }},
		"a target at no address":      {ReasonTarget, func(b *remote.MessageBatch) { b.Targets[0].Address = "nonhost" }},
		"a target that is not meant":  {ReasonTarget, func(b *remote.MessageBatch) { b.Targets = append(b.Targets, at(there, grain)) }},
		"a sender of another node":    {ReasonSender, func(b *remote.MessageBatch) { b.Senders[0].Address = "node-c.example:7000" }},
		"a sender of this node":       {ReasonSender, func(b *remote.MessageBatch) { b.Senders[0].Address = here }},
		"a sender at no address":      {ReasonSender, func(b *remote.MessageBatch) { b.Senders[0].Address = "nonhost" }},
		"a sender that is nil":        {ReasonContent, func(b *remote.MessageBatch) { b.Senders[0] = nil }},
		"a sender with a long name":   {ReasonContent, func(b *remote.MessageBatch) { b.Senders[0].Id = strings.Repeat("x", maxID+1) }},
		"a type that nobody knows":    {ReasonType, func(b *remote.MessageBatch) { b.TypeNames[0] = "no.such.Message" }},
		"a type without a name":       {ReasonType, func(b *remote.MessageBatch) { b.TypeNames[0] = "" }},
		"a type with a long name":     {ReasonType, func(b *remote.MessageBatch) { b.TypeNames[0] = strings.Repeat("x", 1<<20) }},
		"bytes that are no message":   {ReasonContent, func(b *remote.MessageBatch) { b.Envelopes[0].MessageData = []byte{0x0a, 0xff} }},
		"a large message":             {ReasonSize, func(b *remote.MessageBatch) { b.Envelopes[0].MessageData = make([]byte, 1025) }},
		"a large header": {ReasonSize, func(b *remote.MessageBatch) {
			b.Envelopes[0].MessageHeader = &remote.MessageHeader{HeaderData: map[string]string{"x": strings.Repeat("y", maxHeader)}}
		}},
		"many messages": {ReasonSize, func(b *remote.MessageBatch) {
			for len(b.Envelopes) <= maxEntries {
				b.Envelopes = append(b.Envelopes, b.Envelopes[0])
			}
		}},
		"many names": {ReasonSize, func(b *remote.MessageBatch) { b.TypeNames = make([]string, maxEntries+1) }},
		"a bad message after a good one": {ReasonMalformed, func(b *remote.MessageBatch) {
			b.Envelopes = append(b.Envelopes, &remote.MessageEnvelope{TypeId: 7})
		}},
	} {
		batch := sent(wrapperspb.String("secret-payload"), grain)
		forged.batch(batch)
		found := guarded(t).check(greeted(t), in(batch))
		switch {
		case found == nil:
			t.Errorf("%s: let in", name)
		case found.reason != forged.reason:
			t.Errorf("%s: refused for its %s: %s", name, found.reason, found.message)
		case strings.Contains(found.message, "secret-payload") || len(found.message) > 400:
			t.Errorf("%s: the refusal tells what came: %s", name, found.message)
		}
	}
}

// TestAPeerSpeaksForItself: what the library would dial, stop or believe on a peer's word.
func TestAPeerSpeaksForItself(t *testing.T) {
	const elsewhere = "10.0.0.1:22"
	ok := identity("connection", "0f3a")
	for name, lie := range map[string]struct {
		message proto.Message
		to      string
		reason  Reason
	}{
		"no identity":                     {&cluster.ActivationRequest{}, "partition-activator", ReasonContent},
		"an identity without a kind":      {&cluster.ActivationRequest{ClusterIdentity: identity("", "0f3a")}, "partition-activator", ReasonContent},
		"a kind without an identity":      {&cluster.ActivationRequest{ClusterIdentity: identity("run", "")}, "partition-activator", ReasonContent},
		"an identity with a slash":        {&cluster.ActivationRequest{ClusterIdentity: identity("run", "a/b")}, "partition-activator", ReasonContent},
		"an identity with a sequence":     {&cluster.ActivationRequest{ClusterIdentity: identity("run", "a$1")}, "partition-activator", ReasonContent},
		"a long identity":                 {&cluster.ActivationRequest{ClusterIdentity: identity("run", strings.Repeat("a", 129))}, "partition-activator", ReasonContent},
		"a topic":                         {&cluster.ActivationRequest{ClusterIdentity: identity(cluster.TopicActorKind, "a")}, "partition-activator", ReasonContent},
		"a kind that is not open":         {&cluster.ActivationRequest{ClusterIdentity: identity("other", "a")}, "partition-activator", ReasonContent},
		"an activation elsewhere":         {&cluster.ActivationResponse{Pid: at(elsewhere, grain)}, "future$1", ReasonSender},
		"an activation without an id":     {&cluster.ActivationResponse{Pid: at(there, "")}, "future$1", ReasonContent},
		"an end of another's activation":  {&cluster.ActivationTerminated{Pid: at(here, grain), ClusterIdentity: ok}, "eventstream", ReasonSender},
		"an end of nothing":               {&cluster.ActivationTerminated{ClusterIdentity: ok}, "eventstream", ReasonContent},
		"an end of no identity":           {&cluster.ActivationTerminated{Pid: at(there, grain)}, "eventstream", ReasonContent},
		"a watcher elsewhere":             {&actor.Watch{Watcher: at(elsewhere, grain)}, grain, ReasonSender},
		"no watcher":                      {&actor.Watch{}, grain, ReasonContent},
		"no watcher any more":             {&actor.Unwatch{}, grain, ReasonContent},
		"the end of an actor elsewhere":   {&actor.Terminated{Who: at(elsewhere, grain)}, grain, ReasonSender},
		"the end of an actor of this one": {&actor.Terminated{Who: at(here, grain)}, grain, ReasonSender},
		"the end of nobody":               {&actor.Terminated{}, grain, ReasonContent},
	} {
		door := guarded(t, func(o *Options) { o.Kinds = []string{"connection", "run"} })
		if found := door.check(greeted(t), in(sent(lie.message, lie.to))); found == nil || found.reason != lie.reason {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

// Only the lease decides who is a member: the library would evict whom gossip says has left.
func TestGossipIsEmptied(t *testing.T) {
	left, err := anypb.New(&cluster.ClusterTopology{Blocked: []string{"node-c"}})
	if err != nil {
		t.Fatal(err)
	}
	state := &cluster.GossipState{Members: map[string]*cluster.GossipMemberState{
		"node-c": {Values: map[string]*cluster.GossipKeyValue{cluster.GracefullyLeftKey: {Value: left, SequenceNumber: 1 << 60}, cluster.TopologyKey: {Value: left}}},
	}}
	door, own := guarded(t), "node-a"
	door.member.Store(&own)
	door.pending.add("future$1", there)
	request := sent(&cluster.GossipRequest{FromMemberId: "node-x", State: state}, "gossip")
	reply := sent(&cluster.GossipResponse{State: state}, "future$1")
	for _, batch := range []*remote.MessageBatch{request, reply} {
		if found := door.check(greeted(t), in(batch)); found != nil {
			t.Fatalf("gossip is refused: %s", found.message)
		}
	}
	var arrived cluster.GossipRequest
	if err := proto.Unmarshal(request.Envelopes[0].MessageData, &arrived); err != nil || len(arrived.GetState().GetMembers()) != 0 || arrived.GetFromMemberId() != own {
		t.Errorf("gossip arrived as %v (%v)", &arrived, err)
	}
	if arrived.GetState() == nil {
		t.Error("the gossip actor panics at a request without a state")
	}
	if size := len(reply.Envelopes[0].MessageData); size != 0 {
		t.Errorf("%d bytes of an answer to gossip arrived", size)
	}
}

func TestAPeerGreetsFirstAndOnce(t *testing.T) {
	door := guarded(t)
	honest := func() *peer { p := greeted(t); p.address = ""; return p }
	for name, first := range map[string]struct {
		message *remote.RemoteMessage
		reason  Reason
	}{
		"nothing":                 {&remote.RemoteMessage{}, ReasonOrder},
		"a batch":                 {in(sent(wrapperspb.String("x"), grain)), ReasonOrder},
		"an answer":               {&remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectResponse{}}, ReasonOrder},
		"a greeting of nobody":    {&remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectRequest{ConnectRequest: &remote.ConnectRequest{}}}, ReasonOrder},
		"a greeting of a client":  {&remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectRequest{ConnectRequest: &remote.ConnectRequest{ConnectionType: &remote.ConnectRequest_ClientConnection{}}}}, ReasonOrder},
		"no system":               {greeting("", there), ReasonMalformed},
		"a long system":           {greeting(strings.Repeat("x", maxSystem+1), there), ReasonMalformed},
		"no address":              {greeting("b", ""), ReasonAddress},
		"no port":                 {greeting("b", "node-b.example"), ReasonAddress},
		"a port that is none":     {greeting("b", "node-b.example:99999"), ReasonAddress},
		"another node's address":  {greeting("b", "node-c.example:7000"), ReasonAddress},
		"this node's address":     {greeting("b", here), ReasonAddress},
		"a socket's address":      {greeting("b", "unix:/run/x.sock"), ReasonAddress},
		"an address with a query": {greeting("b", "dns:///node-b.example:7000"), ReasonAddress},
	} {
		if found := door.check(honest(), first.message); found == nil || found.reason != first.reason {
			t.Errorf("%s: %+v", name, found)
		}
	}
	from := honest()
	if found := door.check(from, greeting("b", there)); found != nil {
		t.Fatalf("an honest greeting is refused: %s", found.message)
	}
	for name, second := range map[string]*remote.RemoteMessage{
		"another greeting": greeting("b", there), "nothing": {},
		"a farewell": {MessageType: &remote.RemoteMessage_DisconnectRequest{DisconnectRequest: &remote.DisconnectRequest{}}},
	} {
		if found := door.check(from, second); found == nil || found.reason != ReasonOrder {
			t.Errorf("%s after the greeting: %+v", name, found)
		}
	}
	if found := door.check(from, in(sent(wrapperspb.String("x"), grain))); found != nil {
		t.Errorf("an honest message is refused: %s", found.message)
	}
}

func TestAPeerHasSoManyStreams(t *testing.T) {
	door, from, other := guarded(t), greeted(t), greeted(t)
	for range maxStreams {
		if found := door.enter(from); found != nil {
			t.Fatal(found.message)
		}
	}
	if found := door.enter(from); found == nil || found.reason != ReasonStreams {
		t.Errorf("one more: %+v", found)
	}
	if found := door.enter(other); found != nil {
		t.Errorf("another peer pays for it: %s", found.message)
	}
	door.leave(from)
	if found := door.enter(from); found != nil {
		t.Errorf("after one has ended: %s", found.message)
	}
	door.leave(other)
	for range maxStreams {
		door.leave(from)
	}
	if len(door.streams) != 0 {
		t.Errorf("%d peers are remembered", len(door.streams))
	}
}

// The library numbers its questions, so that a peer knows what another is asked.
func TestAPeerAnswersWhatItWasAsked(t *testing.T) {
	door, from := guarded(t), greeted(t)
	door.pending.add("future$1", there)
	door.pending.add("future$2", "node-c.example:7000")
	forged := sent(wrapperspb.String("x"), "future$2")
	if found := door.check(from, in(forged)); found == nil || found.reason != ReasonTarget {
		t.Errorf("an answer in another's place: %+v", found)
	}
	for i, want := range []int{1, 0} {
		batch := sent(wrapperspb.String("x"), "future$1")
		if found := door.check(from, in(batch)); found != nil || len(batch.Envelopes) != want {
			t.Errorf("answer %d: %+v, and %d messages go on", i+1, found, len(batch.Envelopes))
		}
	}
	unasked := sent(wrapperspb.String("x"), "future$zz")
	if found := door.check(from, in(unasked)); found != nil || len(unasked.Envelopes) != 0 {
		t.Errorf("an answer to nothing: %+v, and %d messages go on", found, len(unasked.Envelopes))
	}
	if door.pending.peerOf("future$2") == "" {
		t.Error("a forged answer settled a question")
	}
}

func TestQuestionsWithoutAnAnswerAreForgotten(t *testing.T) {
	var waiting pendingRequests
	waiting.add("first", there)
	for i := range 2 * maxPending {
		waiting.add(strconv.Itoa(i), there)
		if i == maxPending/2 && waiting.peerOf("first") == "" {
			t.Fatal("a question was forgotten too soon")
		}
	}
	if remembered := len(waiting.young) + len(waiting.old); remembered > 2*maxPending || waiting.peerOf("first") != "" {
		t.Errorf("%d questions are remembered", remembered)
	}
}
