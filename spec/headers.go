package spec

import (
	"cmp"
	"maps"
	"net/textproto"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

const (
	authorizationHeader = "Authorization"
	maxHeaders          = 32
	maxHeaderName       = 128
	maxHeaderValue      = 8 << 10
)

const literalSecretProblem = "cannot be a literal, because a Spec holds no secret; use {credential: NAME}"

// HeaderValue is the value of a request header. Either Value or Credential is set. In a file it is
// a string, {value: TEXT, public: true} or {credential: NAME}.
type HeaderValue struct {
	// Value is a literal. It is stored with every Run, so a value of 16 or more bytes is rejected if the header has a
	// secret's name, such as X-API-Key.
	Value string `yaml:"value"`
	// Credential names the secret that is sent as the whole value.
	Credential string `yaml:"credential"`
	// Public declares that the literal is no secret, so that it is accepted under a name such as X-Project-Key.
	Public bool `yaml:"public"`
}

// SetShorthand decodes the short form in a file: a string is the header's literal value.
func (v *HeaderValue) SetShorthand(literal string) { *v = HeaderValue{Value: literal} }

// CredentialPlacement returns the canonical name of the header that carries the server's
// credential or OAuth token, and the scheme that precedes it, with defaults applied.
func (s Server) CredentialPlacement() (header, scheme string) {
	header = textproto.CanonicalMIMEHeaderKey(cmp.Or(s.CredentialHeader, authorizationHeader))
	if s.CredentialScheme != nil {
		return header, *s.CredentialScheme
	}
	return header, defaultScheme(header)
}

func defaultScheme(header string) string {
	if header == authorizationHeader {
		return "Bearer"
	}
	return ""
}

func (s Server) putHeaders(o object) {
	header, scheme := s.CredentialPlacement()
	put(o, "credential_header", header, authorizationHeader)
	put(o, "credential_scheme", scheme, defaultScheme(header))
	put(o, "client_certificate", s.ClientCertificate, "")
	put(o, "client_key", s.ClientKey, "")
	put(o, "legacy_protocol", s.LegacyProtocol, false)
	headers := object{}
	for name, value := range s.Headers {
		name = textproto.CanonicalMIMEHeaderKey(name)
		switch {
		case value.Credential != "":
			headers[name] = object{"credential": value.Credential}
		case value.Public:
			headers[name] = object{"value": value.Value, "public": true}
		default:
			headers[name] = value.Value
		}
	}
	if len(headers) > 0 {
		o["headers"] = headers
	}
}

// ValidateHTTP checks the header and client certificate settings of a server outside a
// Spec. It fails with [failure.SpecInvalid].
func (s Server) ValidateHTTP() error {
	var found strictyaml.Problems
	s.validateHeaders("$", &found)
	if len(found) > 0 {
		return failure.New(failure.KindSpecInvalid, found[0].Sentence, nil)
	}
	return nil
}

// validateHeaders checks the HTTP authentication settings. Its messages quote no value
// and no malformed name, because either may be a misplaced secret.
func (s Server) validateHeaders(path string, found *strictyaml.Problems) {
	if s.Transport == "stdio" {
		setsHeaders := s.CredentialHeader != "" || s.CredentialScheme != nil || len(s.Headers) > 0
		setsCertificate := s.ClientCertificate != "" || s.ClientKey != ""
		if setsHeaders || setsCertificate {
			found.Add(path+".transport", "headers, credential_header, credential_scheme and client certificates apply only to HTTP servers")
		}
		if s.Identity {
			found.Add(path+".identity", "identity applies only to HTTP servers")
		}
		if s.LegacyProtocol {
			found.Add(path+".legacy_protocol", "legacy_protocol applies only to HTTP servers; for a stdio server, set it in the launcher")
		}
		return
	}
	s.validateCertificate(path, found)
	if s.Identity && (s.Credential != "" || s.OAuth != nil) {
		found.Add(path+".identity", "identity cannot be combined with credential or oauth; send a further secret in headers")
	}
	used := map[string]string{}
	header, scheme := s.CredentialPlacement()
	customPlacement := header != authorizationHeader || scheme != defaultScheme(header)
	switch {
	case headerNameProblem(header) != "":
		found.Add(path+".credential_header", "credential_header: %s", headerNameProblem(header))
	case scheme != "" && !isHTTPToken(scheme):
		found.Add(path+".credential_scheme", `credential_scheme must be one word, such as Bearer or Basic, or "" for none`)
	case s.OAuth != nil && s.OAuth.DPoP && customPlacement:
		found.Add(path+".oauth.dpop", "dpop cannot be combined with credential_header or credential_scheme")
	case s.Credential != "" || s.OAuth != nil || s.Identity:
		used[header] = "already carries the server's credential; remove it or change credential_header"
	case s.CredentialHeader != "":
		found.Add(path+".credential_header", "credential_header requires credential or oauth")
	case s.CredentialScheme != nil:
		found.Add(path+".credential_scheme", "credential_scheme requires credential or oauth")
	}
	if len(s.Headers) > maxHeaders {
		found.Add(path+".headers", "a server can have at most %d headers", maxHeaders)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Headers)) {
		at := strictyaml.Join(path+".headers", name)
		canonical := textproto.CanonicalMIMEHeaderKey(name)
		if !isHTTPToken(name) {
			at = path + ".headers"
		}
		if problem := headerNameProblem(name); problem != "" {
			found.Add(at, "headers: %s", problem)
		} else if problem := cmp.Or(used[canonical], s.Headers[name].problem(canonical)); problem != "" {
			found.Add(at, "header %s %s", name, problem)
		}
		used[canonical] = "appears twice; header names are case-insensitive"
	}
}

