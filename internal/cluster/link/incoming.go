package link

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// method is the only gRPC method that nodes call.
const method = "/remote.Remoting/Receive"

// errInvalid is returned while [Options.Valid] is false.
var errInvalid = status.Error(codes.Unavailable, "this node is not a member of its cluster now")

// call rejects all unary calls, because Proto.Actor's unary handlers panic.
func (d *interceptor) call(ctx context.Context, _ any, info *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
	from, err := peerFrom(ctx)
	if err != nil {
		return nil, err
	}
	return nil, d.rejected(reject(ReasonMethod, "method %s is not allowed", info.FullMethod), from.remote)
}

// stream accepts a peer's stream. It closes the stream with an error status if the peer sends an invalid
// message or Proto.Actor panics.
func (d *interceptor) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) (err error) {
	from, err := peerFrom(stream.Context())
	if err != nil {
		return err
	}
	if info.FullMethod != method {
		return d.rejected(reject(ReasonMethod, "method %s is not allowed", info.FullMethod), from.remote)
	}
	if !d.options.Valid() {
		return errInvalid
	}
	if found := d.enter(from); found != nil {
		return d.rejected(found, from.remote)
	}
	defer d.leave(from)
	defer func() {
		// The panic value is not logged, because it may contain a message.
		if recover() != nil {
			err = d.rejected(reject(ReasonInternal, "internal error while handling the peer's message"), from.remote)
		}
	}()
	return handler(srv, &incoming{ServerStream: stream, interceptor: d, from: from})
}

// peerFrom identifies the peer of a call by its certificate.
func peerFrom(ctx context.Context) (*peer, error) {
	found, ok := grpcpeer.FromContext(ctx)
	if ok {
		if secured, ok := found.AuthInfo.(credentials.TLSInfo); ok && len(secured.State.PeerCertificates) > 0 {
			return &peer{certificate: secured.State.PeerCertificates[0], remote: found.Addr.String()}, nil
		}
	}
	return nil, status.Error(codes.Unauthenticated, "a peer certificate is required")
}

// incoming wraps a peer's stream so that Proto.Actor sees only valid messages.
type incoming struct {
	grpc.ServerStream
	interceptor *interceptor
	from        *peer
	// evicted is set if Proto.Actor responded that the peer is blocked. Proto.Actor would still deliver its
	// messages.
	evicted atomic.Bool
	// sending serializes SendMsg, which Proto.Actor calls from two goroutines.
	sending sync.Mutex
}

// RecvMsg returns the next valid message.
func (s *incoming) RecvMsg(into any) error {
	message, ok := into.(*remote.RemoteMessage)
	if !ok {
		return status.Error(codes.Internal, "Proto.Actor requested an unexpected message type")
	}
	for {
		if err := s.ServerStream.RecvMsg(message); err != nil {
			return s.recvError(err)
		}
		if s.evicted.Load() {
			return s.interceptor.rejected(reject(ReasonEvicted, "the node was evicted and must rejoin with a new ID"), s.from.remote)
		}
		if !s.interceptor.options.Valid() {
			continue
		}
		if found := s.interceptor.check(s.from, message); found != nil {
			return s.interceptor.rejected(found, s.from.remote)
		}
		return nil
	}
}

// recvError counts messages that gRPC itself rejected.
func (s *incoming) recvError(err error) error {
	if errors.Is(err, io.EOF) {
		return err
	}
	switch status.Code(err) {
	case codes.ResourceExhausted:
		return s.interceptor.rejected(reject(ReasonSize, "a batch has more than %d bytes", maxBatchBytes), s.from.remote)
	case codes.Internal, codes.Unimplemented:
		return s.interceptor.rejected(reject(ReasonMalformed, "cannot decode the peer's message"), s.from.remote)
	default:
		return err // the connection closed
	}
}

// SendMsg sends Proto.Actor's handshake response or disconnect request.
func (s *incoming) SendMsg(message any) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	if response := message.(*remote.RemoteMessage).GetConnectResponse(); response != nil {
		member := response.GetMemberId()
		s.interceptor.member.Store(&member)
		s.evicted.Store(response.GetBlocked())
	}
	return s.ServerStream.SendMsg(message)
}
