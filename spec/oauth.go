package spec

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// scopeToken matches a scope token (RFC 6749 section 3.3).
var scopeToken = regexp.MustCompile(`^[\x21\x23-\x5B\x5D-\x7E]+$`)

func (o OAuth) validate(path string, found *strictyaml.Problems) {
	o.validateFields(path, found)
	o.validateClient(path, found)
	o.validateAssertion(path, found)
	for i, scope := range o.Scopes {
		if !scopeToken.MatchString(scope) {
			found.Add(strictyaml.Index(path+".scopes", i), "the scope %.80q must be a single scope token (RFC 6749 section 3.3)", scope)
		}
	}
	for i, uri := range o.RedirectURIs {
		if !hostname.IsSecureURL(uri) {
			found.Add(strictyaml.Index(path+".redirect_uris", i), "the redirect URI %.80q must be https, or http to loopback, without user information and fragment", uri)
		}
	}
}

// validateFields checks each field in isolation.
func (o OAuth) validateFields(path string, found *strictyaml.Problems) {
	if !slices.Contains([]string{"", GrantClientCredentials, GrantAuthorizationCode, GrantJWTBearer, GrantTokenExchange}, o.Grant) {
		found.Add(path+".grant", "the grant %.80q must be client_credentials, authorization_code, jwt_bearer or token_exchange", o.Grant)
	}
	methods := []string{methodClientSecretBasic, methodClientSecretPost, methodPrivateKeyJWT, methodNoneAuthentication}
	if method := o.method(); o.TokenEndpointAuthMethod != nil && !slices.Contains(methods, method) {
		found.Add(path+".token_endpoint_auth_method", "the method %.80q must be client_secret_basic, client_secret_post, private_key_jwt or none; omit it to use the server's metadata", method)
	}
	if !slices.Contains([]string{"", applicationNative, applicationWeb}, o.ApplicationType) {
		found.Add(path+".application_type", "the application type %.80q must be native or web", o.ApplicationType)
	}
	validateOptionalCredential(path, "client_secret_credential", o.ClientSecretCredential, found)
	if o.PrivateKeyCredential != nil && CredentialFault(*o.PrivateKeyCredential) != "" {
		found.Add(path+".private_key_credential", "private_key_credential %s", CredentialFault(*o.PrivateKeyCredential))
	}
	if o.Issuer != "" && (!hostname.IsSecureURL(o.Issuer) || strings.Contains(o.Issuer, "?")) {
		found.Add(path+".issuer", "the issuer must be an https URL, or http to loopback, without user information, query and fragment (RFC 8414 section 2)")
	}
	if o.CIMDURL != "" && !clientIDURL(o.CIMDURL) {
		found.Add(path+".cimd_url", "cimd_url must be an https URL, or http to loopback, with a path and without user information and fragment")
	}
	if !printable(o.PreregisteredClientID, "") {
		found.Add(path+".preregistered_client_id", "preregistered_client_id must be one line of text")
	}
	if !printable(o.ClientName, "") {
		found.Add(path+".client_name", "client_name must be one line of text")
	}
}

// validateClient checks that the fields identify a client and supply the credentials that its authentication
// method needs.
func (o OAuth) validateClient(path string, found *strictyaml.Problems) {
	var (
		method        = o.method()
		methodPath    = path + ".token_endpoint_auth_method"
		preregistered = o.PreregisteredClientID != ""
		secret        = o.ClientSecretCredential != ""
		key           = o.PrivateKeyCredential != nil
		service       = o.Grant == "" || o.Grant == GrantClientCredentials
		bySecret      = method == methodClientSecretBasic || method == methodClientSecretPost
	)
	switch {
	case preregistered && o.Issuer == "":
		found.Add(path+".preregistered_client_id", "a preregistered client requires issuer, so that no other authorization server receives its credentials")
	case !preregistered && secret:
		found.Add(path+".client_secret_credential", "client_secret_credential requires preregistered_client_id")
	case !preregistered && o.CIMDURL == "" && !o.mayRegister() && o.Grant != GrantJWTBearer:
		found.Add(path, "no client is configured: set preregistered_client_id or cimd_url, or allow dynamic registration")
	}
	switch {
	case method == methodPrivateKeyJWT && !key:
		found.Add(methodPath, "private_key_jwt needs private_key_credential")
	case method != "" && method != methodPrivateKeyJWT && key:
		found.Add(path+".private_key_credential", "the method %.80s uses no private key", method)
	case bySecret && preregistered && !secret:
		found.Add(methodPath, "%s needs client_secret_credential", method)
	case bySecret && !preregistered && !o.mayRegister():
		found.Add(methodPath, "a client identified by cimd_url cannot use a client secret")
	case method != "" && !bySecret && secret:
		found.Add(path+".client_secret_credential", "the method %.80s sends no client secret", method)
	case service && method == methodNoneAuthentication:
		found.Add(methodPath, "client_credentials requires client authentication, so the method cannot be none")
	case service && preregistered && !secret && !key:
		found.Add(path+".preregistered_client_id", "client_credentials needs client_secret_credential or private_key_credential")
	case service && !preregistered && !key && !o.mayRegister():
		found.Add(path+".cimd_url", "client_credentials with a cimd_url needs private_key_credential")
	}
}

// method returns the authentication method, or "" if the server's metadata decides.
func (o OAuth) method() string {
	if o.TokenEndpointAuthMethod == nil {
		return ""
	}
	return *o.TokenEndpointAuthMethod
}

// clientIDURL reports whether a URL is a valid client ID (draft-ietf-oauth-client-id-metadata-document-00,
// section 3).
func clientIDURL(raw string) bool {
	parsed, err := url.Parse(raw)
	if err != nil || !hostname.IsSecureURL(raw) || strings.Trim(parsed.Path, "/") == "" {
		return false
	}
	return !slices.ContainsFunc(strings.Split(parsed.Path, "/"), func(segment string) bool { return segment == "." || segment == ".." })
}
