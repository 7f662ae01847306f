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

	"github.com/psych-systems/psych-go/internal/testutil/linktest"
)

const (
	here  = "node-a.example:7000"
	there = "node-b.example:7000"
)

// testInterceptor returns an interceptor whose peers may send a StringValue.
func testInterceptor(tb testing.TB, change ...func(*Options)) *interceptor {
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

// connectedPeer returns a peer that has completed the handshake.
func connectedPeer(tb testing.TB) *peer {
	tb.Helper()
	issued := linktest.NewCA(tb).Issue(linktest.Certificate{Node: "b", Hosts: []string{"node-b.example"}})
	return &peer{certificate: issued.Leaf, remote: "test", address: there}
}

// batchOf returns a batch of one message, as Proto.Actor writes it.
func batchOf(message proto.Message, to string) *remote.MessageBatch {
	raw, err := proto.Marshal(message)
	if err != nil {
		panic(err)
	}
	return &remote.MessageBatch{
		TypeNames: []string{string(proto.MessageName(message))},
		Targets:   []*actor.PID{{Address: here, Id: to}},
		Senders:   []*actor.PID{{Address: there, Id: "future$1"}},
		Envelopes: []*remote.MessageEnvelope{{MessageData: raw, Sender: 1}},
	}
}

func wrapBatch(batch *remote.MessageBatch) *remote.RemoteMessage {
	return &remote.RemoteMessage{MessageType: &remote.RemoteMessage_MessageBatch{MessageBatch: batch}}
}

func connectRequest(system, address string) *remote.RemoteMessage {
	return &remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectRequest{ConnectRequest: &remote.ConnectRequest{
		ConnectionType: &remote.ConnectRequest_ServerConnection{ServerConnection: &remote.ServerConnection{SystemId: system, Address: address}},
	}}}
}

func at(address, id string) *actor.PID { return &actor.PID{Address: address, Id: id} }

func identity(kind, id string) *cluster.ClusterIdentity {
	return &cluster.ClusterIdentity{Kind: kind, Identity: id}
}

const grain = "partition-activator/0f3a$b"

// The test covers every combination of type and target, allowed or not.
func TestInterceptor_AllowsOnlyListedTypesAndTargets(t *testing.T) {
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
		// These types are never allowed.
		&actor.Stop{}: nil, &actor.PoisonPill{}: nil, &actor.Touch{}: nil, &actor.Touched{}: nil, &actor.PID{}: nil,
		&remote.ActorPidRequest{Kind: "connection"}: nil, &remote.ActorPidResponse{}: nil, &remote.MessageBatch{}: nil,
		&cluster.ClusterTopology{}: nil, &cluster.IdentityHandoverRequest{}: nil, &cluster.ActivationTerminating{}: nil,
		&cluster.PubSubBatchTransport{}: nil, &cluster.DeliverBatchRequestTransport{}: nil, &cluster.PubSubAutoRespondBatchTransport{}: nil,
		&cluster.SubscribeRequest{}: nil, &cluster.GrainRequest{}: nil, &cluster.GrainResponse{}: nil, &durationpb.Duration{}: nil,
	}
	targets := []string{
		"partition-activator", "eventstream", "gossip", "future$1", grain, "desk",
		// These targets are never allowed.
		"", "activator", "EndpointSupervisor", "EndpointSupervisor/$1", "$pubsub-delivery", "$1", "deadletter", "guardian$1", "nobody",
		"future", "future$", "future$!", "future$1/$2", "future$111111111111", "Remote$x", "partition-activator/", "partition-activator/$1",
		"partition-activator/0f3a", "partition-activator/0f3a$", "partition-activator/0f3a$b/$c", "partition-activator/a/b$c", "desk/$1", "gossip/$1",
	}
	checks, from := testInterceptor(t), connectedPeer(t)
	for message, to := range allowed {
		for _, target := range targets {
			found, may := checks.check(from, wrapBatch(batchOf(message, target))), false
			for _, one := range to {
				may = may || one == target
			}
			name := proto.MessageName(message)
			switch {
			case may && found != nil:
				t.Errorf("%s to %q was rejected: %s", name, target, found.message)
			case !may && found == nil:
				t.Errorf("%s to %q was accepted", name, target)
			case !may && to == nil && found.reason != ReasonType, !may && to != nil && found.reason != ReasonTarget:
				t.Errorf("%s to %q was rejected with reason %s: %s", name, target, found.reason, found.message)
			}
		}
	}
}

