package node_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/internal/cluster/link"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// cancelOnRenew is a store that cancels the join's context right after the lease is acquired.
type cancelOnRenew struct {
	membership.Leases
	cancel context.CancelFunc
}

func (l cancelOnRenew) Renew(ctx context.Context, id string, lease time.Duration) ([]membership.Member, error) {
	members, err := l.Leases.Renew(ctx, id, lease)
	l.cancel()
	return members, err
}

var gossipThrottle = goleak.IgnoreAnyFunction(testenv.GossipThrottle)

// cancelOnRetry cancels a context when the second attempt to join starts.
type cancelOnRetry struct {
	membership.Leases
	cancel context.CancelFunc
	tried  bool
}

func (c *cancelOnRetry) Join(ctx context.Context, member membership.Member, lease time.Duration) (membership.Member, error) {
	if c.tried {
		c.cancel()
	}
	c.tried = true
	return c.Leases.Join(ctx, member, lease)
}

// ignoreDeadline is a store that responds to a join even after its deadline. That deadline is half a lease, so with a
// short lease it can pass while a busy machine pauses the test.
type ignoreDeadline struct{ membership.Leases }

func (l ignoreDeadline) Join(ctx context.Context, member membership.Member, lease time.Duration) (membership.Member, error) {
	return l.Leases.Join(context.WithoutCancel(ctx), member, lease)
}

// A failed join leaves no lease, open port or goroutine.
func TestJoin_CleansUpOnFailure(t *testing.T) {
	authority := linktest.NewCA(t)
	ca, certificate, key := authority.Files(t, "n1", "127.0.0.1")
	join := func(ctx context.Context, leases membership.Leases, lease time.Duration, address string) error {
		_, err := node.Join(ctx, actorSystem(), cluster.Options{
			Node: "n1", Listen: address, TLS: link.TLS{CA: ca, Certificate: certificate, Key: key},
			Leases: leases, Lease: lease, Targets: func(string) bool { return false }, Logger: zap.NewNop(),
		})
		return err
	}
	isTaken := func(err error) bool { _, taken := errors.AsType[*membership.Taken](err); return taken }
	holder := membership.Member{ID: "another", Node: "n1", Address: "127.0.0.1:1"}
	for name, test := range map[string]struct {
		try    func(leases membership.Leases, address string) error
		fails  func(err error) bool
		others []membership.Member
	}{
		"its name is taken": {
			func(leases membership.Leases, address string) error {
				return join(t.Context(), ignoreDeadline{leases}, time.Second, address)
			},
			isTaken,
			[]membership.Member{holder},
		},
		"canceled while its name is taken": {
			func(leases membership.Leases, address string) error {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				return join(ctx, &cancelOnRetry{Leases: leases, cancel: cancel}, time.Hour, address)
			},
			isTaken,
			[]membership.Member{holder},
		},
		"canceled just after joining": {
			func(leases membership.Leases, address string) error {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				return join(ctx, cancelOnRenew{leases, cancel}, time.Hour, address)
			},
			func(err error) bool { return errors.Is(err, context.Canceled) },
			nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			before := goleak.IgnoreCurrent()
			leases := memory.New().Open()
			for _, other := range test.others {
				if _, err := leases.Join(t.Context(), other, time.Hour); err != nil {
					t.Fatal(err)
				}
			}
			address := testenv.ReservePort(t, "127.0.0.1").String()
			if err := test.try(leases, address); !test.fails(err) {
				t.Errorf("it fails with %v", err)
			}
			members, err := leases.Members(t.Context())
			if err != nil || len(members) != len(test.others) {
				t.Errorf("the members are %v, %v", members, err)
			}
			listener, err := net.Listen("tcp", address)
			if err != nil {
				t.Fatalf("its port is taken: %v", err)
			}
			_ = listener.Close()
			goleak.VerifyNone(t, before, gossipThrottle)
		})
	}
}

func actorSystem() *actor.ActorSystem { return supervise.NewSystem(zap.NewNop()) }
