package node_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/postgres"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/internal/cluster/carrier"
	"github.com/psych-systems/psych-go/internal/cluster/link"
	"github.com/psych-systems/psych-go/internal/cluster/router"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

// childVariable, if set to JSON settings, makes the test binary run as a node.
const childVariable = "PSYCH_CLUSTER_NODE"

const (
	// laterType is a message that only the later release has.
	laterType = "psych.messages.v1.Forecast"
	// laterField is a field number that only the later release uses.
	laterField = 1000
	// laterTool simulates a request type that only the later release has. The earlier release sees it as an
	// unknown field.
	laterTool = "forecast"
	// forecaster is the actor that receives laterType.
	forecaster = "almanac"
	// tenants is the number of connections, and workers the number of concurrent calls per node.
	tenants, workers = 24, 8
	maxToolTime      = 20 * time.Millisecond
	// budget is the routers' time budget, and requestTimeout limits a laterType request.
	budget, requestTimeout = 18 * time.Second, time.Second
)

type settings struct {
	Name, Listen, Database string
	TLS                    link.TLS
	// Later makes the node behave as the later release.
	Later bool
	// Seed determines how long the calls take.
	Seed uint64
}

// command is an instruction from the test to a node, which replies with a response.
type command struct {
	Do, Text, Address string
	Tenant            int
}

type response struct {
	Text, Kind, Error string
	// Field is the value of laterField in a call's result.
	Field string
	// Members counts nodes, Lost counts broken peer streams, and Doubled counts duplicate responses.
	Members, Lost, Doubled int64
	// Ended counts calls by outcome, and Done counts each call's executions on this node.
	Ended, Done map[string]int
}

func TestMain(m *testing.M) {
	if text := os.Getenv(childVariable); text != "" {
		if err := runNode(text); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	goleak.VerifyTestMain(m, gossipThrottle)
}

// peer is one process of a cluster. Its router and carrier actors are real, and its connections are simulated.
type peer struct {
	settings
	system          *actor.ActorSystem
	cluster         cluster.Node
	router, carrier atomic.Pointer[actor.PID]
	pool, collector *actor.PID
	lost, doubled   atomic.Int64
	lastCallID      atomic.Int64
	random          *rand.Rand
	// later creates a message of laterType. It is nil in the earlier release.
	later func(text string) proto.Message

	mu sync.Mutex
	// done counts executions per call, waiting holds the calls in flight, and ended counts the outcomes of the
	// calls that load makes.
	done     map[string]int
	waiting  map[string]chan proto.Message
	ended    map[string]int
	started  int
	stopLoad chan struct{}
	working  sync.WaitGroup
}

func runNode(text string) error {
	n := &peer{done: map[string]int{}, waiting: map[string]chan proto.Message{}, ended: map[string]int{}}
	if err := json.Unmarshal([]byte(text), &n.settings); err != nil {
		return err
	}
	n.random = testenv.SharedRandom(n.Seed)
	if err := n.join(); err != nil {
		return err
	}
	fmt.Fprintln(os.Stdout, "{}")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var cmd command
		if err := json.Unmarshal(lines.Bytes(), &cmd); err != nil {
			return err
		}
		got, err := n.do(cmd)
		if err != nil {
			got.Error = err.Error()
		}
		if err := json.NewEncoder(os.Stdout).Encode(got); err != nil {
			return err
		}
		if cmd.Do == "leave" {
			return nil
		}
	}
	return nil // the test has ended
}

// join starts the node as a runtime would.
func (n *peer) join() error {
	logger, err := zap.NewProduction()
	if err != nil {
		return err
	}
	leases, err := postgres.Open(context.Background(), n.Database)
	if err != nil {
		return err
	}
	types := routedTypes()
	if n.Later {
		later, err := registerLaterType()
		if err != nil {
			return err
		}
		n.later = func(text string) proto.Message {
			made := later.New()
			made.Set(later.Descriptor().Fields().ByName("text"), protoreflect.ValueOfString(text))
			return made.Interface()
		}
		types = append(types, laterType)
	}
	n.system = supervise.NewSystem(logger)
	n.system.EventStream.Subscribe(func(event any) {
		if _, ok := event.(*remote.EndpointTerminatedEvent); ok {
			n.lost.Add(1)
		}
	})
	n.cluster, err = node.Join(context.Background(), n.system, cluster.Options{
		Node: n.Name, Listen: n.Listen, TLS: n.TLS, Leases: leases, Types: types, MembersChanged: n.onMembers, Logger: logger,
		Targets:     func(id string) bool { return id == router.Name || id == carrier.Name || n.Later && id == forecaster },
		Unreachable: func(address string) { n.send(&n.router, router.Unreachable{Address: address}) },
	})
	if err != nil {
		return err
	}
	return n.spawn(logger)
}

