package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	protoactor "github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/cluster/identitylookup/disthash"
	"github.com/asynkron/protoactor-go/remote"

	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/cluster/link"
	"github.com/psych-systems/psych-go/internal/cluster/placement"
	"github.com/psych-systems/psych-go/internal/cluster/rejoin"
)

// Node is a member of a Proto.Actor cluster.
type Node struct {
	options    cluster.Options
	system     *actor.ActorSystem
	protoactor *protoactor.Cluster
	member     *rejoin.Member
	// placing maps identities to the members that are not draining.
	placing atomic.Pointer[placement.Places]
	markers markers

	// joining is done when the join times out or is canceled.
	joining context.Context
	// published fingerprints the member list that was last published to Proto.Actor.
	published string
}

// joinTimeout limits a join, not counting the wait for a previous process's lease.
// Proto.Actor alone can take four seconds to start.
const joinTimeout = 20 * time.Second

var (
	_ cluster.Node = (*Node)(nil)
	_ cluster.Join = Join
)

// Join implements [cluster.Join]. If a killed process held the same name, Join waits for
// its lease to expire.
func Join(ctx context.Context, system *actor.ActorSystem, options cluster.Options) (cluster.Node, error) {
	options.Lease = cmp.Or(options.Lease, cluster.DefaultLease)
	n := &Node{options: options, system: system}
	n.placing.Store(placement.Among(nil))
	n.markers.node = n
	n.markers.owned = map[itemKey]*marker{}
	n.member = rejoin.New(rejoin.Options{
		Leases:  options.Leases,
		Lease:   options.Lease,
		Changed: n.onMembers,
		Logger:  options.Logger,
	})
	// The link stays open while the node's membership is invalid, so that results still arrive.
	configured, err := link.Configure(link.Options{
		Listen:       options.Listen,
		Advertise:    options.Advertise,
		TLS:          options.TLS,
		Targets:      options.Targets,
		Types:        options.Types,
		Kinds:        []string{cluster.KindConnection, cluster.KindRun},
		Valid:        n.member.Running,
		ReloadFailed: options.ReloadFailed,
		Logger:       options.Logger,
	})
	if err != nil {
		return nil, err
	}
	if err := checkListen(ctx, options.Listen); err != nil {
		return nil, err
	}
	n.protoactor = protoactor.New(system, protoactor.Configure("psych", provider{n}, disthash.New(), configured,
		protoactor.WithKinds(n.markers.kind(cluster.KindConnection), n.markers.kind(cluster.KindRun)),
		protoactor.WithHeartbeatExpiration(never),
		func(c *protoactor.Config) { c.GossipInterval = never },
	))
	system.EventStream.Subscribe(func(event any) {
		if broken, ok := event.(*remote.EndpointTerminatedEvent); ok && options.Unreachable != nil {
			options.Unreachable(broken.Address)
		}
	})
	if err := n.start(ctx); err != nil {
		return nil, err
	}
	return n, nil
}

// checkListen verifies that the address is free. Proto.Actor reports an address in use with an untyped error,
// and only after it has started to join.
func checkListen(ctx context.Context, address string) error {
	var listening net.ListenConfig
	listener, err := listening.Listen(ctx, "tcp", address)
	if err == nil {
		err = listener.Close()
	}
	if err == nil {
		return nil
	}
	why := err
	if system, ok := errors.AsType[syscall.Errno](err); ok {
		why = system
	}
	return failure.New(failure.KindSpecInvalid, fmt.Sprintf("the node cannot listen at %q: %v; choose another address or free this one", address, why), err)
}

// never is an interval long enough to disable Proto.Actor's heartbeats and gossip, so that only leases decide
// membership.
const never = 10 * 365 * 24 * time.Hour

// start joins the cluster, and cleans up if that fails.
func (n *Node) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, n.options.Lease+joinTimeout)
	defer cancel()
	n.joining = ctx
	err := n.startMember()
	if err == nil && ctx.Err() != nil {
		err = joinFailure(ctx.Err())
	}
	if err != nil {
		leaving, cancel := context.WithTimeout(context.WithoutCancel(ctx), joinTimeout)
		defer cancel()
		n.Leave(leaving)
	}
	return err
}

// startMember joins through Proto.Actor, which panics on failure. It returns soon after n.joining is done.
func (n *Node) startMember() (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = joinFailure(reason)
		}
	}()
	n.protoactor.StartMember()
	return nil
}

func joinFailure(reason any) error {
	cause, isError := reason.(error)
	if typed, ok := errors.AsType[failure.Failure](cause); isError && ok {
		return typed
	}
	return failure.New(failure.KindInternal, fmt.Sprintf("the process could not join the cluster: %v", reason), cause)
}

// Self implements [cluster.Node].
func (n *Node) Self() membership.Member { return n.member.Self() }

// Members implements [cluster.Node].
func (n *Node) Members() []membership.Member { return n.member.Members() }

// Valid implements [cluster.Node].
func (n *Node) Valid() bool { return n.member.Valid() }

// Reached implements [cluster.Node].
func (n *Node) Reached(id string, ok bool) { n.member.Reached(id, ok) }

// Locate implements [cluster.Node]. The owner depends only on the identity, not on the kind.
func (n *Node) Locate(_, identity string) string { return n.placing.Load().Of(identity) }

// IsOwn implements [cluster.Node].
func (n *Node) IsOwn(kind, identity string) bool {
	return n.Locate(kind, identity) == n.system.Address() && n.Valid()
}

// Own implements [cluster.Node].
func (n *Node) Own(kind, identity, about string) { n.markers.own(kind, identity, about) }

// Disown implements [cluster.Node].
func (n *Node) Disown(kind, identity string) { n.markers.disown(kind, identity) }

// Owned implements [cluster.Node].
func (n *Node) Owned() []cluster.Seat { return n.markers.list() }

// Lost implements [cluster.Node].
func (n *Node) Lost() <-chan struct{} { return n.member.Lost() }

// Why implements [cluster.Node].
func (n *Node) Why() error { return n.member.Err() }

// Drain implements [cluster.Node].
func (n *Node) Drain(ctx context.Context) error { return n.member.Drain(ctx) }

// Leave implements [cluster.Node].
func (n *Node) Leave(ctx context.Context) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer func() { _ = recover() }()
		n.protoactor.Shutdown(true)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
		n.member.Stop()
	}
}

// provider adapts the node's membership to Proto.Actor.
type provider struct{ node *Node }

var _ protoactor.ClusterProvider = provider{}

// StartMember implements [protoactor.ClusterProvider].
func (p provider) StartMember(_ *protoactor.Cluster) error {
	n := p.node
	// The member ID must differ from the actor system's ID. Once a member has left, Proto.Actor blocks its ID
	// permanently and rejects links from a system with that ID.
	return n.member.Join(n.joining, membership.Member{
		ID:      rejoin.MemberID("m"+n.system.ID, n.options.KeyFingerprint),
		Node:    n.options.Node,
		Address: n.system.Address(),
		Control: n.options.Control,
	})
}

// StartClient implements [protoactor.ClusterProvider]. Client mode is not supported; external programs use the
// stores and the control endpoint.
func (provider) StartClient(_ *protoactor.Cluster) error { return errNoClients }

var errNoClients = errors.New("cluster: client mode is not supported")

// Shutdown implements [protoactor.ClusterProvider].
func (p provider) Shutdown(_ bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	return p.node.member.Leave(ctx)
}

// leaveTimeout limits releasing the lease.
const leaveTimeout = 5 * time.Second
