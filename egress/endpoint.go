package egress

import (
	"net/netip"
	"net/url"

	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// endpoint is the checker of a model client. It allows only the model's origin, even at a private address.
type endpoint struct {
	origin origin
	// denied is the process-wide DenyHosts, which still applies.
	denied hostSet
}

// ValidEndpoint reports whether a model's base URL has a valid http or https origin.
func ValidEndpoint(baseURL string) bool {
	_, err := newEndpoint(baseURL, nil)
	return err == nil
}

func newEndpoint(baseURL string, denials hostSet) (*endpoint, error) {
	parsed, err := url.Parse(baseURL)
	if err != nil {
		return nil, invalid("the model's base URL is invalid")
	}
	at, err := originOf(parsed)
	if err != nil {
		return nil, invalid("the model's base URL cannot be used: %s", err)
	}
	if denials.matches(at.host) {
		return nil, denied(nil, "the model's host %s is blocked by egress.deny_hosts", at.host)
	}
	return &endpoint{origin: at, denied: denials}, nil
}

// checkOrigin implements [checker].
func (e *endpoint) checkOrigin(to origin) error {
	if to == e.origin {
		return nil
	}
	return denied(nil, "%s is not %s, the only origin that this model client may use", to, e.origin)
}

// blockReason implements [checker].
func (e *endpoint) blockReason(address netip.Addr) string {
	if e.denied.matches(hostname.FromAddr(address)) {
		return deniedAddress
	}
	return ""
}