// registerLaterType adds laterType to this process's protobuf registry.
func registerLaterType() (protoreflect.MessageType, error) {
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name: proto.String("later.proto"), Package: proto.String("psych.messages.v1"), Syntax: proto.String("proto3"),
		MessageType: []*descriptorpb.DescriptorProto{{Name: proto.String("Forecast"), Field: []*descriptorpb.FieldDescriptorProto{{
			Name: proto.String("text"), Number: proto.Int32(1),
			Label: descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum(), Type: descriptorpb.FieldDescriptorProto_TYPE_STRING.Enum(),
		}}}},
	}, protoregistry.GlobalFiles)
	if err != nil {
		return nil, err
	}
	made := dynamicpb.NewMessageType(file.Messages().Get(0))
	return made, protoregistry.GlobalTypes.RegisterMessage(made)
}

// routedTypes returns the messages that routers and carriers send in both releases.
func routedTypes() []protoreflect.FullName {
	var names []protoreflect.FullName
	for i, all := 0, messages.File_carrying_proto.Messages(); i < all.Len(); i++ {
		names = append(names, all.Get(i).FullName())
	}
	return names
}

func (n *peer) spawn(logger *zap.Logger) error {
	self, root := n.cluster.Self(), n.system.Root
	n.pool = root.Spawn(actor.PropsFromFunc(n.work))
	n.collector = root.Spawn(actor.PropsFromFunc(n.collect))
	carriers := carrier.Deps{
		Pool: n.pool, Self: self.ID, Valid: n.cluster.Valid, Clock: time.Now, Logger: logger,
		Owns: func(digest string) bool { return n.cluster.IsOwn(cluster.KindConnection, digest) },
	}
	if n.Later {
		if _, err := root.SpawnNamed(actor.PropsFromFunc(n.forecast), forecaster); err != nil {
			return err
		}
	} else {
		carriers.Middleware = []actor.ReceiverMiddleware{earlier}
	}
	carrying, err := root.SpawnNamed(carrier.Props(carriers), carrier.Name)
	if err != nil {
		return err
	}
	routing, err := root.SpawnNamed(router.Props(router.Deps{
		Locator: n, Pool: n.pool, Self: router.Peer{ID: self.ID, Node: self.Node, Address: self.Address},
		Carrier: carrier.Name, Reached: n.cluster.Reached, Budget: budget, Clock: time.Now, Logger: logger,
	}), router.Name)
	if err != nil {
		return err
	}
	n.carrier.Store(carrying)
	n.router.Store(routing)
	n.onMembers(n.cluster.Members())
	return nil
}

// earlier is middleware that turns a laterTool request into an unknown field, as the earlier release would
// decode it.
func earlier(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
		if carry, ok := envelope.Message.(*messages.Carry); ok && carry.GetCallTool().GetTool() == laterTool {
			read := &messages.Carry{Id: carry.GetId(), To: carry.GetTo(), From: carry.GetFrom(), RemainingMs: carry.GetRemainingMs()}
			write(read, laterTool)
			envelope = &actor.MessageEnvelope{Header: envelope.Header, Message: read, Sender: envelope.Sender}
		}
		next(ctx, envelope)
	}
}

// write sets laterField in a message, and read returns it.
func write(into proto.Message, text string) {
	into.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, laterField, protowire.BytesType), text))
}

func read(from proto.Message) string {
	unknown := from.ProtoReflect().GetUnknown()
	if number, _, size := protowire.ConsumeTag(unknown); number == laterField {
		text, _ := protowire.ConsumeString(unknown[size:])
		return text
	}
	return ""
}

// Locate implements [router.Locator].
func (n *peer) Locate(_ context.Context, digest string) (string, error) {
	return n.cluster.Locate(cluster.KindConnection, digest), nil
}

// onMembers passes the member list to the router and the carrier.
func (n *peer) onMembers(members []membership.Member) {
	ids, peers := make([]string, len(members)), make([]router.Peer, len(members))
	for i, one := range members {
		ids[i], peers[i] = one.ID, router.Peer{ID: one.ID, Node: one.Node, Address: one.Address}
	}
	n.send(&n.carrier, carrier.MembersChanged{IDs: ids})
	n.send(&n.router, router.MembersChanged{Peers: peers})
}

func (n *peer) send(to *atomic.Pointer[actor.PID], message any) {
	if pid := to.Load(); pid != nil {
		n.system.Root.Send(pid, message)
	}
}

// work simulates the connections. After a short delay it echoes the tool name and the request's laterField.
func (n *peer) work(ctx actor.Context) {
	call, ok := ctx.Message().(*messages.CallTool)
	if !ok {
		return
	}
	n.mu.Lock()
	n.done[call.GetTool()]++
	n.mu.Unlock()
	done := &messages.CallDone{CallId: call.GetCallId(), Result: &messages.ToolResult{Text: n.Name + " did " + call.GetTool() + read(call)}}
	if n.Later {
		write(done, "signed by "+n.Name)
	}
	caller, root := ctx.Sender(), ctx.ActorSystem().Root
	time.AfterFunc(time.Duration(n.random.Int64N(int64(maxToolTime))), func() { root.Send(caller, done) })
}

