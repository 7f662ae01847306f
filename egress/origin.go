package egress

import (
	"net/url"

	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// origin is a request's scheme, host and port (RFC 6454 section 4). It is canonical, so it can be compared
// with ==.
type origin struct {
	// scheme is http or https.
	scheme string
	host   host
	// port is the URL's port, or the scheme's default if the URL has none.
	port string
}

// originOf returns the origin of a URL. It fails with [failure.EgressDenied] if the URL is invalid or
// unsupported.
func originOf(target *url.URL) (origin, error) {
	destination := origin{scheme: target.Scheme, port: hostname.Port(target)}
	switch destination.scheme {
	case "http", "https":
	case "":
		return origin{}, denied(nil, "the URL has no scheme, such as https")
	default:
		return origin{}, denied(nil, "the URL has the scheme %q; only https and http are supported", destination.scheme)
	}
	if target.User != nil {
		return origin{}, denied(nil, "the URL contains a user name or a password; use a credential instead")
	}
	var err error
	// Also reject a URL whose Opaque field is set. net/http would send that field as the request target, and it could
	// name another host than the one that was checked.
	if destination.host, err = hostname.Parse(target.Hostname()); err != nil || target.Opaque != "" {
		return origin{}, denied(err, "the URL has no valid host")
	}
	return destination, nil
}

// String returns the origin in URL form, without a default port.
func (o origin) String() string { return o.scheme + "://" + o.authority() }

// authority returns the host and port in URL form.
func (o origin) authority() string { return o.host.Authority(o.scheme, o.port) }
