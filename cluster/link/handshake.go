package link

import (
	"context"
	"net"

	"go.uber.org/zap"
	"google.golang.org/grpc/credentials"

	"github.com/psych-systems/psych-go/cluster/mutualtls"
)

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
