package mcptest

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// JWTBearerGrant is the grant type of RFC 7523 section 2.1.
const JWTBearerGrant = "urn:ietf:params:oauth:grant-type:jwt-bearer"

// Owner identifies who a token was issued to.
type Owner struct {
	Client string
	// Subject is the user's name, or the client ID if the client acts on its own behalf.
	Subject string
	// Grant is the original grant type, before any refresh.
	Grant    string
	Resource string
	Scopes   []string
	// DPoPKey is the thumbprint of the key that the token is bound to, or "".
	DPoPKey string
}

// family is the set of tokens that derive from one grant.
type family struct {
	owner Owner
	// dead is set when the family's refresh tokens are revoked.
	dead bool
}

type accessToken struct {
	family *family
	// scopes may be fewer than the grant's.
	scopes    []string
	expiresAt time.Time // zero for never
	revoked   bool
}

type refreshToken struct {
	family *family
	used   bool
}

// Owner returns the owner of an access token, even an expired or revoked one. It returns
// false if this server did not issue the token.
func (a *AuthorizationServer) Owner(token string) (Owner, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	issued, found := a.access[token]
	if !found {
		return Owner{}, false
	}
	owner := issued.family.owner
	owner.Scopes = issued.scopes
	return owner, true
}

// validToken returns a token's owner, and whether it is neither expired nor revoked.
func (a *AuthorizationServer) validToken(token string) (Owner, bool) {
	owner, found := a.Owner(token)
	if !found {
		return owner, false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	issued := a.access[token]
	expired := !issued.expiresAt.IsZero() && !time.Now().Before(issued.expiresAt)
	return owner, !issued.revoked && !expired
}

// RevokeTokens revokes the given access tokens, or all of them if none are given.
func (a *AuthorizationServer) RevokeTokens(named ...string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for token, issued := range a.access {
		issued.revoked = issued.revoked || len(named) == 0 || slices.Contains(named, token)
	}
}

// RevokeGrants revokes all refresh tokens. Access tokens stay valid until they expire.
func (a *AuthorizationServer) RevokeGrants() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, issued := range a.refresh {
		issued.family.dead = true
	}
}

// Reused returns the total number of times that a code or rotated refresh token was reused.
// Each reuse revokes its grant.
func (a *AuthorizationServer) Reused() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reused
}

// token implements the token endpoint (RFC 6749 section 3.2).
func (a *AuthorizationServer) token(x *Exchange) reply {
	form := x.Request.Form()
	key, rejection := a.proofKey(x.Request)
	if rejection != nil {
		return *rejection
	}
	// Presenting a code consumes it, even if the request fails.
	code := a.useCode(form.Get("code"))
	if name := repeated(form); name != "" {
		return refused(http.StatusBadRequest, "invalid_request", name+" is there twice")
	}
	client, refusal := a.authenticated(x, form)
	anonymous := x.Request.AuthenticationMethod() == "none" && !form.Has("client_id")
	if refusal != nil && (!anonymous || form.Get("grant_type") != JWTBearerGrant) {
		return *refusal
	}
	switch form.Get("grant_type") {
	case "authorization_code":
		return a.exchangeCode(client, code, form, key)
	case "refresh_token":
		return a.refreshGrant(client, form, key)
	case "client_credentials", JWTBearerGrant:
		return a.directGrant(client, form, key)
	default:
		return refused(http.StatusBadRequest, "unsupported_grant_type", "")
	}
}

// useCode marks a code as used. A second use revokes the tokens from the first (RFC 6749 section 4.1.2).
func (a *AuthorizationServer) useCode(text string) *authorizationCode {
	a.mu.Lock()
	defer a.mu.Unlock()
	code, found := a.codes[text]
	if !found {
		return nil
	}
	if code.used {
		a.reused++
		if code.family != nil {
			a.revokeFamily(code.family)
		}
		return nil
	}
	code.used = true
	return code
}

// revokeFamily revokes all tokens of a grant. The caller holds mu.
func (a *AuthorizationServer) revokeFamily(f *family) {
	f.dead = true
	for _, issued := range a.access {
		if issued.family == f {
			issued.revoked = true
		}
	}
}

