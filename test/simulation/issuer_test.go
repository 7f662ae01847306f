package simulation

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// issuer is the authorization server. It rotates refresh tokens, and ends a grant if one of them is used twice.
type issuer struct {
	*world
	url string

	codes         map[string]*grant
	grants        []*grant
	accessTokens  map[string]*accessToken
	refreshTokens map[string]*grant
	// finalOutage is nil until [world.checkIssuerOutage] starts it.
	finalOutage *issuerOutage
}

// grant is a login or a client's token request, with every token that descends from it.
type grant struct {
	name   string
	owner  *user
	server *server
	scopes []string
	// key is the secret with which a client has obtained the grant. It is nil for a login.
	key      *apiKey
	issuedAt time.Time
	// endedBy names who has ended the grant at the issuer, or is "".
	endedBy string
	// refreshToken is the only one that is still valid.
	refreshToken string
	newest       *accessToken
	// usedAt is when one of the grant's tokens has last reached the server or the issuer, or zero.
	usedAt time.Time
	// disconnectedAt holds the time at which each process has first disconnected the grant successfully.
	disconnectedAt map[*process]time.Time

	// These faults may cost the user the grant; see excuses_test.go.
	wasRevoked, wasDisconnected, responseWasLost, newTokenExpired, claimWriteFailed, tokenWriteFailed bool
}

func (g *grant) String() string { return g.name }

type accessToken struct {
	grant     *grant
	expiresAt time.Time
	// requestedBy is the process that has received the token from the issuer. wasAccepted means that this process knows that
	// the server has accepted the token. Processes do not share that knowledge.
	requestedBy *process
	wasAccepted bool
}

func (t *accessToken) isValid() bool { return t.grant.endedBy == "" && time.Now().Before(t.expiresAt) }

// expire ends a token before its time.
func (t *accessToken) expire() {
	t.expiresAt = time.Now()
	if t == t.grant.newest && !t.wasAccepted {
		t.grant.newTokenExpired = true
	}
}

const jwtBearerGrant = "urn:ietf:params:oauth:grant-type:jwt-bearer"

func newIssuer(w *world) *issuer {
	i := &issuer{
		world:         w,
		codes:         map[string]*grant{},
		accessTokens:  map[string]*accessToken{},
		refreshTokens: map[string]*grant{},
	}
	i.url = w.listen(i)
	return i
}

func (i *issuer) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	r.ParseForm()
	i.pause(slowIssuer)
	switch r.URL.Path {
	case "/.well-known/oauth-authorization-server":
		writeJSON(out, http.StatusOK, object{
			"issuer":                                i.url,
			"authorization_endpoint":                i.url + "/authorize",
			"token_endpoint":                        i.url + "/token",
			"revocation_endpoint":                   i.url + "/revoke",
			"registration_endpoint":                 i.url + "/register",
			"code_challenge_methods_supported":      []string{"S256"},
			"response_types_supported":              []string{"code"},
			"grant_types_supported":                 []string{"authorization_code", "refresh_token", "client_credentials", jwtBearerGrant},
			"token_endpoint_auth_methods_supported": []string{"none", "client_secret_basic"},
		})
	case "/register":
		writeJSON(out, http.StatusCreated, object{"client_id": i.unique("client"), "token_endpoint_auth_method": "none"})
	case "/revoke":
		i.revokeToken(r.Form.Get("token"))
	case "/token":
		i.serveToken(out, r)
	default:
		out.WriteHeader(http.StatusNotFound)
	}
}

func (i *issuer) revokeToken(value string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if g := i.refreshTokens[value]; g != nil && g.endedBy == "" {
		i.log("issuer: the runtime revokes %s", g)
		g.endedBy = "the runtime"
	}
	if token := i.accessTokens[value]; token != nil {
		token.expiresAt = time.Now()
	}
}

