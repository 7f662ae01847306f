package oauth

import (
	"net/url"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// address parses a URL that a document, a challenge or a caller names, and refuses
// what must not be asked: any scheme but https (and http where the MCP server
// itself is http), user information, a fragment, and loopback where the MCP server
// is not there itself (RFC 9728 section 7.7).
func (c *Client) address(what, raw string) (*url.URL, error) {
	target, err := url.Parse(raw)
	switch {
	case err != nil || target.Opaque != "" || target.Hostname() == "":
		return nil, unusable("%s is not an absolute URL", what)
	case target.User != nil:
		return nil, unusable("%s must not contain user information", what)
	case strings.Contains(raw, "#"):
		return nil, unusable("%s must not have a fragment", what)
	}
	own, err := url.Parse(c.Resource)
	if err != nil || own.Hostname() == "" {
		return nil, unusable("cannot parse the MCP server's URL")
	}
	switch {
	case target.Scheme != "https" && target.Scheme != "http":
		return nil, unusable("%s has the scheme %s; https is required", what, excerpt(target.Scheme, 32))
	case target.Scheme == "http" && own.Scheme != "http":
		return nil, unusable("%s is %s; plain http is not allowed when the MCP server uses https", what, bare(target))
	case hostname.MayBeLocal(target.Hostname()) && !hostname.MayBeLocal(own.Hostname()):
		return nil, unusable("%s is %s; a loopback address is allowed only if the MCP server is on loopback", what, bare(target))
	}
	return target, nil
}

// bare is a URL as it may be shown: without user information, query and fragment.
func bare(u *url.URL) string { return excerpt(hostname.Origin(u)+u.EscapedPath(), maxShownURL) }

// shown is the same of a URL that was not parsed yet.
func shown(raw string) string {
	if u, err := url.Parse(raw); err == nil && u.Host != "" {
		return bare(u)
	}
	return "an invalid URL"
}