func (s Server) validateCertificate(path string, found *strictyaml.Problems) {
	switch {
	case s.ClientCertificate == "" && s.ClientKey != "":
		found.Add(path+".client_key", "client_key requires client_certificate")
	case s.ClientCertificate == "":
	case CredentialFault(s.ClientCertificate) != "":
		found.Add(path+".client_certificate", "client_certificate %s", CredentialFault(s.ClientCertificate))
	case s.ClientKey != "" && CredentialFault(s.ClientKey) != "":
		found.Add(path+".client_key", "client_key %s", CredentialFault(s.ClientKey))
	case !strings.HasPrefix(strings.ToLower(s.URL), "https:"):
		found.Add(path+".client_certificate", "client_certificate requires an https URL")
	}
}

func (v HeaderValue) problem(header string) string {
	switch {
	case (v.Value == "") == (v.Credential == ""):
		return "must be either a non-empty string or {credential: NAME}"
	case v.Credential != "" && v.Public:
		return "has a credential, which cannot be public; write {value: TEXT, public: true}"
	case v.Credential != "":
		if fault := CredentialFault(v.Credential); fault != "" {
			return "has an invalid credential: it " + fault
		}
	case header == authorizationHeader:
		return literalSecretProblem
	case len(v.Value) > maxHeaderValue || !printable(v.Value, "") || strings.TrimSpace(v.Value) != v.Value:
		return "must be one line of at most 8 KiB, without leading or trailing spaces"
	}
	return ""
}

func isHTTPToken(text string) bool {
	return len(text) <= maxHeaderName && httpguts.ValidHeaderFieldName(text)
}

// protocolHeaders are set by HTTP, MCP or OAuth, as are all Mcp-* and Proxy-* headers.
var protocolHeaders = []string{
	"accept", "accept-encoding", "connection", "content-encoding", "content-length", "content-type", "dpop", "expect",
	"host", "http2-settings", "keep-alive", "last-event-id", "te", "trailer", "transfer-encoding", "upgrade",
}

func headerNameProblem(name string) string {
	// CGI-style servers do not distinguish "_" from "-".
	folded := strings.ReplaceAll(strings.ToLower(name), "_", "-")
	switch {
	case !isHTTPToken(name):
		return "invalid header name; use a name such as X-API-Key, without spaces or a colon"
	case slices.Contains(protocolHeaders, folded), strings.HasPrefix(folded, "mcp-"), strings.HasPrefix(folded, "proxy-"):
		return name + " is a protocol header and cannot be overridden"
	}
	return ""
}