func (i *issuer) serveToken(out http.ResponseWriter, r *http.Request) {
	from := i.senderOf(r)
	if i.sometimes(issuerDown, 4) || i.isDown(issuerDown) || i.rejectsInFinalOutage() {
		i.log("issuer: %s gets 503", from)
		out.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	g, response := i.issueToken(r, from)
	if g == nil {
		writeJSON(out, http.StatusBadRequest, response)
		return
	}
	if i.sometimes(lostTokenResponse, 6) {
		i.log("issuer: the response for %s is lost", g)
		i.locked(func() { g.responseWasLost = true })
		panic(http.ErrAbortHandler)
	}
	i.pause(slowIssuer)
	writeJSON(out, http.StatusOK, response)
}

// issueToken returns the response to a token request, and its grant unless the request is rejected.
func (i *issuer) issueToken(r *http.Request, from *process) (*grant, object) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.count("token requests")
	grantType := r.Form.Get("grant_type")
	g, rejection := i.redeem(r, from)
	if g == nil {
		i.log("issuer: %s gets %s for %s", from, rejection, grantType)
		return nil, object{"error": rejection}
	}
	i.log("issuer: %s gets a token by %s for %s at %s, in %s", from, grantType, g.owner, g.server, g)
	i.checkNotErased(g.owner, "a token request")
	value := i.unique("access-token-of-the-issuer-")
	g.newest = &accessToken{grant: g, requestedBy: from, expiresAt: time.Now().Add(i.tokenLifetime)}
	i.accessTokens[value] = g.newest
	response := object{
		"access_token": value,
		"token_type":   "Bearer",
		"expires_in":   int(i.tokenLifetime.Seconds()),
		"scope":        strings.Join(g.scopes, " "),
	}
	if g.key == nil {
		g.refreshToken = i.unique("refresh-token-of-the-issuer-")
		i.refreshTokens[g.refreshToken] = g
		response["refresh_token"] = g.refreshToken
	}
	return g, response
}

// redeem returns the grant of a token request, or else nil and an OAuth error code.
func (i *issuer) redeem(r *http.Request, from *process) (g *grant, rejection string) {
	switch r.Form.Get("grant_type") {
	case "authorization_code":
		return i.redeemCode(r.Form.Get("code")), "invalid_grant"
	case "client_credentials":
		_, clientSecret, _ := r.BasicAuth()
		return i.redeemKey(clientSecret, r), "invalid_client"
	case jwtBearerGrant:
		return i.redeemKey(r.Form.Get("assertion"), r), "invalid_grant"
	default:
		return i.redeemRefreshToken(r.Form.Get("refresh_token"), from), "invalid_grant"
	}
}

func (i *issuer) redeemCode(code string) *grant {
	g := i.codes[code]
	if g == nil {
		return nil
	}
	delete(i.codes, code)
	return i.add(g)
}

func (i *issuer) redeemKey(value string, r *http.Request) *grant {
	key := i.keys[value]
	if key == nil || key.hasExpired() || key.isDisabled {
		i.count("rejected clients")
		return nil
	}
	return i.add(&grant{
		owner:  key.owner,
		server: i.serverAt(r.Form.Get("resource")),
		scopes: strings.Fields(r.Form.Get("scope")),
		key:    key,
	})
}

func (i *issuer) redeemRefreshToken(value string, from *process) *grant {
	i.count("refreshes")
	g := i.refreshTokens[value]
	if g == nil || g.endedBy != "" {
		return nil
	}
	g.usedAt = time.Now()
	found := finding{user: g.owner, server: g.server, process: from, grant: g}
	i.checkNotDisconnected(found, "a refresh", 0)
	if value != g.refreshToken {
		i.violateUnlessExcused(refreshTokenReused, found, "%s by %s", g, from)
		g.endedBy = "the reuse of a refresh token"
		return nil
	}
	return g
}

func (i *issuer) add(g *grant) *grant {
	g.name = i.unique("grant")
	g.issuedAt = time.Now()
	g.disconnectedAt = map[*process]time.Time{}
	i.grants = append(i.grants, g)
	return g
}

// grantsOf returns a user's grants for a server, oldest first. The caller holds the lock.
func (i *issuer) grantsOf(u *user, s *server) []*grant {
	return slices.DeleteFunc(slices.Clone(i.grants), func(g *grant) bool { return g.owner != u || g.server != s })
}

// revokeGrants ends a user's grants for a server, without notifying the runtime. The caller holds the lock.
func (i *issuer) revokeGrants(u *user, s *server) {
	for _, g := range i.grantsOf(u, s) {
		g.endedBy = "the user"
		g.wasRevoked = true
		if g.newest != nil {
			g.newest.expire()
		}
	}
}

// expireTokens ends every access token before its time. The caller holds the lock.
func (i *issuer) expireTokens() {
	for _, token := range i.accessTokens {
		token.expire()
	}
}

type object = map[string]any

func writeJSON(out http.ResponseWriter, status int, body object) {
	encoded, _ := json.Marshal(body)
	out.Header().Set("Content-Type", "application/json")
	out.Header().Set("Content-Length", fmt.Sprint(len(encoded)))
	out.WriteHeader(status)
	out.Write(encoded)
}
