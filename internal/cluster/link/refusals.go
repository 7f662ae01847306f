package link

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Reason is why a message or connection was rejected.
type Reason string

const (
	// ReasonHandshake means that a peer's certificate is not trusted, or that it does not use TLS.
	ReasonHandshake Reason = "handshake"
	// ReasonMethod means a gRPC method that nodes do not call.
	ReasonMethod Reason = "method"
	// ReasonStreams means that a peer has too many concurrent streams.
	ReasonStreams Reason = "streams"
	// ReasonOrder means a message out of order, such as one before the handshake.
	ReasonOrder Reason = "order"
	// ReasonAddress means that a peer's certificate does not cover its advertised address.
	ReasonAddress Reason = "address"
	// ReasonEvicted means that an evicted member reconnected with its old ID.
	ReasonEvicted Reason = "evicted"
	// ReasonMalformed means an inconsistent or undecodable batch.
	ReasonMalformed Reason = "malformed"
	// ReasonSize means that a message, batch or header is too large.
	ReasonSize Reason = "size"
	// ReasonType means a message type that peers may not send.
	ReasonType Reason = "type"
	// ReasonTarget means that the target actor may not receive the message from a peer.
	ReasonTarget Reason = "target"
	// ReasonSender means that a message names a sender or watcher that is not on the peer.
	ReasonSender Reason = "sender"
	// ReasonContent means an undecodable or invalid payload.
	ReasonContent Reason = "content"
	// ReasonInternal means that this node panicked while handling a message.
	ReasonInternal Reason = "internal"
)

// codeOf returns the status code that closes the stream.
func codeOf(reason Reason) codes.Code {
	switch reason {
	case ReasonMalformed, ReasonContent, ReasonOrder:
		return codes.InvalidArgument
	case ReasonSize, ReasonStreams:
		return codes.ResourceExhausted
	case ReasonEvicted:
		return codes.FailedPrecondition
	case ReasonInternal:
		return codes.Internal
	default:
		return codes.PermissionDenied
	}
}

// refusal describes one rejection. Its message contains no peer-supplied text except a type name.
type refusal struct {
	reason  Reason
	message string
}

func reject(reason Reason, format string, arguments ...any) *refusal {
	return &refusal{reason, fmt.Sprintf(format, arguments...)}
}

func (r *refusal) status() error { return status.Error(codeOf(r.reason), r.message) }

// Refusals counts rejections by reason. The zero value is ready to use, and it is safe for concurrent use.
type Refusals struct {
	mu     sync.Mutex
	counts map[Reason]uint64
}

// Counts returns how often each reason occurred since the start.
func (r *Refusals) Counts() map[Reason]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.counts)
}

func (r *Refusals) count(reason Reason) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[Reason]uint64{}
	}
	r.counts[reason]++
}

// rateLimited logs each message a few times per minute, so that a peer cannot fill the disk.
func rateLimited(logger *zap.Logger) *zap.Logger {
	return logger.WithOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		return zapcore.NewSamplerWithOptions(core, time.Minute, 5, 0)
	}))
}
