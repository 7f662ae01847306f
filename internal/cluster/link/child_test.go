package link_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/cluster/identitylookup/disthash"
	"github.com/asynkron/protoactor-go/remote"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/psych-systems/psych-go/internal/cluster/link"
	"github.com/psych-systems/psych-go/internal/core/supervise"
)

// childVariable, if set to JSON settings, makes the test binary run as a node.
const childVariable = "PSYCH_LINK_NODE"

type settings struct {
	Name, Address string
	TLS           link.TLS
	// Members maps the name of each node to the address that its peers dial.
	Members map[string]string
}

// command is an instruction from the test to a node, which replies with a response.
type command struct {
	Do, Identity, Address, Text string
	Bytes                       int
	// Brief shortens the timeout to one second, for requests that get no response.
	Brief bool
}

type response struct {
	Text, Error string
	Refused     map[link.Reason]uint64
	// Lost counts broken peer streams, and Ended counts virtual actors that terminated on peers.
	Lost, Ended int64
	// Watched counts terminated actors that this node watched, by reason.
	Watched map[string]int64
}

func TestMain(m *testing.M) {
	if text := os.Getenv(childVariable); text != "" {
		if err := runNode(text); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	goleak.VerifyTestMain(m)
}

// node is one process of a Proto.Actor cluster.
type node struct {
	settings
	cluster     *cluster.Cluster
	refusals    link.Refusals
	silent      atomic.Bool
	lost, ended atomic.Int64
	stopped     atomic.Int64
	unreachable atomic.Int64
}

func runNode(text string) error {
	n := &node{}
	if err := json.Unmarshal([]byte(text), &n.settings); err != nil {
		return err
	}
	logger, err := zap.NewProduction()
	if err != nil {
		return err
	}
	config, err := link.Configure(link.Options{
		Listen: n.Address, Advertise: n.Members[n.Name], TLS: n.TLS, Types: []protoreflect.FullName{"google.protobuf.StringValue"},
		Valid: func() bool { return !n.silent.Load() }, Refusals: &n.refusals, Logger: logger,
	})
	if err != nil {
		return err
	}
	system := supervise.NewSystem(logger)
	system.ID = n.Name
	system.EventStream.Subscribe(func(event any) {
		switch event.(type) {
		case *remote.EndpointTerminatedEvent:
			n.lost.Add(1)
		case *cluster.ActivationTerminated:
			n.ended.Add(1)
		}
	})
	kind := cluster.NewKind("echo", actor.PropsFromFunc(n.echo))
	n.cluster = cluster.New(system, cluster.Configure("test", n, disthash.New(), config, cluster.WithKinds(kind), cluster.WithHeartbeatExpiration(time.Hour)))
	n.cluster.StartMember()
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
	}
	return nil // the test has ended
}

// StartMember uses a static member list, because leases are not under test here.
//
// This node listens by now, but its peer may not, and dialing it would count as a lost stream. So the node reports that it
// listens, and waits for a byte that [pair] sends once both do.
func (n *node) StartMember(c *cluster.Cluster) error {
	fmt.Fprintln(os.Stdout, "{}")
	if _, err := os.Stdin.Read(make([]byte, 1)); err != nil {
		return err
	}
	var members cluster.Members
	for name, address := range n.Members {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			return err
		}
		number, err := strconv.ParseInt(port, 10, 32)
		if err != nil {
			return err
		}
		members = append(members, &cluster.Member{Host: host, Port: int32(number), Id: name, Kinds: []string{"echo"}})
	}
	c.MemberList.UpdateClusterTopology(members)
	return nil
}

func (n *node) StartClient(*cluster.Cluster) error { return errors.ErrUnsupported }

func (n *node) Shutdown(bool) error { return nil }

// echo is an actor that responds with its node's name and the request text, as in "a:hello". Some texts are commands:
//
//	end                It stops after the response.
//	watch ADDRESS ID   It watches that actor, and counts its termination in stopped or unreachable.
//	hold               It does not respond.
func (n *node) echo(ctx actor.Context) {
	switch message := ctx.Message().(type) {
	case *wrapperspb.StringValue:
		verb, rest, _ := strings.Cut(message.GetValue(), " ")
		switch verb {
		case "end":
			ctx.Stop(ctx.Self())
		case "watch":
			address, id, _ := strings.Cut(rest, " ")
			ctx.Watch(actor.NewPID(address, id))
		case "hold":
			return
		}
		ctx.Respond(wrapperspb.String(n.Name + ":" + message.GetValue()))
	case *actor.Terminated:
		if message.GetWhy() == actor.TerminatedReason_AddressTerminated {
			n.unreachable.Add(1)
		} else {
			n.stopped.Add(1)
		}
	}
}

