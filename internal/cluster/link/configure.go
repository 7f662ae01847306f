package link

import (
	"context"
	"net"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/remote"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"github.com/psych-systems/psych-go/cluster/mutualtls"
)

const (
	// maxCallHeaderBytes limits the header of a gRPC call.
	maxCallHeaderBytes = 16 << 10
	// maxResponseBytes limits a message that a peer sends back on a stream.
	maxResponseBytes = 16 << 10
	// connectTimeout limits a handshake.
	connectTimeout = 5 * time.Second
	// A silent peer is pinged after keepaliveInterval and must respond within keepaliveTimeout. Until then,
	// messages to a dead peer accumulate in memory.
	keepaliveInterval = 10 * time.Second
	keepaliveTimeout  = 5 * time.Second
	// idleTimeout closes a connection that has no stream.
	idleTimeout = time.Minute
	// queueSize is the initial capacity of the message queue for one peer.
	queueSize = 1024
)

// Configure returns the configuration for Proto.Actor's remote package. It fails with [failure.SpecInvalid]
// for invalid options or files.
func Configure(o Options) (*remote.Config, error) {
	options, err := o.resolve()
	if err != nil {
		return nil, err
	}
	keeper, err := mutualtls.Open(options.TLS, func(err error) {
		options.Logger.Error("cannot reload the certificate; keeping the current one", zap.Error(err))
		if options.ReloadFailed != nil {
			options.ReloadFailed(err)
		}
	})
	if err != nil {
		return nil, err
	}
	if err := keeper.Covers(options.host); err != nil {
		return nil, err
	}
	checks := newInterceptor(options)
	secured := handshakes{checks, keeper}
	config := remote.Configure(bracketed(options.listenHost), options.port,
		remote.WithAdvertisedHost(options.Advertise),
		remote.WithServerOptions(
			grpc.Creds(secured), grpc.ConnectionTimeout(connectTimeout),
			grpc.StreamInterceptor(checks.stream), grpc.UnaryInterceptor(checks.call),
			grpc.MaxRecvMsgSize(maxBatchBytes), grpc.MaxHeaderListSize(maxCallHeaderBytes), grpc.MaxConcurrentStreams(maxStreams),
			grpc.KeepaliveParams(keepalive.ServerParameters{
				MaxConnectionIdle: idleTimeout,
				Time:              keepaliveInterval,
				Timeout:           keepaliveTimeout,
			}),
			grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: keepaliveInterval / 2, PermitWithoutStream: true}),
		),
		remote.WithDialOptions(
			grpc.WithTransportCredentials(secured), grpc.WithNoProxy(), grpc.WithDisableServiceConfig(), grpc.WithDisableRetry(),
			grpc.WithStreamInterceptor(checks.dial), grpc.WithMaxHeaderListSize(maxCallHeaderBytes),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes), grpc.MaxCallSendMsgSize(maxBatchBytes)),
			grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveInterval, Timeout: keepaliveTimeout}),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: connectTimeout}),
		),
		// A batch of maximum-size messages must fit in maxBatchBytes.
		remote.WithEndpointWriterBatchSize(min(maxEntries, maxBatchBytes/(options.MaxMessage+messageOverhead))),
		remote.WithEndpointWriterQueueSize(queueSize),
	)
	// After each failed attempt Proto.Actor sleeps, blocking all messages to the peer, and leaks a connection.
	// With one attempt it reports the peer as terminated, and dials again for the next message.
	config.MaxRetryCount = 1
	return config, nil
}

// bracketed puts an IPv6 address in brackets, because Proto.Actor just appends ":port".
func bracketed(host string) string {
	if strings.Contains(host, ":") {
		return "[" + host + "]"
	}
	return host
}

// handshakes implements gRPC transport credentials. Each connection uses the node's current certificate, and
// failed handshakes are counted.
type handshakes struct {
	interceptor *interceptor
	keeper      *mutualtls.Keeper
}

// ClientHandshake requires the peer's certificate to cover the dialed host.
func (h handshakes) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	host, _, err := net.SplitHostPort(authority)
	if err != nil {
		host = authority
	}
	secured, info, err := credentials.NewTLS(h.keeper.Client(host)).ClientHandshake(ctx, authority, raw)
	if err != nil {
		h.rejected(authority, err)
	}
	return secured, info, err
}

// ServerHandshake requires a node certificate from the peer.
func (h handshakes) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secured, info, err := credentials.NewTLS(h.keeper.Server()).ServerHandshake(raw)
	if err != nil {
		h.rejected(raw.RemoteAddr().String(), err)
	}
	return secured, info, err
}

// rejected counts and logs a failed handshake, which Proto.Actor does not report.
func (h handshakes) rejected(peer string, err error) {
	h.interceptor.options.Refusals.count(ReasonHandshake)
	h.interceptor.logger.Warn("handshake between nodes failed", zap.String("peer", peer), zap.Error(err))
}

// Info implements [credentials.TransportCredentials].
func (h handshakes) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone returns h, which has no per-connection state.
func (h handshakes) Clone() credentials.TransportCredentials { return h }

// OverrideServerName does nothing: the server name is always the dialed host.
func (h handshakes) OverrideServerName(string) error { return nil }
