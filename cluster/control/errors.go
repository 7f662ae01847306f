package control

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
)

// Unreachable means that a node did not respond. The request may have arrived, but a retry
// is safe.
type Unreachable struct {
	// Address is the address that was dialed.
	Address string
	// Reason describes the cause.
	Reason string
	cause  error
}

func (e *Unreachable) Error() string {
	return "the node at " + e.Address + " cannot be reached: " + e.Reason
}

// Unwrap returns the underlying cause, or nil.
func (e *Unreachable) Unwrap() error { return e.cause }

// Refused means that one side rejected the other's certificate. Retrying does not help.
type Refused struct {
	// Address is the address that was dialed.
	Address string
	// Reason describes the cause.
	Reason string
	cause  error
}

func (e *Refused) Error() string {
	return "cannot connect to the node at " + e.Address + ": " + e.Reason
}

// Unwrap returns the underlying cause, or nil.
func (e *Refused) Unwrap() error { return e.cause }

// NotANode means that a response did not come from a control endpoint.
type NotANode struct {
	// Address is the address that was dialed.
	Address string
	// Reason describes the cause.
	Reason string
}

func (e *NotANode) Error() string {
	return "the server at " + e.Address + " is not a node: " + e.Reason
}

// classify converts a connection error to a [Refused], [NotANode] or [Unreachable].
func classify(address string, err error) error {
	var (
		host        x509.HostnameError
		unknown     x509.UnknownAuthorityError
		invalid     x509.CertificateInvalidError
		verify      *tls.CertificateVerificationError
		record      tls.RecordHeaderError
		broken      *net.OpError
		remoteAlert = errors.As(err, &broken) && broken.Op == "remote error"
	)
	switch {
	case remoteAlert:
		return &Refused{address, "it rejected the client certificate (" + rootMessage(broken.Err) + ")", err}
	case errors.As(err, &host):
		return &Refused{address, "its certificate does not name this address", err}
	case errors.As(err, &unknown):
		return &Refused{address, "its certificate is signed by an unknown authority", err}
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return &Refused{address, "its certificate has expired, or is not valid yet", err}
	case errors.As(err, &verify):
		return &Refused{address, "its certificate is not a valid node certificate", err}
	case errors.As(err, &record):
		return &NotANode{address, "it does not use TLS"}
	}
	return &Unreachable{address, reasonOf(err), err}
}

// reasonOf describes a network error for users.
func reasonOf(err error) string {
	var system syscall.Errno
	var name *net.DNSError
	switch {
	case errors.Is(err, context.Canceled):
		return "the request was cancelled"
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return "the connection timed out"
	case errors.As(err, &name):
		return "the name " + name.Name + " cannot be resolved"
	case errors.As(err, &system):
		return system.Error()
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "it closed the connection"
	}
	return rootMessage(err)
}

// rootMessage returns the message of the innermost wrapped error.
func rootMessage(err error) string {
	for inner := errors.Unwrap(err); inner != nil; inner = errors.Unwrap(err) {
		err = inner
	}
	return strings.TrimRight(err.Error(), ": ")
}
