package link_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/psych-systems/psych-go/internal/cluster/link"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// impostor is a server that a node is made to dial. The test chooses its handshake response.
type impostor struct {
	remote.UnimplementedRemotingServer
	address string
	respond func(remote.Remoting_ReceiveServer) error
	// received counts the handshakes that the node sent.
	received atomic.Int64
	ended    chan struct{}
}

func (i *impostor) Receive(stream remote.Remoting_ReceiveServer) error {
	defer func() { i.ended <- struct{}{} }()
	if _, err := stream.Recv(); err != nil {
		return err
	}
	i.received.Add(1)
	if err := i.respond(stream); err != nil {
		return err
	}
	_, err := stream.Recv() // wait until the node closes the stream or sends its message
	return err
}

// impersonate starts an impostor with the given certificate.
func impersonate(t *testing.T, certificate tls.Certificate, answer func(remote.Remoting_ReceiveServer) error) *impostor {
	t.Helper()
	listener := testenv.Listen(t, attackersHost+":0")
	i := &impostor{address: listener.Addr().String(), respond: answer, ended: make(chan struct{}, 16)}
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{
		Certificates: []tls.Certificate{certificate}, ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS13,
	})))
	remote.RegisterRemotingServer(server, i)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return i
}

func responds(messages ...*remote.RemoteMessage) func(remote.Remoting_ReceiveServer) error {
	return func(stream remote.Remoting_ReceiveServer) error {
		for _, message := range messages {
			if err := stream.Send(message); err != nil {
				return err
			}
		}
		return nil
	}
}

func connectResponse(blocked bool) *remote.RemoteMessage {
	return &remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectResponse{ConnectResponse: &remote.ConnectResponse{MemberId: "c", Blocked: blocked}}}
}

// No response from a dialed peer may crash the node or affect its other peers.
func TestLink_RejectsInvalidResponsesFromDialedPeer(t *testing.T) {
	t.Parallel()
	authority := linktest.NewCA(t)
	a, b := pair(t, authority)
	identity, id := b.find("i", a)
	attacker := newAttacker(t, authority)
	batch := attacker.batch(a.address, id, wrapperspb.String(secretPayload), nil)
	large := &remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectResponse{ConnectResponse: &remote.ConnectResponse{MemberId: strings.Repeat("x", 1<<20)}}}
	certificate := authority.Issue(linktest.Certificate{Node: "c", Hosts: []string{attackersHost}})
	for name, attack := range map[string]struct {
		reason link.Reason
		answer func(remote.Remoting_ReceiveServer) error
	}{
		"a batch as the response":    {link.ReasonOrder, responds(batch)},
		"an empty message":           {link.ReasonOrder, responds(&remote.RemoteMessage{})},
		"an empty response":          {"", responds(&remote.RemoteMessage{MessageType: &remote.RemoteMessage_ConnectResponse{}})},
		"a handshake request":        {link.ReasonOrder, responds(connectRequest("c", attacker.address))},
		"a batch after the response": {link.ReasonOrder, responds(connectResponse(false), batch)},
		"two responses":              {link.ReasonOrder, responds(connectResponse(false), connectResponse(false))},
		"a blocked response":         {link.ReasonEvicted, responds(connectResponse(true))},
		"an oversized response":      {"", responds(large)},
		"an error":                   {"", func(remote.Remoting_ReceiveServer) error { return errors.New("out of order") }},
	} {
		before := a.send(command{Do: "state"})
		impostor := impersonate(t, certificate, attack.answer)
		a.send(command{Do: "tell", Address: impostor.address, Identity: "x", Text: "hello"})
		select {
		case <-impostor.ended:
		case <-time.After(time.Minute):
			t.Fatalf("%s: the node did not dial, or did not end the stream", name)
		}
		if got := b.send(command{Do: "ask", Identity: identity, Text: name}); got.Text != "a:"+name {
			t.Fatalf("%s: the real peer then got %+v", name, got)
		}
		if attack.reason != "" {
			a.until("a refusal of "+name, command{Do: "state"}, func(s response) bool { return s.Refused[attack.reason] > before.Refused[attack.reason] })
		}
	}
	if got := b.send(command{Do: "state"}); got.Lost != 0 {
		t.Errorf("the peer lost its stream %d times", got.Lost)
	}
	if strings.Contains(a.logged.String(), secretPayload) {
		t.Error("the log has what an attacker wrote")
	}
	a.until("a log line with the peer's error", command{Do: "state"}, func(response) bool {
		return strings.Contains(a.logged.String(), "out of order")
	})
}

// A node sends nothing, not even its handshake, to a server without a node certificate for the dialed host.
func TestLink_SendsNothingToUntrustedServer(t *testing.T) {
	t.Parallel()
	authority := linktest.NewCA(t)
	a, b := pair(t, authority)
	identity, _ := b.find("i", a)
	for name, certificate := range map[string]tls.Certificate{
		"another host":      authority.Issue(linktest.Certificate{Node: "c", Hosts: []string{"127.0.0.4"}}),
		"another authority": linktest.NewCA(t).Issue(linktest.Certificate{Node: "c", Hosts: []string{attackersHost}}),
		"a server only":     authority.Issue(linktest.Certificate{Node: "c", Hosts: []string{attackersHost}, Usage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}),
	} {
		before := a.send(command{Do: "state"})
		impostor := impersonate(t, certificate, responds(connectResponse(false)))
		a.send(command{Do: "tell", Address: impostor.address, Identity: "x", Text: "hello"})
		a.until("a refusal of "+name, command{Do: "state"}, func(s response) bool {
			return s.Refused[link.ReasonHandshake] > before.Refused[link.ReasonHandshake] && s.Lost > before.Lost
		})
		if count := impostor.received.Load(); count != 0 {
			t.Errorf("a server with a certificate of %s received %d messages", name, count)
		}
		if got := b.send(command{Do: "ask", Identity: identity, Text: name}); got.Text != "a:"+name {
			t.Fatalf("the real peer then got %+v", got)
		}
	}
}
