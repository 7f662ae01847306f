package demo

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"sync"
	"time"
)

// tokenLifetime is short, so that the tokens are renewed several times during the demo.
const tokenLifetime = 3 * time.Second

// The paths of the authorization server, and of the MCP endpoint that accepts its tokens.
const (
	issuerPath           = "/oauth"
	tokenPath            = issuerPath + "/token"
	protectedPath        = issuerPath + "/mcp"
	issuerMetadataPath   = "/.well-known/oauth-authorization-server" + issuerPath
	resourceMetadataPath = "/.well-known/oauth-protected-resource" + protectedPath
)

// clientID is the OAuth client of the demo's Spec. Each tenant has its own secret for it.
const clientID = "support"

// tenantOfSecret maps the client secrets in files/secrets.yaml to their tenants.
var tenantOfSecret = map[string]string{"secret-of-acme": "acme", "secret-of-globex": "globex"}

// accessToken is what the desk knows about a bearer token. It is zero for an unknown one.
type accessToken struct {
	tenant string
	// serial counts the tenant's OAuth tokens from 1, so that the output can name a token without revealing it.
	serial int
	// expires is zero for a static token.
	expires time.Time
}

func (t accessToken) isValid() bool {
	expired := !t.expires.IsZero() && time.Now().After(t.expires)
	return t.tenant != "" && !expired
}

// authority is the desk's OAuth authorization server. It supports the client credentials grant.
type authority struct {
	mu     sync.Mutex
	tokens map[string]accessToken
	// issued counts the tokens of each tenant.
	issued map[string]int
}

func newAuthority() *authority {
	return &authority{tokens: map[string]accessToken{}, issued: map[string]int{}}
}

func (a *authority) addRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET "+resourceMetadataPath, func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, http.StatusOK, map[string]any{
			"resource":              originOf(r) + protectedPath,
			"authorization_servers": []string{originOf(r) + issuerPath},
		})
	})
	mux.HandleFunc("GET "+issuerMetadataPath, func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, http.StatusOK, map[string]any{
			"issuer":                                originOf(r) + issuerPath,
			"token_endpoint":                        originOf(r) + tokenPath,
			"grant_types_supported":                 []string{"client_credentials"},
			"token_endpoint_auth_methods_supported": []string{"client_secret_basic"},
		})
	})
	mux.HandleFunc("POST "+tokenPath, a.serveToken)
}

func (a *authority) serveToken(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxAuditBody)
	client, secret, _ := r.BasicAuth()
	tenant := tenantOfSecret[secret]
	switch {
	case client != clientID || tenant == "":
		writeJSON(w, http.StatusUnauthorized, map[string]any{"error": "invalid_client"})
	case r.PostFormValue("grant_type") != "client_credentials":
		writeJSON(w, http.StatusBadRequest, map[string]any{"error": "unsupported_grant_type"})
	default:
		writeJSON(w, http.StatusOK, map[string]any{
			"access_token": a.issue(tenant),
			"token_type":   "Bearer",
			"expires_in":   int(tokenLifetime.Seconds()),
		})
	}
}

func (a *authority) issue(tenant string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.issued[tenant]++
	value := rand.Text()
	a.tokens[value] = accessToken{tenant: tenant, serial: a.issued[tenant], expires: time.Now().Add(tokenLifetime)}
	return value
}

func (a *authority) lookUp(value string) accessToken {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.tokens[value]
}

func originOf(r *http.Request) string { return "http://" + r.Host }

func writeJSON(w http.ResponseWriter, status int, body map[string]any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}
