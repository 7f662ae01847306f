package targets

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/internal/base/redact"
	"github.com/psych-systems/psych-go/messages"
)

// oauthTransport applies a server's HTTP settings to OAuth discovery and token requests.
//
// The URLs of those requests come from the MCP server, which could name any host and so have secrets sent there. The
// configured headers therefore go only to the MCP server's own origin. The client certificate is presented to that
// origin, and also to an authorization server that the Spec or the operator names.
type oauthTransport struct {
	access   serverAccess
	scope    messages.Scope
	settings *messages.HTTPSettings
	// trusted lists the URLs whose origins receive the certificate.
	trusted []string
}

// grantClient returns the HTTP client for a grant's OAuth discovery and token requests. If the server has custom HTTP
// settings, the client applies them as [oauthTransport] describes.
func (k *keyDialer) grantClient(access serverAccess, config *messages.Grant, override grant.Override) *http.Client {
	if config.GetHttp() == nil {
		return access.oauthClient()
	}
	return &http.Client{Transport: oauthTransport{
		access:   access,
		scope:    k.key.Scope(),
		settings: config.GetHttp(),
		trusted:  []string{k.key.URL(), config.GetIssuer(), override.Issuer, override.TokenEndpoint},
	}}
}

// RoundTrip implements [http.RoundTripper].
func (t oauthTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	origin := originOf(request.URL.String())
	isTrusted := origin != "" && slices.ContainsFunc(t.trusted, func(raw string) bool { return originOf(raw) == origin })
	if !isTrusted {
		return t.access.RoundTrip(request)
	}
	resolved, err := t.access.resolveHTTP(request.Context(), t.scope, t.settings)
	if err != nil {
		return nil, rejectRequest(request, err)
	}
	if origin == originOf(t.access.use.URL) {
		request = request.Clone(request.Context())
		for _, header := range resolved.headers().Extra {
			if request.Header.Get(header.Name) == "" {
				request.Header.Set(header.Name, header.Value.Reveal())
			}
		}
	}
	return t.send(request, resolved)
}

// send sends a request, with the client certificate if there is one, and reads the whole response into memory, up to
// the response size limit. A server may echo the request's headers in an error, so if the response reports an error,
// send redacts the secrets of the HTTP settings from its body.
func (t oauthTransport) send(request *http.Request, resolved httpSecrets) (*http.Response, error) {
	var transport http.RoundTripper = t.access
	if t.settings.GetClientCertificate() != "" {
		// The transport with the certificate does not go through t.access, which would check the tenant's policy. That
		// is safe, because RoundTrip has just resolved the certificate through t.access, which made the same check.
		out := t.access.targets.Egress
		identity, err := resolved.tlsIdentity(out)
		if err != nil {
			return nil, rejectRequest(request, err)
		}
		defer identity.Close()
		transport = identity.Client(out.Client(t.scope.Tenant)).Transport
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, t.access.targets.Egress.MaxResponseBytes()+1))
	_ = response.Body.Close()
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusBadRequest || gjson.GetBytes(body, "error").Exists() {
		body = resolved.redact(body)
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	response.ContentLength = int64(len(body))
	return response, nil
}

func (s httpSecrets) redact(body []byte) []byte {
	var values []string
	for _, value := range s.values {
		values = append(values, value.Reveal())
	}
	message := redact.New(values...).Message
	if !json.Valid(body) {
		return []byte(message(string(body)))
	}
	return redact.JSON(body, func(_ []string, isName bool) redact.Filter {
		if isName {
			return nil
		}
		return message
	})
}

// rejectRequest closes the body of a request that is not sent, and returns err.
func rejectRequest(request *http.Request, err error) error {
	if request.Body != nil {
		_ = request.Body.Close()
	}
	return err
}

// originOf returns a URL's canonical scheme, host and port, or "" if it is invalid.
func originOf(raw string) string {
	parsed, err := url.Parse(raw)
	if _, invalid := messages.CanonicalURL(raw); err != nil || invalid != nil {
		return ""
	}
	return hostname.Origin(parsed)
}
