package oauth

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/messages"
)

// maxServers limits how many of a resource's authorization servers are considered if the Spec names no issuer.
const maxServers = 4

const (
	resourceWellKnown = "/.well-known/oauth-protected-resource"
	// resourceMetadata names the document in errors.
	resourceMetadata = "the MCP server's resource metadata"
)

// ProtectedResource is an MCP server's validated metadata (RFC 9728).
type ProtectedResource struct {
	// Resource is the resource identifier, which requests repeat verbatim (RFC 8707).
	Resource string
	// Servers are the issuers of its authorization servers, as listed.
	Servers []string
	// Scopes is scopes_supported, or nil if absent.
	Scopes []string
	// From is the URL that the document was found at.
	From string
}

// resourceCandidate is a possible location of a resource's metadata.
type resourceCandidate struct {
	url string
	// root marks the well-known location without a path, whose document may describe the whole origin.
	root bool
	// guessed marks the location without the URL's query, which RFC 9728 does not specify. It may hold a web page or
	// another resource's document, so the root is still tried after an unusable one.
	guessed bool
}

// DiscoverResource fetches the MCP server's metadata (RFC 9728 section 3) from the
// challenge's URL, or else from the well-known location for its path and then for its
// root.
//
// absent is true only if the challenge has no URL and every location returns 404 or 410;
// see [Client.LegacyServer]. Any other failure is an error.
func (c *Client) DiscoverResource(ctx context.Context, challenge Challenge) (resource ProtectedResource, absent bool, err error) {
	defer c.maskKeys(&err)
	own, err := url.Parse(c.Resource)
	if err != nil || own.Host == "" {
		return ProtectedResource{}, false, unusable("cannot parse the MCP server's URL")
	}
	named := challenge.ResourceMetadata()
	candidates := resourceCandidates(own)
	if named != "" {
		if absolute, err := own.Parse(named); err == nil && strings.HasPrefix(named, "/") {
			named = absolute.String()
		}
		root := named == candidates[len(candidates)-1].url
		candidates = []resourceCandidate{{url: named, root: root}}
	}
	var first error
	for _, candidate := range candidates {
		if _, err := c.parseEndpoint(resourceMetadata, candidate.url); err != nil {
			return ProtectedResource{}, false, err
		}
		got, err := c.get(ctx, resourceMetadata, candidate.url, nil)
		switch {
		case err != nil:
			return ProtectedResource{}, false, err
		case got.ok():
			resource, err = readResource(got, candidate, c.Resource)
			if err != nil && c.Override.Resource != nil {
				// The check keeps a server from obtaining a token for another resource. It cannot do that if
				// the operator's value is sent instead of the document's.
				resource, err = parseResource(got, candidate.url)
				resource.Resource = cmp.Or(*c.Override.Resource, c.Resource)
			}
			if err == nil || !candidate.guessed {
				return resource, false, err
			}
			first = err
		case got.transient() || got.status < 400:
			return ProtectedResource{}, false, got.statusError(resourceMetadata, candidate.url)
		case got.demandsCredential() && named == "" && first == nil:
			first = unusable("%v%s", got.statusError(resourceMetadata, candidate.url), mayNeedKey)
		case !got.notFound() && first == nil:
			first = got.statusError(resourceMetadata, candidate.url)
		}
	}
	if first == nil && named != "" {
		first = unusable("the MCP server's resource metadata was not found at %s", displayRawURL(named)).withAdvice(setInConfiguration("issuer"))
	}
	return ProtectedResource{}, first == nil, first
}

// resourceCandidates returns the well-known locations, most specific first. A trailing slash is dropped only
// if it is the whole path (RFC 9728 section 3.1). If the URL has a query, the location without it is tried too.
func resourceCandidates(own *url.URL) []resourceCandidate {
	origin := own.Scheme + "://" + own.Host
	root := resourceCandidate{url: origin + resourceWellKnown, root: true}
	path := own.EscapedPath()
	if path == "/" {
		path = ""
	}
	var candidates []resourceCandidate
	if own.RawQuery != "" {
		candidates = append(candidates, resourceCandidate{url: root.url + path + "?" + own.RawQuery})
	}
	if path != "" {
		candidates = append(candidates, resourceCandidate{url: root.url + path, guessed: own.RawQuery != ""})
	}
	return append(candidates, root)
}

