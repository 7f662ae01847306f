package targets

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// jwtCredential returns the name of the JWT that decides whose account a grant uses: the assertion of jwt_bearer, or the
// ID token of token_exchange. It returns "" for the other grants.
func jwtCredential(config *messages.Grant) string {
	return cmp.Or(config.GetAssertionCredential(), config.GetIdTokenCredential())
}

// accountOf returns a digest of a JWT's issuer and subject, which stays the same when the JWT is renewed. The
// authorization server verifies the signature. If the claims cannot be read, as in an encrypted JWT, each new value
// counts as another account.
func accountOf(jwt secret.Credential) string {
	account := stable.Format("credential %q", jwt.Identity)
	if issuer, subject := readSubject(jwt.Value); subject != "" {
		account = stable.Format("issuer %q subject %q", issuer, subject)
	}
	sum := sha256.Sum256(account)
	return hex.EncodeToString(sum[:16])
}

// readSubject returns the claims iss and sub of a signed JWT. They are empty for any other text.
func readSubject(jwt secret.Text) (issuer, subject string) {
	parts := strings.Split(jwt.Reveal(), ".")
	if len(parts) != 3 {
		return "", ""
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		return "", ""
	}
	var claims map[string]any // a struct would also match "SUB"
	if err := json.Unmarshal(payload, &claims); err != nil {
		return "", ""
	}
	issuer, _ = claims["iss"].(string)
	subject, _ = claims["sub"].(string)
	return issuer, subject
}

// isOtherAccount reports whether a JWT names another account than the grant's pool key does.
func isOtherAccount(config *messages.Grant, jwt secret.Credential) bool {
	return accountOf(jwt) != config.GetConsent()
}

// checkAccount is called before each request with an OAuth token. If the grant's JWT has been replaced by that of
// another account since the pool key was computed, it fails with [messages.ErrStaleKey].
func (k *keyDialer) checkAccount(ctx context.Context, access serverAccess, config *messages.Grant) error {
	name := jwtCredential(config)
	if name == "" {
		return nil
	}
	_, err := matchKey(ctx, k.Targets, k.key, func() (secret.Credential, error) {
		jwt, err := access.Resolve(ctx, k.key.Scope(), name)
		if err == nil && isOtherAccount(config, jwt) {
			return secret.Credential{}, messages.ErrStaleKey
		}
		return jwt, err
	})
	return err
}

// accountSecrets resolves the secrets of a grant's token requests. A connection also renews its token in the background,
// when its JWT may already name another account. That account's token must not be stored under this pool key.
type accountSecrets struct {
	latestSecrets
	config *messages.Grant
}

// Resolve implements [secret.Resolver].
func (s accountSecrets) Resolve(ctx context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	credential, err := s.latestSecrets.Resolve(ctx, scope, name)
	if err != nil {
		return secret.Credential{}, err
	}
	if name == jwtCredential(s.config) && isOtherAccount(s.config, credential) {
		return secret.Credential{}, oauthgrant.ErrOtherAccount
	}
	return credential, nil
}
