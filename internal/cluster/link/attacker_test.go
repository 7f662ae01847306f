package link_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// attacker has a cluster certificate and uses gRPC directly, to send what Proto.Actor never would.
type attacker struct {
	t         *testing.T
	authority *linktest.CA
	identity  tls.Certificate
	// address is where the attacker listens. No attack may succeed in making a node connect to it.
	address string
	visits  atomic.Int64
}

const attackersHost = "127.0.0.3"

func newAttacker(t *testing.T, authority *linktest.CA) *attacker {
	t.Helper()
	listener := testenv.Listen(t, attackersHost+":0")
	a := &attacker{t: t, authority: authority, address: listener.Addr().String()}
	a.identity = authority.Issue(linktest.Certificate{Node: "c", Hosts: []string{attackersHost}})
	go func() {
		for {
			connection, err := listener.Accept()
			if err != nil {
				return // the test has ended
			}
			a.visits.Add(1)
			connection.Close()
		}
	}()
	return a
}

// connect opens a TLS connection to a node, with any additional dial options.
func (a *attacker) connect(to string, options ...grpc.DialOption) *grpc.ClientConn {
	a.t.Helper()
	host, _, err := net.SplitHostPort(to)
	if err != nil {
		a.t.Fatal(err)
	}
	config := &tls.Config{RootCAs: a.authority.Pool(), ServerName: host, MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{a.identity}}
	options = append(options, grpc.WithTransportCredentials(credentials.NewTLS(config)), grpc.WithNoProxy())
	connection, err := grpc.NewClient("passthrough:///"+to, options...)
	if err != nil {
		a.t.Fatal(err)
	}
	a.t.Cleanup(func() { connection.Close() })
	return connection
}

// stream opens a stream and completes the handshake.
func (a *attacker) stream(ctx context.Context, to string) remote.Remoting_ReceiveClient {
	a.t.Helper()
	stream, err := remote.NewRemotingClient(a.connect(to)).Receive(ctx)
	if err != nil {
		a.t.Fatal(err)
	}
	if err := stream.Send(connectRequest("c", a.address)); err != nil {
		a.t.Fatal(err)
	}
	if answered, err := stream.Recv(); err != nil || answered.GetConnectResponse() == nil {
		a.t.Fatalf("handshake with a valid certificate = %v, %v", answered, err)
	}
	return stream
}

// closeStatus waits for the node to close a stream and returns the status, which must not contain
// secretPayload.
func closeStatus(t *testing.T, stream remote.Remoting_ReceiveClient) error {
	t.Helper()
	for {
		message, err := stream.Recv()
		if err != nil {
			if strings.Contains(err.Error(), secretPayload) {
				t.Errorf("the status contains the payload: %v", err)
			}
			return err
		}
		t.Errorf("the node answered with %v", message)
	}
}

// sends returns an attack that sends messages after a valid handshake.
func sends(messages ...*remote.RemoteMessage) func(*attacker, string) error {
	return func(a *attacker, to string) error {
		ctx, cancel := context.WithTimeout(a.t.Context(), 20*time.Second)
		defer cancel()
		stream := a.stream(ctx, to)
		for _, message := range messages {
			if err := stream.Send(message); err != nil && !errors.Is(err, io.EOF) {
				return err
			}
		}
		return closeStatus(a.t, stream)
	}
}

// opens returns an attack that sends a message instead of the handshake.
func opens(message *remote.RemoteMessage) func(*attacker, string) error {
	return func(a *attacker, to string) error {
		ctx, cancel := context.WithTimeout(a.t.Context(), 20*time.Second)
		defer cancel()
		stream, err := remote.NewRemotingClient(a.connect(to)).Receive(ctx)
		if err != nil {
			return err
		}
		if err := stream.Send(message); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		return closeStatus(a.t, stream)
	}
}

// batch returns a valid batch of one message, modified by corrupt if that is not nil.
func (a *attacker) batch(node, target string, message proto.Message, corrupt func(*remote.MessageBatch)) *remote.RemoteMessage {
	raw, err := proto.Marshal(message)
	if err != nil {
		a.t.Fatal(err)
	}
	made := &remote.MessageBatch{
		TypeNames: []string{string(proto.MessageName(message))},
		Targets:   []*actor.PID{{Address: node, Id: target}},
		Senders:   []*actor.PID{{Address: a.address, Id: "future$1"}},
		Envelopes: []*remote.MessageEnvelope{{MessageData: raw, Sender: 1}},
	}
	if corrupt != nil {
		corrupt(made)
	}
	return &remote.RemoteMessage{MessageType: &remote.RemoteMessage_MessageBatch{MessageBatch: made}}
}

func connectRequest(system, address string) *remote.RemoteMessage {
	return &remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectRequest{ConnectRequest: &remote.ConnectRequest{
		ConnectionType: &remote.ConnectRequest_ServerConnection{ServerConnection: &remote.ServerConnection{SystemId: system, Address: address}},
	}}}
}

// rawBytes is a codec that sends bytes unchanged and discards what it receives.
type rawBytes struct{}

func (rawBytes) Marshal(v any) ([]byte, error) { return v.([]byte), nil }

func (rawBytes) Unmarshal([]byte, any) error { return nil }

func (rawBytes) Name() string { return "proto" }

// raw returns an attack that sends bytes that are not a protobuf message.
func raw(data []byte) func(*attacker, string) error {
	return func(a *attacker, to string) error {
		ctx, cancel := context.WithTimeout(a.t.Context(), 20*time.Second)
		defer cancel()
		stream, err := a.connect(to, grpc.WithDefaultCallOptions(grpc.ForceCodec(rawBytes{}))).
			NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/remote.Remoting/Receive")
		if err != nil {
			return err
		}
		if err := stream.SendMsg(data); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		return stream.RecvMsg(new([]byte))
	}
}

func isCode(err error, wanted ...codes.Code) bool {
	for _, code := range wanted {
		if status.Code(err) == code {
			return true
		}
	}
	return false
}
