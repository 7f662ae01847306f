package etcd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/secret"
)

const (
	defaultPrefix = "/psych/cluster/"
	// openTimeout limits the first request to the store.
	openTimeout   = 5 * time.Second
	revokeTimeout = time.Second
	// keepalive is both the idle time before a ping and the ping's timeout.
	keepalive = 5 * time.Second
)

// Options configures [Open].
type Options struct {
	// Endpoints lists at least one server URL, such as http://127.0.0.1:2379.
	Endpoints []string
	// TLS configures https endpoints; nil uses the client's defaults.
	TLS *tls.Config
	// Username and Password are needed if etcd has authentication enabled.
	Username string
	Password secret.Text
	// Prefix starts every key and must end with "/"; "" means /psych/cluster/. Different
	// prefixes are independent clusters.
	Prefix string
}

// Store implements [membership.Leases] with etcd.
type Store struct {
	client *clientv3.Client
	leases etcdserverpb.LeaseClient
	prefix string
	// name describes the servers in error messages.
	name   string
	closed atomic.Bool
}

var _ membership.Leases = (*Store)(nil)

// Open connects to etcd. It fails with [failure.SpecInvalid] for invalid options or
// credentials, and with [failure.Internal], without retrying, if no server is reachable.
func Open(ctx context.Context, o Options) (*Store, error) {
	o.Prefix = cmp.Or(o.Prefix, defaultPrefix)
	if len(o.Endpoints) == 0 || !strings.HasSuffix(o.Prefix, "/") {
		return nil, failure.New(failure.KindSpecInvalid, `etcd needs the URL of at least one server, and a prefix that ends with "/"`, nil)
	}
	s := &Store{prefix: o.Prefix, name: "etcd at " + strings.Join(o.Endpoints, ", ")}
	opening, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	var err error
	s.client, err = clientv3.New(clientv3.Config{
		Endpoints:            o.Endpoints,
		TLS:                  o.TLS,
		Username:             o.Username,
		Password:             o.Password.Reveal(),
		Logger:               zap.NewNop(),
		DialTimeout:          openTimeout,
		DialKeepAliveTime:    keepalive,
		DialKeepAliveTimeout: keepalive,
	})
	if err == nil {
		s.leases = clientv3.RetryLeaseClient(s.client)
		// Use the gRPC stub directly: the etcd client's own methods wait for a server, and hide why none is
		// reachable.
		kv := etcdserverpb.NewKVClient(s.client.ActiveConnection())
		if _, err = kv.Range(opening, &etcdserverpb.RangeRequest{Key: []byte(s.memberKeys()), CountOnly: true}); err == nil {
			return s, nil
		}
		_ = s.Close()
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	kind := failure.KindSpecInvalid
	if code := status.Code(err); opening.Err() != nil || code == codes.Unavailable || code == codes.DeadlineExceeded {
		kind = failure.KindInternal
	}
	return nil, failure.New(kind, s.name+" cannot be used as the membership store: "+status.Convert(err).Message(), err)
}

// checkOpen fails if the store is closed or ctx is done.
func (s *Store) checkOpen(ctx context.Context) error {
	if s.closed.Load() {
		return membership.ErrClosed
	}
	return ctx.Err()
}

// translate converts an etcd client error to one that [membership.Leases] documents.
func (s *Store) translate(ctx context.Context, verb string, err error) error {
	_, taken := errors.AsType[*membership.Taken](err)
	_, lost := errors.AsType[*membership.Lost](err)
	_, typed := errors.AsType[failure.Failure](err)
	switch {
	case err == nil, taken, lost, typed:
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	case s.closed.Load():
		return membership.ErrClosed
	default:
		return failure.New(failure.KindInternal, "the membership store in "+s.name+" cannot be "+verb+": "+status.Convert(err).Message(), err)
	}
}

// Members implements [membership.Leases].
func (s *Store) Members(ctx context.Context) ([]membership.Member, error) {
	if err := s.checkOpen(ctx); err != nil {
		return nil, err
	}
	entries, err := s.list(ctx)
	return members(entries), s.translate(ctx, "read", err)
}

// Renew implements [membership.Leases]. It fails if the existing lease is shorter than the
// requested one.
func (s *Store) Renew(ctx context.Context, id string, lease time.Duration) ([]membership.Member, error) {
	if err := s.checkOpen(ctx); err != nil {
		return nil, err
	}
	entries, err := s.list(ctx)
	if err != nil {
		return nil, s.translate(ctx, "read", err)
	}
	for _, entry := range entries {
		if entry.member.ID == id {
			err := s.keepAlive(ctx, entry, lease)
			return members(entries), s.translate(ctx, "written", err)
		}
	}
	return nil, &membership.Lost{ID: id}
}

// keepAlive makes one attempt to renew a lease. The client's own method would retry in a tight loop while the
// server is down.
func (s *Store) keepAlive(ctx context.Context, of entry, lease time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // closes the stream
	stream, err := s.leases.LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	if err := stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: of.lease}); err != nil {
		return err
	}
	response, err := stream.Recv()
	switch {
	case err != nil:
		return err
	case response.TTL <= 0:
		return &membership.Lost{ID: of.member.ID}
	case time.Duration(response.TTL)*time.Second < lease:
		return failure.New(failure.KindSpecInvalid, "cannot renew a lease for longer than its original duration", nil)
	}
	return nil
}

