package link

import (
	"cmp"
	"net"
	"strconv"
	"strings"

	"go.uber.org/zap"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/failure"
)

const (
	// messageOverhead is the allowance for a message's names and header.
	messageOverhead = 16 << 10
	// defaultMaxMessage is the default of [Options.MaxMessage].
	defaultMaxMessage = 256<<10 + messageOverhead
	// maxBatchBytes limits one gRPC message, which carries a batch of actor messages.
	maxBatchBytes = 64 << 20
)

// TLS names a node's PEM files; see [mutualtls.Files].
type TLS = mutualtls.Files

// Options configures a node's transport.
type Options struct {
	// Listen is the HOST:PORT to listen on. The port must not be 0, because peers must know it.
	Listen string
	// Advertise is the HOST:PORT that peers dial, and defaults to Listen. The host must be a name or an IPv4
	// address that the certificate covers.
	Advertise string
	// TLS names the node's certificate and key, and the cluster's CA.
	TLS TLS
	// Types lists the messages that peers may send in addition to Proto.Actor's own. All nodes must know a
	// type before any node sends it.
	Types []protoreflect.FullName
	// Targets reports whether peers may address a local actor that the placement actor did not start. It is
	// called for each message; nil allows none.
	Targets func(id string) bool
	// Kinds lists the actor kinds that peers may activate. Nil allows all except Proto.Actor's own.
	Kinds []string
	// MaxMessage limits one message, in bytes; 0 means 272 KiB. It must be the same on all nodes.
	MaxMessage int
	// Valid reports whether the node may communicate. While it is false, incoming and outgoing messages are
	// dropped. It is called for each batch; nil means always valid.
	Valid func() bool
	// Refusals, if not nil, counts rejected messages and connections.
	Refusals *Refusals
	// ReloadFailed, if not nil, is called once for each change after which the TLS files cannot be loaded.
	ReloadFailed func(error)
	// Logger receives a few rejections per minute; nil disables logging.
	Logger *zap.Logger
}

// resolvedOptions is Options with defaults applied and addresses parsed.
type resolvedOptions struct {
	Options
	listenHost, host string
	port             int
}

// resolve validates the options and applies defaults.
func (o Options) resolve() (resolvedOptions, error) {
	c := resolvedOptions{Options: o}
	c.Advertise = cmp.Or(o.Advertise, o.Listen)
	var err error
	if c.listenHost, c.port, err = split("listens on", o.Listen); err != nil {
		return c, err
	}
	if c.host, _, err = split("advertises", c.Advertise); err != nil {
		return c, err
	}
	ip := net.ParseIP(c.host)
	switch {
	case c.host == "" || (ip != nil && ip.IsUnspecified()):
		return c, invalid("the node listens on all addresses (" + strconv.Quote(o.Listen) + "): set the address to advertise")
	case strings.Contains(c.host, ":"):
		return c, invalid("Proto.Actor cannot dial the IPv6 address " + strconv.Quote(c.Advertise) + ": advertise a host name")
	case o.MaxMessage < 0 || o.MaxMessage > maxBatchBytes/2:
		return c, invalid("the maximum message size must be between 1 byte and 32 MiB, not " + strconv.Itoa(o.MaxMessage) + " bytes")
	}
	for _, name := range o.Types {
		if isProtoActorType(string(name)) {
			return c, invalid("peers may not send Proto.Actor's own messages: " + string(name))
		}
		if _, err := protoregistry.GlobalTypes.FindMessageByName(name); err != nil {
			return c, invalid("no message type named " + strconv.Quote(string(name)) + " is registered in this program")
		}
	}
	c.MaxMessage = cmp.Or(o.MaxMessage, defaultMaxMessage)
	c.Refusals = cmp.Or(o.Refusals, new(Refusals))
	c.Logger = cmp.Or(o.Logger, zap.NewNop())
	if o.Valid == nil {
		c.Valid = func() bool { return true }
	}
	if o.Targets == nil {
		c.Targets = func(string) bool { return false }
	}
	return c, nil
}

func split(what, address string) (host string, port int, err error) {
	host, written, err := net.SplitHostPort(address)
	if err == nil {
		port, err = strconv.Atoi(written)
	}
	if err != nil || port < 1 || port > 65535 {
		return "", 0, failure.New(failure.KindSpecInvalid, "the address that the node "+what+" must be HOST:PORT with a port from 1 to 65535, not "+strconv.Quote(address), err)
	}
	return host, port, nil
}

func invalid(message string) error { return failure.New(failure.KindSpecInvalid, message, nil) }
