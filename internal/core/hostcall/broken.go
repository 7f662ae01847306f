package hostcall

import (
	"io"
	"net"
	"net/url"
	"regexp"
	"slices"
	"syscall"
)

// brokenErrors are the errors with which a connection ends in the middle of an exchange. io.EOF is not among them,
// because it is also the normal end of a file.
var brokenErrors = []error{io.ErrUnexpectedEOF, net.ErrClosed, syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EPIPE}

// brokenHTTP matches the errors of net/http for a response that did not arrive. Their types are not exported.
var brokenHTTP = regexp.MustCompile(
	`^(stream error: stream ID |connection error: [A-Z_]+$|http2: (server sent GOAWAY|client connection (lost|force closed)|timeout))` +
		`|HTTP/1.x transport connection broken|^http: server closed idle connection`)

// hasBrokenConnection reports whether err or one of its causes means that a connection broke after a request may have
// been sent. A failed dial or DNS lookup does not count, because nothing was sent then. inRequest means that err is a
// cause of an HTTP client's error.
func hasBrokenConnection(err error, inRequest bool) bool {
	switch cause := err.(type) { //nolint:errorlint // this function walks the chain itself, in order to stop at a dial
	case nil, *net.DNSError:
		return false
	case *net.OpError:
		return !slices.Contains([]string{"dial", "listen", "proxyconnect", "socks connect", "remote error"}, cause.Op)
	case *url.Error:
		return cause.Op != "parse" && hasBrokenConnection(cause.Err, true)
	}
	if slices.ContainsFunc(brokenErrors, func(broken error) bool { return err == broken }) { //nolint:errorlint // as above
		return true
	}
	if inRequest && err == io.EOF { //nolint:errorlint // as above
		return true
	}
	if brokenHTTP.MatchString(err.Error()) {
		return true
	}
	switch wrapper := err.(type) { //nolint:errorlint // as above
	case interface{ Unwrap() error }:
		return hasBrokenConnection(wrapper.Unwrap(), inRequest)
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(wrapper.Unwrap(), func(cause error) bool { return hasBrokenConnection(cause, inRequest) })
	default:
		return false
	}
}
