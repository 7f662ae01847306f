package oauth

import (
	"encoding/base64"
	"net/url"
	"slices"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/psych-systems/psych-go/secret"
)

// Client authentication methods at the token endpoint (RFC 7591 section 2, OpenID Connect Core 1.0 section 9).
const (
	methodNone       = "none"
	methodBasic      = "client_secret_basic"
	methodPost       = "client_secret_post"
	methodPrivateKey = "private_key_jwt"
)

// Identity holds a client's credentials at one authorization server. Store it together
// with that server's issuer.
type Identity struct {
	// ID is the client_id; never "".
	ID string
	// Secret is the client_secret; zero for a public client or one with a key.
	Secret secret.Text
	// Key is the private key of private_key_jwt: PEM (PKCS #8, SEC 1 or PKCS #1) or a
	// JSON Web Key; zero for any other method.
	Key secret.Text
	// Method is client_secret_basic, client_secret_post, private_key_jwt or none. If it is "", [AuthMethod]
	// selects one.
	Method string
	// SecretExpires is when the secret expires. Zero means never.
	SecretExpires time.Time
}

// AuthMethod selects the client authentication method. If requested is empty, it selects one
// that the server advertises, preferring a key to a secret. A client with neither is
// public.
func AuthMethod(requested string, hasSecret, hasKey bool, server Server) (string, error) {
	switch requested {
	case methodNone:
		return requested, nil
	case methodBasic, methodPost:
		if !hasSecret {
			return "", unauthorized("the authentication method %s requires a client secret", requested).
				withAdvice("; set client_secret_credential in the Spec")
		}
		return requested, nil
	case methodPrivateKey:
		if !hasKey {
			return "", unauthorized("the authentication method %s requires a private key", requested).
				withAdvice("; set private_key_credential in the Spec")
		}
		return requested, nil
	case "":
	default:
		return "", unauthorized("the authentication method %s is not supported", excerpt(requested, maxCode))
	}
	var possible []string
	if hasKey {
		possible = append(possible, methodPrivateKey)
	}
	if hasSecret {
		possible = append(possible, methodBasic, methodPost)
	}
	if len(possible) == 0 {
		return methodNone, nil
	}
	if len(server.TokenEndpointAuthMethods) == 0 {
		return possible[0], nil
	}
	for _, method := range possible {
		if slices.Contains(server.TokenEndpointAuthMethods, method) {
			return method, nil
		}
	}
	return "", unauthorized("the authorization server %s advertises none of the client's authentication methods", identifier(server.Issuer)).
		withAdvice("; set token_endpoint_auth_method in the Spec")
}

// authenticate configures exactly one client authentication method (RFC 6749 section 2.3). It always sets
// AuthStyle, because the auto-detection of x/oauth2 would send a single-use code twice.
func (i Identity) authenticate(server Server, config *clientcredentials.Config) error {
	if i.ID == "" {
		return unauthorized("no client is configured for the authorization server %s", identifier(server.Issuer)).
			withAdvice("; set preregistered_client_id or cimd_url in the Spec")
	}
	method, err := AuthMethod(i.Method, !i.Secret.IsZero(), !i.Key.IsZero(), server)
	if err != nil {
		return err
	}
	config.ClientID = i.ID
	config.AuthStyle = oauth2.AuthStyleInParams
	switch method {
	case methodBasic:
		config.ClientSecret = i.Secret.Reveal()
		config.AuthStyle = oauth2.AuthStyleInHeader
	case methodPost:
		config.ClientSecret = i.Secret.Reveal()
	case methodPrivateKey:
		assertion, err := i.assertion(server)
		if err != nil {
			return err
		}
		config.EndpointParams.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
		config.EndpointParams.Set("client_assertion", assertion.Reveal())
	}
	return nil
}

// basicCredentials returns the client's credentials as the Basic scheme encodes them.
func basicCredentials(config *clientcredentials.Config) string {
	return base64.StdEncoding.EncodeToString([]byte(url.QueryEscape(config.ClientID) + ":" + url.QueryEscape(config.ClientSecret)))
}

// secretsOf returns a request's secrets, to be redacted if the server echoes them.
func secretsOf(config *clientcredentials.Config) []secret.Text {
	var secrets []secret.Text
	if config.ClientSecret != "" {
		secrets = append(secrets, secret.NewText(basicCredentials(config)), secret.NewText(config.ClientSecret))
	}
	for _, name := range []string{"code", "code_verifier", "refresh_token", "assertion", "subject_token", "client_assertion", "token"} {
		secrets = append(secrets, secret.NewText(config.EndpointParams.Get(name)))
	}
	return secrets
}