func (n *node) do(cmd command) (response, error) {
	root := n.cluster.ActorSystem.Root
	switch cmd.Do {
	case "find": // returns an identity that is placed at an address, and its actor's ID
		for i := range 1000 {
			identity := cmd.Identity + strconv.Itoa(i)
			if pid := n.cluster.Get(identity, "echo"); pid != nil && pid.GetAddress() == cmd.Address {
				return response{Text: identity + " " + pid.GetId()}, nil
			}
		}
		return response{}, errors.New("no identity is owned at " + cmd.Address)
	case "ask":
		pid := n.cluster.Get(cmd.Identity, "echo")
		if pid == nil {
			return response{}, errors.New("the identity was not activated")
		}
		return n.request(pid, cmd)
	case "call": // addresses an actor by PID
		return n.request(actor.NewPID(cmd.Address, cmd.Identity), cmd)
	case "tell":
		root.Send(actor.NewPID(cmd.Address, cmd.Identity), wrapperspb.String(cmd.Text))
	case "invalid": // sends messages that peers reject
		root.Send(actor.NewPID(cmd.Address, cmd.Identity), durationpb.New(time.Second))
		root.Send(actor.NewPID(cmd.Address, cmd.Identity), wrapperspb.String(strings.Repeat("x", cmd.Bytes)))
	case "storm":
		return n.storm(cmd)
	case "reconnect":
		n.reconnect(actor.NewPID(cmd.Address, cmd.Identity))
	case "evict":
		n.cluster.Remote.BlockList().Block(cmd.Text)
	case "leave":
		n.cluster.Shutdown(true)
	case "silent":
		n.silent.Store(cmd.Text == "yes")
	}
	return response{
		Refused: n.refusals.Counts(), Lost: n.lost.Load(), Ended: n.ended.Load(),
		Watched: map[string]int64{"stopped": n.stopped.Load(), "unreachable": n.unreachable.Load()},
	}, nil
}

func (n *node) request(pid *actor.PID, cmd command) (response, error) {
	text := cmd.Text + strings.Repeat("x", cmd.Bytes)
	timeout := 30 * time.Second
	if cmd.Brief {
		timeout = time.Second
	}
	result, err := n.cluster.ActorSystem.Root.RequestFuture(pid, wrapperspb.String(text), timeout).Result()
	if err != nil {
		return response{}, err
	}
	got, ok := result.(*wrapperspb.StringValue)
	if !ok {
		return response{}, fmt.Errorf("answered with %T", result)
	}
	return response{Text: got.GetValue()}, nil
}

// reconnect closes the stream to an actor's node, as Proto.Actor does when a member loses its lease. From then on, it sends
// that actor a message whenever a stream ends, as the router sends an inquiry.
func (n *node) reconnect(pid *actor.PID) {
	system := n.cluster.ActorSystem
	system.EventStream.Subscribe(func(event any) {
		if _, isLost := event.(*remote.EndpointTerminatedEvent); isLost {
			system.Root.Send(pid, wrapperspb.String("hold"))
		}
	})
	system.EventStream.Publish(&remote.EndpointTerminatedEvent{Address: pid.GetAddress()})
}

// storm sends many concurrent requests to an actor, and checks that each gets its own response.
func (n *node) storm(cmd command) (response, error) {
	const sides, each = 64, 250
	var wrong atomic.Int64
	var done sync.WaitGroup
	began := time.Now()
	for side := range sides {
		done.Go(func() {
			for i := range each {
				text := fmt.Sprintf("%d-%d", side, i)
				got, err := n.request(actor.NewPID(cmd.Address, cmd.Identity), command{Text: text})
				if err != nil || !strings.HasSuffix(got.Text, ":"+text) {
					wrong.Add(1)
				}
			}
		})
	}
	done.Wait()
	if count := wrong.Load(); count > 0 {
		return response{}, fmt.Errorf("%d of %d requests got no response or the wrong one", count, sides*each)
	}
	return response{Text: fmt.Sprintf("%d requests in %v", sides*each, time.Since(began))}, nil
}