// Each case corrupts one part of a valid batch.
func TestInterceptor_RejectsCorruptBatches(t *testing.T) {
	for name, forged := range map[string]struct {
		reason Reason
		batch  func(b *remote.MessageBatch)
	}{
		"no messages":                 {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes = nil }},
		"a nil envelope":              {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0] = nil }},
		"a type index out of range":   {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].TypeId = 1 }},
		"a negative type index":       {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].TypeId = -1 }},
		"a target index out of range": {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].Target = 1 }},
		"a negative target index":     {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].Target = -1 }},
		"a sender index out of range": {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].Sender = 2 }},
		"a negative sender index":     {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].Sender = -1 << 31 }},
		"no targets":                  {ReasonMalformed, func(b *remote.MessageBatch) { b.Targets = nil }},
		"no types":                    {ReasonMalformed, func(b *remote.MessageBatch) { b.TypeNames = nil }},
		"no senders":                  {ReasonMalformed, func(b *remote.MessageBatch) { b.Senders = nil }},
		"the JSON serializer":         {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].SerializerId = 1 }},
		"an unknown serializer":       {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].SerializerId = 2 }},
		"a negative serializer":       {ReasonMalformed, func(b *remote.MessageBatch) { b.Envelopes[0].SerializerId = -1 }},
		"a target that is nil":        {ReasonTarget, func(b *remote.MessageBatch) { b.Targets[0] = nil }},
		"a target elsewhere":          {ReasonTarget, func(b *remote.MessageBatch) { b.Targets[0].Address = "10.0.0.1:22" }},
		"a target at the sender":      {ReasonTarget, func(b *remote.MessageBatch) { b.Targets[0].Address = there }},
		"a target at no address":      {ReasonTarget, func(b *remote.MessageBatch) { b.Targets[0].Address = "nonhost" }},
		"an unused remote target":     {ReasonTarget, func(b *remote.MessageBatch) { b.Targets = append(b.Targets, at(there, grain)) }},
		"a sender of another node":    {ReasonSender, func(b *remote.MessageBatch) { b.Senders[0].Address = "node-c.example:7000" }},
		"a sender of this node":       {ReasonSender, func(b *remote.MessageBatch) { b.Senders[0].Address = here }},
		"a sender at no address":      {ReasonSender, func(b *remote.MessageBatch) { b.Senders[0].Address = "nonhost" }},
		"a sender that is nil":        {ReasonContent, func(b *remote.MessageBatch) { b.Senders[0] = nil }},
		"a sender with a long name":   {ReasonContent, func(b *remote.MessageBatch) { b.Senders[0].Id = strings.Repeat("x", maxID+1) }},
		"an unknown type":             {ReasonType, func(b *remote.MessageBatch) { b.TypeNames[0] = "no.such.Message" }},
		"a type without a name":       {ReasonType, func(b *remote.MessageBatch) { b.TypeNames[0] = "" }},
		"a type with a long name":     {ReasonType, func(b *remote.MessageBatch) { b.TypeNames[0] = strings.Repeat("x", 1<<20) }},
		"undecodable bytes":           {ReasonContent, func(b *remote.MessageBatch) { b.Envelopes[0].MessageData = []byte{0x0a, 0xff} }},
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
		batch := batchOf(wrapperspb.String("secret-payload"), grain)
		forged.batch(batch)
		found := testInterceptor(t).check(connectedPeer(t), wrapBatch(batch))
		switch {
		case found == nil:
			t.Errorf("%s: accepted", name)
		case found.reason != forged.reason:
			t.Errorf("%s: rejected with reason %s: %s", name, found.reason, found.message)
		case strings.Contains(found.message, "secret-payload") || len(found.message) > 400:
			t.Errorf("%s: the rejection contains the input: %s", name, found.message)
		}
	}
}

