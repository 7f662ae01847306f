package egress

import (
	"net/netip"
	"net/url"

	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// endpoint judges for the model: its own origin is open, whatever its addresses
// are, and nothing else is.
type endpoint struct {
	origin origin
	// denied is the process's, and wins here too.
	denied hostSet
}

// ValidEndpoint reports whether a model's base URL has a valid http or https origin.
func ValidEndpoint(baseURL string) bool {
	_, err := newEndpoint(baseURL, nil)
	return err == nil
}

// newEndpoint reads the base URL of a model.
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

// open implements [judge].
func (e *endpoint) open(to origin) error {
	if to == e.origin {
		return nil
	}
	return denied(nil, "%s is not %s, the only origin that this model client may use", to, e.origin)
}

// closed implements [judge].
func (e *endpoint) closed(address netip.Addr) string {
	if e.denied.matches(hostname.FromAddr(address)) {
		return deniedAddress
	}
	return ""
}
