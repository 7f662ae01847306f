package modelrouter

import (
	"net/http"
	"net/url"
	"strings"
)

// This file accepts the full URL of a model API where its base URL is expected. Providers' consoles often
// show only the full URL.

// TrimRoute removes the API's route from the end of a base URL. The messages parameter is true for the Messages API.
// TrimRoute reports whether the route was /messages without /v1, which needs [WithoutVersion].
func TrimRoute(baseURL *string, messages bool) (unversioned bool) {
	routes := []string{"/chat/completions", "/responses"}
	if messages {
		routes = []string{"/v1/messages", "/messages"}
	}
	address, query, hasQuery := strings.Cut(*baseURL, "?")
	for _, route := range routes {
		base, found := strings.CutSuffix(strings.TrimSuffix(address, "/"), route)
		if parsed, err := url.Parse(base); found && err == nil && parsed.Host != "" {
			*baseURL = base
			if hasQuery {
				*baseURL += "?" + query
			}
			return route == "/messages"
		}
	}
	return false
}

// WithoutVersion returns a client that sends requests for /v1/messages to /messages.
func WithoutVersion(client *http.Client) *http.Client {
	return &http.Client{Transport: withoutVersion{client.Transport}}
}

type withoutVersion struct{ next http.RoundTripper }

// RoundTrip implements [http.RoundTripper].
func (t withoutVersion) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.Clone(request.Context())
	for _, path := range []*string{&request.URL.Path, &request.URL.RawPath} {
		if base, found := strings.CutSuffix(*path, "/v1/messages"); found {
			*path = base + "/messages"
		}
	}
	return t.next.RoundTrip(request)
}