// forecast is an actor that responds to laterType.
func (n *peer) forecast(ctx actor.Context) {
	if message, ok := ctx.Message().(proto.Message); ok && proto.MessageName(message) == laterType {
		ctx.Respond(n.later(n.Name + " says rain"))
	}
}

// collect passes responses to their callers, and counts duplicates.
func (n *peer) collect(ctx actor.Context) {
	if done, ok := ctx.Message().(*messages.CallDone); ok {
		n.mu.Lock()
		waits := n.waiting[done.GetCallId()]
		delete(n.waiting, done.GetCallId())
		n.mu.Unlock()
		if waits == nil {
			n.doubled.Add(1)
			return
		}
		waits <- done
	}
}

func (n *peer) do(cmd command) (response, error) {
	switch cmd.Do {
	case "owner": // the node that owns a tenant's connection
		return response{Text: n.cluster.Locate(cluster.KindConnection, keyOf(cmd.Tenant).Digest())}, nil
	case "call":
		return n.call(cmd.Tenant, cmd.Text), nil
	case "ask": // with a message of the later type
		return n.ask(cmd.Address)
	case "load":
		n.load()
	case "stop load":
		close(n.stopLoad)
		n.working.Wait()
	case "drain":
		return response{}, n.drain()
	case "leave":
		_ = n.system.Root.StopFuture(n.router.Swap(nil)).Wait()
		_ = n.system.Root.StopFuture(n.carrier.Swap(nil)).Wait()
		n.cluster.Leave(context.Background())
		return response{}, nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return response{
		Members: int64(len(n.cluster.Members())), Lost: n.lost.Load(), Doubled: n.doubled.Load(),
		Ended: maps.Clone(n.ended), Done: maps.Clone(n.done),
	}, nil
}

func keyOf(tenant int) messages.PoolKey {
	key, err := messages.NewPoolKey(messages.Scope{Tenant: fmt.Sprint("t", tenant)}, "https://mcp.example.com/", messages.TransportHTTP, "")
	if err != nil {
		panic(err)
	}
	return key
}

// call calls a tool on a tenant's connection and waits for the result.
func (n *peer) call(tenant int, tool string) response {
	call := &messages.CallTool{CallId: fmt.Sprintf("%s-%d", n.Name, n.lastCallID.Add(1)), Tool: tool, Target: &messages.Target{Key: keyOf(tenant).Message()}}
	if n.Later {
		write(call, " in style")
	}
	waits := make(chan proto.Message, 1)
	n.mu.Lock()
	n.waiting[call.GetCallId()] = waits
	n.mu.Unlock()
	n.system.Root.RequestWithCustomSender(n.router.Load(), call, n.collector)
	select {
	case got := <-waits:
		done := got.(*messages.CallDone)
		return response{Text: done.GetResult().GetText() + done.GetFailure().GetMessage(), Kind: done.GetFailure().GetKind(), Field: read(done)}
	case <-time.After(2 * budget):
		return response{Kind: "no answer"}
	}
}

// ask sends laterType to another node's forecaster.
func (n *peer) ask(address string) (response, error) {
	result, err := n.system.Root.RequestFuture(actor.NewPID(address, forecaster), n.later(""), requestTimeout).Result()
	if err != nil {
		return response{}, err
	}
	got, ok := result.(proto.Message)
	if !ok {
		return response{}, fmt.Errorf("answered with %T", result)
	}
	return response{Text: got.ProtoReflect().Get(got.ProtoReflect().Descriptor().Fields().ByName("text")).String()}, nil
}

// load continuously makes uniquely named calls to all tenants' connections.
func (n *peer) load() {
	n.stopLoad = make(chan struct{})
	for range workers {
		n.working.Go(func() {
			for {
				select {
				case <-n.stopLoad:
					return
				default:
				}
				n.mu.Lock()
				number := n.started
				n.started++
				n.mu.Unlock()
				got := n.call(number%tenants, fmt.Sprintf("%s's call %d", n.Name, number))
				if got.Kind == "" {
					got.Kind = "ok"
				}
				n.mu.Lock()
				n.ended[got.Kind]++
				n.mu.Unlock()
			}
		})
	}
}

// drain drains the node, and waits until it has responded to all calls from its peers.
func (n *peer) drain() error {
	ctx, cancel := context.WithTimeout(context.Background(), budget)
	defer cancel()
	if err := n.cluster.Drain(ctx); err != nil {
		return err
	}
	for {
		open, err := supervise.Ask(ctx, n.system.Root, n.carrier.Load(), carrier.Load{})
		if err != nil || open == 0 {
			return err
		}
		select {
		case <-ctx.Done():
			return errors.New("calls from other nodes are still in flight")
		case <-time.After(maxToolTime):
		}
	}
}
