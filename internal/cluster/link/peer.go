package link

import (
	"crypto/sha256"
	"crypto/x509"
	"net"
	"strconv"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
)

const (
	// Length limits, in bytes.
	maxAddress = 262
	maxID      = 512
	maxSystem  = 128
)

// peer is the client of an accepted stream.
type peer struct {
	certificate *x509.Certificate
	// remote is the connection's source address, for logs.
	remote string
	// address is its advertised address, or "" before the handshake.
	address string
}

// key identifies a peer by its public key.
func (p *peer) key() [sha256.Size]byte { return sha256.Sum256(p.certificate.RawSubjectPublicKeyInfo) }

// handshake validates a peer's first message and records its address.
func (p *peer) handshake(message *remote.RemoteMessage) *refusal {
	request := message.GetConnectRequest().GetServerConnection()
	if request == nil {
		return reject(ReasonOrder, "a stream must start with a node handshake")
	}
	// A newer Proto.Actor has another name for the field SystemId, so it is read by its number.
	fields := request.ProtoReflect()
	system := fields.Get(fields.Descriptor().Fields().ByNumber(1)).String()
	host, port, err := net.SplitHostPort(request.GetAddress())
	number, portErr := strconv.ParseUint(port, 10, 16)
	switch {
	case system == "" || len(system) > maxSystem:
		return reject(ReasonMalformed, "the handshake must include the node's system ID")
	case err != nil || portErr != nil || number == 0 || len(request.GetAddress()) > maxAddress:
		return reject(ReasonAddress, "the handshake must include the node's address as HOST:PORT")
	case p.certificate.VerifyHostname(host) != nil:
		return reject(ReasonAddress, "the peer's certificate does not cover the address in its handshake")
	}
	p.address = request.GetAddress()
	return nil
}

// owns verifies that an actor named in a message is at the peer's address.
func (p *peer) owns(pid *actor.PID, what string) *refusal {
	switch {
	case pid.GetId() == "" || len(pid.GetId()) > maxID:
		return reject(ReasonContent, "%s needs an id", what)
	case pid.GetAddress() != p.address:
		return reject(ReasonSender, "%s is not at the address of the peer", what)
	}
	return nil
}
