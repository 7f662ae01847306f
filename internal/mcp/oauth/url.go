package oauth

import (
	"net/url"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// parseEndpoint parses a URL from a document, a challenge or a caller. It rejects user information, fragments
// and schemes other than https. It allows http and loopback only if the MCP server's own URL uses them (RFC
// 9728 section 7.7).
func (c *Client) parseEndpoint(what, raw string) (*url.URL, error) {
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
		return nil, unusable("%s is %s; plain http is not allowed when the MCP server uses https", what, displayURL(target))
	case hostname.MayBeLocal(target.Hostname()) && !hostname.MayBeLocal(own.Hostname()):
		return nil, unusable("%s is %s; a loopback address is allowed only if the MCP server is on loopback", what, displayURL(target))
	}
	return target, nil
}

// displayURL formats a URL for an error or a log, without user information, query and fragment.
func displayURL(u *url.URL) string { return excerpt(hostname.Origin(u)+u.EscapedPath(), maxShownURL) }

// displayRawURL is displayURL for an unparsed URL.
func displayRawURL(raw string) string {
	if u, err := url.Parse(raw); err == nil && u.Host != "" {
		return displayURL(u)
	}
	return "an invalid URL"
}