func (a *AuthorizationServer) exchangeCode(client Client, code *authorizationCode, form url.Values, key string) reply {
	challenge := sha256.Sum256([]byte(form.Get("code_verifier")))
	switch {
	case code == nil:
		return refused(http.StatusBadRequest, "invalid_grant", "the code is not known or was used")
	case code.owner.Client != client.ID:
		return refused(http.StatusBadRequest, "invalid_grant", "the code is another client's")
	case code.redirectURI != form.Get("redirect_uri"):
		return refused(http.StatusBadRequest, "invalid_grant", "the redirect URI does not match")
	case base64.RawURLEncoding.EncodeToString(challenge[:]) != code.challenge:
		return refused(http.StatusBadRequest, "invalid_grant", "the code verifier does not match")
	case !slices.Equal(form["resource"], listOf(code.owner.Resource)):
		return refused(http.StatusBadRequest, "invalid_target", "the resource is not that of the authorization")
	}
	made := &family{owner: code.owner}
	made.owner.DPoPKey = key
	a.mu.Lock()
	defer a.mu.Unlock()
	code.family = made
	return a.issue(made, code.owner.Scopes, !a.authority.WithoutRefreshTokens)
}

func (a *AuthorizationServer) refreshGrant(client Client, form url.Values, key string) reply {
	a.mu.Lock()
	defer a.mu.Unlock()
	token, found := a.refresh[form.Get("refresh_token")]
	switch {
	case !found || token.family.owner.Client != client.ID:
		return refused(http.StatusBadRequest, "invalid_grant", "the refresh token is not known")
	case token.family.owner.DPoPKey != key:
		return refused(http.StatusBadRequest, "invalid_grant", "the refresh token is bound to another key")
	case token.used:
		a.reused++
		a.revokeFamily(token.family) // RFC 9700 section 4.14.2
		return refused(http.StatusBadRequest, "invalid_grant", "the refresh token was used before")
	case token.family.dead:
		return refused(http.StatusBadRequest, "invalid_grant", "the grant was revoked")
	case !slices.Equal(form["resource"], listOf(token.family.owner.Resource)):
		return refused(http.StatusBadRequest, "invalid_target", "the resource is not that of the grant")
	}
	scopes := token.family.owner.Scopes
	if requested := strings.Fields(form.Get("scope")); len(requested) > 0 {
		for _, scope := range requested {
			if !slices.Contains(scopes, scope) {
				return refused(http.StatusBadRequest, "invalid_scope", "a refresh cannot add scopes")
			}
		}
		scopes = requested
	}
	token.used = !a.authority.WithoutRotation
	return a.issue(token.family, scopes, token.used)
}

// listOf returns a one-element list, or nil if value is empty.
func listOf(value string) []string {
	if value == "" {
		return nil
	}
	return []string{value}
}

func (a *AuthorizationServer) directGrant(client Client, form url.Values, key string) reply {
	authority := a.present()
	scopes := strings.Fields(form.Get("scope"))
	grant := form.Get("grant_type")
	subject := client.ID
	if grant == JWTBearerGrant {
		if authority.Assertion == nil {
			return refused(http.StatusBadRequest, "unsupported_grant_type", "")
		}
		subject = authority.Assertion(form.Get("assertion"))
		if subject == "" {
			return refused(http.StatusBadRequest, "invalid_grant", "invalid assertion")
		}
	}
	switch {
	case client.method() == "none" && grant != JWTBearerGrant:
		return refused(http.StatusBadRequest, "unauthorized_client", "client authentication is required")
	case len(form["resource"]) > 1 || !authority.acceptsResource(form.Get("resource"), scopes):
		return refused(http.StatusBadRequest, "invalid_target", "the resource is missing or not served")
	}
	scopes = authority.granted(scopes)
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.issue(&family{owner: Owner{
		Client:   client.ID,
		Subject:  subject,
		Grant:    grant,
		DPoPKey:  key,
		Resource: form.Get("resource"),
		Scopes:   scopes,
	}}, scopes, false)
}

// issue creates tokens and returns the token response. The caller holds mu.
func (a *AuthorizationServer) issue(f *family, scopes []string, refreshable bool) reply {
	text := "access-" + rand.Text()
	issued := &accessToken{family: f, scopes: scopes}
	answer := map[string]any{"access_token": text, "token_type": "Bearer", "scope": strings.Join(scopes, " ")}
	if f.owner.DPoPKey != "" {
		answer["token_type"] = "DPoP"
	}
	if lifetime := cmp.Or(a.authority.Lifetime, time.Hour); lifetime > 0 {
		issued.expiresAt = time.Now().Add(lifetime)
		answer["expires_in"] = int(lifetime.Seconds())
	}
	a.access[text] = issued
	a.secrets = append(a.secrets, text)
	if refreshable {
		next := "refresh-" + rand.Text()
		a.refresh[next] = &refreshToken{family: f}
		a.secrets = append(a.secrets, next)
		answer["refresh_token"] = next
	}
	return reply{header: map[string]string{"Cache-Control": "no-store"}, message: jsonOf(answer)}
}
