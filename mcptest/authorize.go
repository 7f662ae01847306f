package mcptest

import (
	"crypto/rand"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// authorizationCode is the state of an issued authorization code.
type authorizationCode struct {
	owner                  Owner
	redirectURI, challenge string
	used                   bool
	// family holds the tokens that the code was exchanged for.
	family *family
}

// authorize implements the authorization endpoint for a user who consents immediately (RFC 6749 section
// 4.1.1). It redirects only after validating the client and its redirect URI.
func (a *AuthorizationServer) authorize(x *Exchange) reply {
	requested := x.Request.Form()
	client, known := a.client(x, requested.Get("client_id"))
	switch {
	case repeated(requested) != "":
		return refused(http.StatusBadRequest, "invalid_request", repeated(requested)+" is there twice")
	case !known:
		return refused(http.StatusBadRequest, "invalid_client", "the client is not known")
	case !redirectsTo(client, requested.Get("redirect_uri")):
		return refused(http.StatusBadRequest, "invalid_request", "the redirect URI is not the client's")
	}
	callback := map[string]string{}
	if state := requested.Get("state"); state != "" {
		callback["state"] = state
	}
	authority := a.present()
	if !authority.WithoutIss {
		callback["iss"] = a.Issuer()
	}
	scopes := strings.Fields(requested.Get("scope"))
	switch {
	case requested.Get("response_type") != "code":
		callback["error"] = "unsupported_response_type"
	case requested.Get("code_challenge") == "" || requested.Get("code_challenge_method") != "S256":
		callback["error"] = "invalid_request"
		callback["error_description"] = "PKCE with S256 is required"
	case !authority.acceptsResource(requested.Get("resource"), scopes):
		callback["error"] = "invalid_target"
	default:
		owner := Owner{
			Client:   client.ID,
			Subject:  x.personName(),
			Grant:    "authorization_code",
			Resource: requested.Get("resource"),
			Scopes:   authority.granted(scopes),
		}
		callback["code"] = a.newCode(&authorizationCode{
			owner:       owner,
			redirectURI: requested.Get("redirect_uri"),
			challenge:   requested.Get("code_challenge"),
		})
	}
	if authority.Callback != nil {
		authority.Callback(callback)
	}
	return reply{status: http.StatusFound, header: map[string]string{"Location": withQuery(requested.Get("redirect_uri"), callback)}}
}

func (a *AuthorizationServer) newCode(code *authorizationCode) string {
	text := "code-" + rand.Text()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.codes[text] = code
	a.secrets = append(a.secrets, text)
	return text
}

func withQuery(raw string, added map[string]string) string {
	parsed, err := url.Parse(raw)
	if err != nil {
		return raw
	}
	query := parsed.Query()
	for name, value := range added {
		query.Set(name, value)
	}
	parsed.RawQuery = query.Encode()
	return parsed.String()
}

// repeated returns the name of a duplicate parameter, or "". Only resource may repeat (RFC 6749 section 3.1,
// RFC 8707 section 2).
func repeated(form url.Values) string {
	for name, values := range form {
		if len(values) > 1 && name != "resource" {
			return name
		}
	}
	return ""
}

func redirectsTo(client Client, uri string) bool {
	return slices.ContainsFunc(client.RedirectURIs, func(registered string) bool {
		return registered == uri || (withoutPort(registered) != "" && withoutPort(registered) == withoutPort(uri))
	})
}

// withoutPort returns a loopback redirect URI without its port, or "" for any other URI.
func withoutPort(uri string) string {
	parsed, err := url.Parse(uri)
	if err != nil || parsed.Scheme != "http" {
		return ""
	}
	if address, err := netip.ParseAddr(parsed.Hostname()); err != nil || !address.IsLoopback() {
		return ""
	}
	parsed.Host = parsed.Hostname()
	return parsed.String()
}