// readResource parses resource metadata and checks that it describes the MCP server's URL (RFC 9728 section
// 3.3).
func readResource(got reply, candidate resourceCandidate, own string) (ProtectedResource, error) {
	const advice = "; to use it anyway, set resource under authorization in the configuration"
	resource, err := parseResource(got, candidate.url)
	switch advertised := resource.Resource; {
	case err != nil:
		return ProtectedResource{}, err
	case advertised == "":
		return ProtectedResource{}, unusable("%s at %s has no resource field", resourceMetadata, displayRawURL(candidate.url)).withAdvice(advice)
	case !candidate.mayDescribe(advertised, own):
		return ProtectedResource{}, unusable("%s at %s describes %s, expected %s",
			resourceMetadata, displayRawURL(candidate.url), identifier(advertised), identifier(own)).withAdvice(advice)
	}
	return resource, nil
}

// mayDescribe reports whether the document at this location may name the advertised resource for the server at own.
// Many servers take options in the query, such as ?toolsets=logs, and publish one document for all of them, so the
// resource may lack the query. The root document may also describe the whole origin.
func (c resourceCandidate) mayDescribe(advertised, own string) bool {
	withoutQuery, _, _ := strings.Cut(own, "?")
	if sameResource(advertised, own) || sameResource(advertised, withoutQuery) {
		return true
	}
	return c.root && sameResource(advertised, originOnly(own))
}

func parseResource(got reply, from string) (ProtectedResource, error) {
	document, err := got.document(resourceMetadata, from)
	if err != nil {
		return ProtectedResource{}, err
	}
	return ProtectedResource{
		Resource: document.text("resource"),
		Servers:  document.list("authorization_servers"),
		Scopes:   scopeTokens(document.list("scopes_supported")),
		From:     from,
	}, nil
}

func (a reply) document(what, where string) (members, error) {
	if read, ok := decode(a.body); ok {
		return read, nil
	}
	if a.isHTML() {
		return nil, temporary(nil, "%s at %s returned HTML instead of JSON", what, displayRawURL(where))
	}
	return nil, unusable("%s at %s is not a JSON object", what, displayRawURL(where))
}

func (a reply) statusError(what, where string) error {
	status := strings.TrimSpace(http.StatusText(a.status))
	if a.transient() {
		err := temporary(nil, "%s at %s returned %d %s", what, displayRawURL(where), a.status, status)
		err.RetryAfter = a.retryAfter()
		return err
	}
	return unusable("%s at %s returned %d %s", what, displayRawURL(where), a.status, status)
}

// sameResource compares two resource identifiers in canonical form, which normalizes the case of scheme and
// host, default ports, empty paths and unnecessary escapes. A trailing slash and a query are significant.
func sameResource(a, b string) bool {
	if a == b {
		return true
	}
	canonicalA, errA := messages.CanonicalURL(a)
	canonicalB, errB := messages.CanonicalURL(b)
	return errA == nil && errB == nil && canonicalA == canonicalB
}

func originOnly(raw string) string {
	u, err := url.Parse(raw)
	if err != nil {
		return ""
	}
	return u.Scheme + "://" + u.Host
}

// identifier quotes a resource or issuer for an error message. It omits user information. It mentions a query
// without showing it, because the query may be the only difference between two identifiers.
func identifier(raw string) string {
	before, _, query := strings.Cut(raw, "?")
	if scheme, rest, found := strings.Cut(before, "://"); found {
		host, path, slash := strings.Cut(rest, "/")
		if at := strings.LastIndexByte(host, '@'); at >= 0 {
			host = host[at+1:]
		}
		before = scheme + "://" + host
		if slash {
			before += "/" + path
		}
	}
	before = excerpt(before, maxShownURL)
	if query {
		before += " with a query"
	}
	return `"` + before + `"`
}

// PickServer selects one of the resource's authorization servers. If accept is not empty, it is the required
// issuer and must be in the list, ignoring a trailing slash. Otherwise PickServer returns the first valid URL
// among the first four entries.
func PickServer(resource ProtectedResource, accept string) (issuer string, err error) {
	if len(resource.Servers) == 0 {
		return "", unusable("the MCP server's resource metadata names no authorization server").withAdvice(setInConfiguration("issuer"))
	}
	if accept == "" {
		for _, listed := range resource.Servers[:min(len(resource.Servers), maxServers)] {
			if u, err := url.Parse(listed); err == nil && u.Host != "" {
				return listed, nil
			}
		}
		return "", unusable("the MCP server's resource metadata has an invalid authorization server URL: %s", identifier(resource.Servers[0])).
			withAdvice(setInConfiguration("issuer"))
	}
	if slices.Contains(resource.Servers, accept) {
		return accept, nil
	}
	for _, listed := range resource.Servers {
		if strings.TrimSuffix(listed, "/") == strings.TrimSuffix(accept, "/") {
			return listed, nil
		}
	}
	return "", unusable("the MCP server's authorization server is %s, but the Spec requires %s",
		identifier(resource.Servers[0]), identifier(accept)).withAdvice("; if you trust it, correct oauth.issuer in the Spec")
}