// Drain implements [membership.Leases].
func (s *Store) Drain(ctx context.Context, id string) error {
	if err := s.checkOpen(ctx); err != nil {
		return err
	}
	return s.translate(ctx, "written", s.drain(ctx, id))
}

func (s *Store) drain(ctx context.Context, id string) error {
	for {
		found, err := s.find(ctx, id)
		switch {
		case err != nil:
			return err
		case found == nil:
			return &membership.Lost{ID: id}
		case found.member.Draining:
			return nil
		}
		found.member.Draining = true
		value, err := encode(found.member)
		if err != nil {
			return err
		}
		key := s.memberKey(id)
		written, err := s.client.Txn(ctx).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", found.revision)).
			Then(clientv3.OpPut(key, value, clientv3.WithIgnoreLease())).Commit()
		if err != nil || written.Succeeded {
			return err
		}
	}
}

// Leave implements [membership.Leases].
func (s *Store) Leave(ctx context.Context, id string) error {
	if err := s.checkOpen(ctx); err != nil {
		return err
	}
	found, err := s.find(ctx, id)
	if err == nil && found != nil {
		_, err = s.client.Revoke(ctx, clientv3.LeaseID(found.lease))
		if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			err = nil // it expired in the meantime
		}
	}
	return s.translate(ctx, "written", err)
}

// Watch implements [membership.Leases]. It fails if its etcd server is partitioned from
// the others.
func (s *Store) Watch(ctx context.Context, changed func()) error {
	if err := s.checkOpen(ctx); err != nil {
		return err
	}
	listed, err := s.client.Get(ctx, s.memberKeys(), clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err == nil {
		watching, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
		defer cancel()
		events := s.client.Watch(watching, s.memberKeys(), clientv3.WithPrefix(), clientv3.WithRev(listed.Header.Revision+1))
		changed()
		for event := range events {
			if err = event.Err(); err != nil {
				break
			}
			changed()
		}
	}
	switch {
	case ctx.Err() != nil:
		return nil
	case s.closed.Load():
		return membership.ErrClosed
	case err == nil:
		err = errWatchClosed
	}
	return s.translate(ctx, "watched", err)
}

var errWatchClosed = errors.New("the watch was closed")

// AcceptsExpiredIDs implements [membership.Rejoinable].
func (*Store) AcceptsExpiredIDs() {}

// Close implements [membership.Leases].
func (s *Store) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	return s.client.Close()
}