// These messages would make Proto.Actor dial an address, stop an actor or trust a false claim.
func TestInterceptor_RejectsInvalidContent(t *testing.T) {
	const elsewhere = "10.0.0.1:22"
	ok := identity("connection", "0f3a")
	for name, forged := range map[string]struct {
		message proto.Message
		to      string
		reason  Reason
	}{
		"no identity":                   {&cluster.ActivationRequest{}, "partition-activator", ReasonContent},
		"an identity without a kind":    {&cluster.ActivationRequest{ClusterIdentity: identity("", "0f3a")}, "partition-activator", ReasonContent},
		"a kind without an identity":    {&cluster.ActivationRequest{ClusterIdentity: identity("run", "")}, "partition-activator", ReasonContent},
		"an identity with a slash":      {&cluster.ActivationRequest{ClusterIdentity: identity("run", "a/b")}, "partition-activator", ReasonContent},
		"an identity with a sequence":   {&cluster.ActivationRequest{ClusterIdentity: identity("run", "a$1")}, "partition-activator", ReasonContent},
		"a long identity":               {&cluster.ActivationRequest{ClusterIdentity: identity("run", strings.Repeat("a", 129))}, "partition-activator", ReasonContent},
		"a topic":                       {&cluster.ActivationRequest{ClusterIdentity: identity(cluster.TopicActorKind, "a")}, "partition-activator", ReasonContent},
		"a disallowed kind":             {&cluster.ActivationRequest{ClusterIdentity: identity("other", "a")}, "partition-activator", ReasonContent},
		"an activation elsewhere":       {&cluster.ActivationResponse{Pid: at(elsewhere, grain)}, "future$1", ReasonSender},
		"an activation without an id":   {&cluster.ActivationResponse{Pid: at(there, "")}, "future$1", ReasonContent},
		"deactivation on another node":  {&cluster.ActivationTerminated{Pid: at(here, grain), ClusterIdentity: ok}, "eventstream", ReasonSender},
		"deactivation without an actor": {&cluster.ActivationTerminated{ClusterIdentity: ok}, "eventstream", ReasonContent},
		"deactivation without identity": {&cluster.ActivationTerminated{Pid: at(there, grain)}, "eventstream", ReasonContent},
		"a watcher elsewhere":           {&actor.Watch{Watcher: at(elsewhere, grain)}, grain, ReasonSender},
		"no watcher":                    {&actor.Watch{}, grain, ReasonContent},
		"Unwatch without a watcher":     {&actor.Unwatch{}, grain, ReasonContent},
		"Terminated on a third node":    {&actor.Terminated{Who: at(elsewhere, grain)}, grain, ReasonSender},
		"Terminated on this node":       {&actor.Terminated{Who: at(here, grain)}, grain, ReasonSender},
		"Terminated without an actor":   {&actor.Terminated{}, grain, ReasonContent},
	} {
		checks := testInterceptor(t, func(o *Options) { o.Kinds = []string{"connection", "run"} })
		if found := checks.check(connectedPeer(t), wrapBatch(batchOf(forged.message, forged.to))); found == nil || found.reason != forged.reason {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

// Only leases decide membership, but Proto.Actor would evict a member that gossip reports as having left.
func TestInterceptor_RemovesGossipContent(t *testing.T) {
	left, err := anypb.New(&cluster.ClusterTopology{Blocked: []string{"node-c"}})
	if err != nil {
		t.Fatal(err)
	}
	state := &cluster.GossipState{Members: map[string]*cluster.GossipMemberState{
		"node-c": {Values: map[string]*cluster.GossipKeyValue{cluster.GracefullyLeftKey: {Value: left, SequenceNumber: 1 << 60}, cluster.TopologyKey: {Value: left}}},
	}}
	checks, own := testInterceptor(t), "node-a"
	checks.member.Store(&own)
	checks.pending.add("future$1", there)
	request := batchOf(&cluster.GossipRequest{FromMemberId: "node-x", State: state}, "gossip")
	reply := batchOf(&cluster.GossipResponse{State: state}, "future$1")
	for _, batch := range []*remote.MessageBatch{request, reply} {
		if found := checks.check(connectedPeer(t), wrapBatch(batch)); found != nil {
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
		t.Errorf("the gossip response kept %d bytes", size)
	}
}

func TestInterceptor_RequiresOneHandshakeFirst(t *testing.T) {
	checks := testInterceptor(t)
	newPeer := func() *peer { p := connectedPeer(t); p.address = ""; return p }
	for name, first := range map[string]struct {
		message *remote.RemoteMessage
		reason  Reason
	}{
		"nothing":                 {&remote.RemoteMessage{}, ReasonOrder},
		"a batch":                 {wrapBatch(batchOf(wrapperspb.String("x"), grain)), ReasonOrder},
		"a handshake response":    {&remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectResponse{}}, ReasonOrder},
		"an empty handshake":      {&remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectRequest{ConnectRequest: &remote.ConnectRequest{}}}, ReasonOrder},
		"a client handshake":      {&remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectRequest{ConnectRequest: &remote.ConnectRequest{ConnectionType: &remote.ConnectRequest_ClientConnection{}}}}, ReasonOrder},
		"no system":               {connectRequest("", there), ReasonMalformed},
		"a long system":           {connectRequest(strings.Repeat("x", maxSystem+1), there), ReasonMalformed},
		"no address":              {connectRequest("b", ""), ReasonAddress},
		"no port":                 {connectRequest("b", "node-b.example"), ReasonAddress},
		"a port out of range":     {connectRequest("b", "node-b.example:99999"), ReasonAddress},
		"another node's address":  {connectRequest("b", "node-c.example:7000"), ReasonAddress},
		"this node's address":     {connectRequest("b", here), ReasonAddress},
		"a socket's address":      {connectRequest("b", "unix:/run/x.sock"), ReasonAddress},
		"an address with a query": {connectRequest("b", "dns:///node-b.example:7000"), ReasonAddress},
	} {
		if found := checks.check(newPeer(), first.message); found == nil || found.reason != first.reason {
			t.Errorf("%s: %+v", name, found)
		}
	}
	from := newPeer()
	if found := checks.check(from, connectRequest("b", there)); found != nil {
		t.Fatalf("a valid handshake was rejected: %s", found.message)
	}
	for name, second := range map[string]*remote.RemoteMessage{
		"another handshake": connectRequest("b", there), "nothing": {},
		"a disconnect request": {MessageType: &remote.RemoteMessage_DisconnectRequest{DisconnectRequest: &remote.DisconnectRequest{}}},
	} {
		if found := checks.check(from, second); found == nil || found.reason != ReasonOrder {
			t.Errorf("%s after the handshake: %+v", name, found)
		}
	}
	if found := checks.check(from, wrapBatch(batchOf(wrapperspb.String("x"), grain))); found != nil {
		t.Errorf("a valid message was rejected: %s", found.message)
	}
}

func TestInterceptor_LimitsStreamsPerPeer(t *testing.T) {
	checks, from, other := testInterceptor(t), connectedPeer(t), connectedPeer(t)
	for range maxStreams {
		if found := checks.enter(from); found != nil {
			t.Fatal(found.message)
		}
	}
	if found := checks.enter(from); found == nil || found.reason != ReasonStreams {
		t.Errorf("one more: %+v", found)
	}
	if found := checks.enter(other); found != nil {
		t.Errorf("another peer was rejected: %s", found.message)
	}
	checks.leave(from)
	if found := checks.enter(from); found != nil {
		t.Errorf("after one has ended: %s", found.message)
	}
	checks.leave(other)
	for range maxStreams {
		checks.leave(from)
	}
	for range maxStreams {
		if found := checks.enter(from); found != nil {
			t.Fatalf("after all have ended: %s", found.message)
		}
	}
}

// Proto.Actor numbers futures sequentially, so a peer can guess the requests sent to another.
func TestInterceptor_AcceptsOneResponseFromRequestedPeer(t *testing.T) {
	checks, from := testInterceptor(t), connectedPeer(t)
	checks.pending.add("future$1", there)
	checks.pending.add("future$2", "node-c.example:7000")
	forged := batchOf(wrapperspb.String("x"), "future$2")
	if found := checks.check(from, wrapBatch(forged)); found == nil || found.reason != ReasonTarget {
		t.Errorf("response to another peer's request: %+v", found)
	}
	for i, want := range []int{1, 0} {
		batch := batchOf(wrapperspb.String("x"), "future$1")
		if found := checks.check(from, wrapBatch(batch)); found != nil || len(batch.Envelopes) != want {
			t.Errorf("response %d: %+v; %d messages delivered", i+1, found, len(batch.Envelopes))
		}
	}
	unasked := batchOf(wrapperspb.String("x"), "future$zz")
	if found := checks.check(from, wrapBatch(unasked)); found != nil || len(unasked.Envelopes) != 0 {
		t.Errorf("unsolicited response: %+v; %d messages delivered", found, len(unasked.Envelopes))
	}
	if checks.pending.peerOf("future$2") == "" {
		t.Error("a forged response completed a request")
	}
}

func TestPendingRequests_ForgetsOldEntries(t *testing.T) {
	var waiting pendingRequests
	waiting.add("first", there)
	for i := range 2 * maxPending {
		waiting.add(strconv.Itoa(i), there)
		if i == maxPending/2 && waiting.peerOf("first") == "" {
			t.Fatal("a request was forgotten too soon")
		}
	}
	if remembered := len(waiting.young) + len(waiting.old); remembered > 2*maxPending || waiting.peerOf("first") != "" {
		t.Errorf("%d requests are remembered", remembered)
	}
}
