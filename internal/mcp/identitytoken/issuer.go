// Package identitytoken signs the JWTs that tell an MCP server which user a request is for (identity: true in a Spec).
//
// The signing key is derived from the token key, so all processes of a deployment sign with the same key and store none.
package identitytoken

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

const (
	// lifetime is how long a token is valid, and renewAfter how long it is sent. The difference allows for a server whose
	// clock is ahead.
	lifetime   = 5 * time.Minute
	renewAfter = 2 * time.Minute
	// backdate is subtracted from the claim "iat". Some libraries reject a token from the future, and a server's clock may
	// be behind.
	backdate = 30 * time.Second
)

// Issuer signs tokens, if the process is configured for that. It is safe for concurrent use.
type Issuer struct {
	url    string
	signer jose.Signer
	keySet []byte
	// unusable says what the configuration lacks. If it is set, the other fields are not.
	unusable error
}

// New returns the issuer with a URL. The first token key signs, and the others are only published. Most deployments sign
// nothing, so a missing or weak setting is not an error until the issuer is used; see [Issuer.Err].
func New(url string, tokenKeys []secret.Text) *Issuer {
	if problems := configurationProblems(url, tokenKeys); len(problems) > 0 {
		message := "identity: true needs " + strings.Join(problems, ". It also needs ")
		wording := modeltext.Cause(message, "the runtime is not configured to send the user's identity", nil)
		return &Issuer{unusable: failure.New(failure.KindSpecInvalid, message, wording)}
	}
	signer, keySet, err := deriveKeys(tokenKeys)
	if err != nil {
		return &Issuer{unusable: failure.New(failure.KindInternal, "cannot derive the key that signs identity tokens", err)}
	}
	return &Issuer{url: url, signer: signer, keySet: keySet}
}

func configurationProblems(url string, tokenKeys []secret.Text) (problems []string) {
	if !hostname.IsSecureURL(url) || strings.Contains(url, "?") {
		problems = append(problems, "an issuer URL; set http.public_url or identity_issuer (in Go, MCP.IdentityIssuer) to the runtime's https URL")
	}
	if len(tokenKeys) == 0 || !isStrong(tokenKeys[0]) {
		problems = append(problems, `a random token key of at least 32 bytes; generate one with "openssl rand -base64 32", and set secrets.token_key `+
			"to the name of that secret (in Go, Options.SecretKeys), keeping any earlier key in secrets.former_token_keys")
	}
	return problems
}

// Err returns nil if the issuer can sign. Otherwise the error says what to configure.
func (i *Issuer) Err() error { return i.unusable }

// KeySet returns the public keys as a JWK Set (RFC 7517), or the error of [Issuer.Err].
func (i *Issuer) KeySet() ([]byte, error) { return append([]byte(nil), i.keySet...), i.unusable }

// KeySetPath is where the key set is served, relative to the issuer's URL.
const KeySetPath = "/.well-known/jwks.json"

// Discovery returns the issuer's metadata (OpenID Connect Discovery 1.0), or the error of [Issuer.Err]. No user logs in
// at this issuer, so the metadata names no endpoints. It has only what a verifier needs.
func (i *Issuer) Discovery() ([]byte, error) {
	if i.unusable != nil {
		return nil, i.unusable
	}
	return json.Marshal(map[string]any{
		"issuer":                                i.url,
		"jwks_uri":                              strings.TrimSuffix(i.url, "/") + KeySetPath,
		"id_token_signing_alg_values_supported": []jose.SignatureAlgorithm{jose.ES256},
		"response_types_supported":              []string{"id_token"},
		"subject_types_supported":               []string{"public"},
		"claims_supported":                      []string{"iss", "sub", "aud", "iat", "exp", "tenant", "principal"},
	})
}

type claims struct {
	jwt.Claims

	Tenant    string `json:"tenant"`
	Principal string `json:"principal"`
}

func (i *Issuer) sign(scope messages.Scope, audience string, now time.Time) (secret.Text, error) {
	if i.unusable != nil {
		return secret.Text{}, i.unusable
	}
	// JSON replaces each invalid byte with U+FFFD, so two users with such names could get the same claims.
	if !utf8.ValidString(scope.Tenant) || !utf8.ValidString(scope.Principal) {
		return secret.Text{}, failure.New(failure.KindAccessDenied, "cannot sign an identity token: the tenant or the principal is not valid UTF-8", nil)
	}
	token, err := jwt.Signed(i.signer).Claims(claims{
		Claims: jwt.Claims{
			Issuer:   i.url,
			Subject:  subject(scope),
			Audience: jwt.Audience{audience},
			IssuedAt: jwt.NewNumericDate(now.Add(-backdate)),
			Expiry:   jwt.NewNumericDate(now.Add(lifetime)),
		},
		Tenant:    scope.Tenant,
		Principal: scope.Principal,
	}).Serialize()
	if err != nil {
		return secret.Text{}, failure.New(failure.KindInternal, "cannot sign an identity token", err)
	}
	return secret.NewText(token), nil
}

var escapeTenant = strings.NewReplacer("%", "%25", "/", "%2F")

// subject returns TENANT/PRINCIPAL, or TENANT for a Scope without a principal. A tenant that comes from Go code or from an
// OIDC claim may contain a slash. That is escaped, so that the first slash always ends the tenant.
func subject(scope messages.Scope) string {
	scope.Tenant = escapeTenant.Replace(scope.Tenant)
	return scope.String()
}

// Source supplies the tokens of one user for one server. It is safe for concurrent use.
type Source struct {
	issuer   *Issuer
	scope    messages.Scope
	audience string

	mu       sync.Mutex
	token    secret.Text
	signedAt time.Time
}

// Source returns a source of tokens for the Scope and the server URL of a pool key.
func (i *Issuer) Source(key messages.PoolKey) *Source {
	return &Source{issuer: i, scope: key.Scope(), audience: key.URL()}
}

// Token returns a token that is valid for at least three more minutes.
func (s *Source) Token() (secret.Text, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// A token expires by the wall clock. Round drops the monotonic reading, which stops while a machine sleeps.
	now := time.Now().Round(0)
	if age := now.Sub(s.signedAt); age >= 0 && age < renewAfter {
		return s.token, nil
	}
	token, err := s.issuer.sign(s.scope, s.audience, now)
	if err != nil {
		return secret.Text{}, err
	}
	s.token = token
	s.signedAt = now
	return token, nil
}

// Is reports whether a token's header marks it as an identity token. It does not verify the signature, so use it only to
// reject a token.
func Is(token string) bool {
	encoded, _, isJWT := strings.Cut(token, ".")
	if !isJWT {
		return false
	}
	decoded, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return false
	}
	var header struct {
		KeyID string `json:"kid"`
	}
	return json.Unmarshal(decoded, &header) == nil && strings.HasPrefix(header.KeyID, keyIDPrefix)
}
