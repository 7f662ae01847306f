package link

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// maxLoggedStatus limits the logged text of a peer's closing status, in bytes.
const maxLoggedStatus = 256

// dial opens a stream to a peer, whose responses are validated too.
func (d *interceptor) dial(
	ctx context.Context, desc *grpc.StreamDesc, connection *grpc.ClientConn, method string, streamer grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if !d.options.Valid() {
		return nil, errInvalid
	}
	opened := &outgoing{interceptor: d, to: connection.Target()}
	// Opening takes several round trips, and the previous stream may report its end during them; see [outgoing.isReplaced].
	d.newest.Store(opened.to, opened)
	forget := func() { d.newest.CompareAndDelete(opened.to, opened) }
	stream, err := streamer(ctx, desc, connection, method, options...)
	if err != nil {
		forget()
		return nil, err
	}
	context.AfterFunc(stream.Context(), forget)
	opened.ClientStream = stream
	return opened, nil
}

// outgoing wraps a stream to a peer. One goroutine reads it, and one writes it.
type outgoing struct {
	grpc.ClientStream
	interceptor *interceptor
	to          string
	// connected is set once the peer has responded to the handshake.
	connected bool
}

// RecvMsg accepts only a handshake response, followed by a disconnect request.
func (s *outgoing) RecvMsg(into any) error {
	if err := s.ClientStream.RecvMsg(into); err != nil {
		s.logClose(err)
		if s.isReplaced() {
			// When a stream ends with any error but EOF, Proto.Actor closes its current stream to that address. Here that is
			// the replacement, whose error would then close the next one, and so on.
			return io.EOF
		}
		return err
	}
	message, ok := into.(*remote.RemoteMessage)
	switch {
	case ok && !s.connected && message.GetConnectResponse() != nil:
		s.connected = true
		if message.GetConnectResponse().GetBlocked() {
			return s.interceptor.rejected(reject(ReasonEvicted, "the peer has evicted this node"), s.to)
		}
		return nil
	case ok && s.connected && message.GetDisconnectRequest() != nil:
		return nil
	}
	return s.interceptor.rejected(reject(ReasonOrder, "expected only a handshake response or a disconnect from the peer"), s.to)
}

// isReplaced reports whether a later stream to the same peer is open, or is being opened.
func (s *outgoing) isReplaced() bool {
	newest, found := s.interceptor.newest.Load(s.to)
	return found && newest != s
}

// logClose logs why a peer closed the stream. A rejection indicates a problem on this node, and Proto.Actor
// does not report it.
func (s *outgoing) logClose(err error) {
	closing, ok := status.FromError(err)
	if errors.Is(err, io.EOF) || !ok || closing.Code() == codes.Canceled {
		return // a clean close, or canceled by this node
	}
	text := closing.Message()
	s.interceptor.logger.Warn("stream to peer closed",
		zap.String("peer", s.to), zap.Stringer("code", closing.Code()), zap.String("why", text[:min(len(text), maxLoggedStatus)]))
}

// SendMsg drops messages that the peer would reject, so that they do not close the stream. Their senders get
// no response.
func (s *outgoing) SendMsg(message any) error {
	batch := message.(*remote.RemoteMessage).GetMessageBatch()
	if batch == nil {
		return s.ClientStream.SendMsg(message)
	}
	if !s.interceptor.options.Valid() {
		return nil
	}
	batch.Envelopes = slices.DeleteFunc(batch.Envelopes, func(envelope *remote.MessageEnvelope) bool {
		why := s.interceptor.dropReason(batch, envelope)
		if why != "" {
			s.interceptor.logger.Error("a message to a peer was not sent: "+why,
				zap.String("peer", s.to), zap.String("type", batch.GetTypeNames()[envelope.GetTypeId()]), zap.Int("bytes", len(envelope.GetMessageData())))
		}
		return why != ""
	})
	if len(batch.Envelopes) == 0 {
		return nil
	}
	// Record the requests before sending, so that their responses are accepted.
	for _, sender := range batch.GetSenders() {
		if isFuture(sender.GetId()) {
			s.interceptor.pending.add(sender.GetId(), s.to)
		}
	}
	return s.ClientStream.SendMsg(message)
}

// dropReason returns why an outgoing message, or the response to it, would be rejected. It returns "" if the
// message may be sent.
func (d *interceptor) dropReason(batch *remote.MessageBatch, envelope *remote.MessageEnvelope) string {
	kind, known := d.kinds[batch.GetTypeNames()[envelope.GetTypeId()]]
	if !known {
		return "peers do not accept its type"
	}
	if len(envelope.GetMessageData()) > d.options.MaxMessage {
		return "it is too large"
	}
	if checkHeader(envelope.GetMessageHeader()) != nil {
		return "its header is too large"
	}
	if sender := envelope.GetSender(); sender != 0 && d.classOf(batch.GetSenders()[sender-1].GetId())&(toFuture|toActor) == 0 {
		return "peers may not address its sender"
	}
	if kind.message == watchType {
		var watch actor.Watch
		if proto.Unmarshal(envelope.GetMessageData(), &watch) != nil || d.classOf(watch.GetWatcher().GetId())&toActor == 0 {
			return "peers may not address its watcher"
		}
	}
	return ""
}

// watchType is the type of actor.Watch. A peer that receives one later sends a message back to the local
// watcher.
var watchType = typeOf(&actor.Watch{})
