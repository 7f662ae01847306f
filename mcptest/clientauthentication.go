package mcptest

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// authenticated returns the client that sent a request. The client must use its registered method and no other
// (RFC 6749 section 2.3).
func (a *AuthorizationServer) authenticated(x *Exchange, form url.Values) (Client, *reply) {
	methods := authMethods(x.Request, form)
	if len(methods) > 1 {
		return Client{}, new(refused(http.StatusBadRequest, "invalid_request", "the client authenticates as "+strings.Join(methods, " and as ")))
	}
	id, proof := credentialsOf(x.Request, form)
	client, known := a.client(x, id)
	if !known || client.method() != methods[0] || !a.checkCredential(client, proof) {
		answer := refused(http.StatusUnauthorized, "invalid_client", "the client is not known, or not by "+methods[0])
		if x.Request.Header.Get("Authorization") != "" {
			answer.header = map[string]string{"WWW-Authenticate": "Basic"}
		}
		return Client{}, &answer
	}
	return client, nil
}

// AuthenticationMethod returns the request's client authentication method. Several methods are joined by "+".
func (r Request) AuthenticationMethod() string { return strings.Join(authMethods(r, r.Form()), "+") }

func authMethods(r Request, form url.Values) (methods []string) {
	if len(r.Header.Values("Authorization")) > 0 {
		methods = append(methods, "client_secret_basic")
	}
	if form.Has("client_secret") {
		methods = append(methods, "client_secret_post")
	}
	if form.Has("client_assertion") || form.Has("client_assertion_type") {
		methods = append(methods, "private_key_jwt")
	}
	if methods == nil {
		methods = []string{"none"}
	}
	return methods
}

// credentialsOf returns the client ID of a request and its secret or assertion.
func credentialsOf(r Request, form url.Values) (id, proof string) {
	scheme, encoded, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "basic") {
		return form.Get("client_id"), form.Get("client_secret") + form.Get("client_assertion")
	}
	decoded, _ := base64.StdEncoding.DecodeString(encoded)
	name, password, _ := strings.Cut(string(decoded), ":")
	id, _ = url.QueryUnescape(name)
	proof, _ = url.QueryUnescape(password)
	if form.Has("client_id") && form.Get("client_id") != id {
		return "", ""
	}
	return id, proof
}

func (a *AuthorizationServer) checkCredential(client Client, proof string) bool {
	switch client.method() {
	case "private_key_jwt":
		return a.checkAssertion(client, proof)
	case "none":
		return true
	default:
		return client.Secret == proof
	}
}

// checkAssertion validates a single-use client assertion (RFC 7523 section 3).
func (a *AuthorizationServer) checkAssertion(client Client, text string) bool {
	parsed, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.ES256, jose.RS256})
	if err != nil {
		return false
	}
	var claims jwt.Claims
	issuer := a.Issuer()
	if parsed.Claims(client.Key, &claims) != nil || claims.Expiry == nil || claims.ID == "" ||
		claims.Validate(jwt.Expected{Issuer: client.ID, Subject: client.ID, AnyAudience: jwt.Audience{issuer}, Time: time.Now()}) != nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	used := a.assertions[claims.ID]
	a.assertions[claims.ID] = true
	return !used
}

// client returns a registered client, or one whose ID is the URL of its metadata document.
func (a *AuthorizationServer) client(x *Exchange, id string) (Client, bool) {
	a.mu.Lock()
	client, known := a.clients[id]
	documents := a.authority.DocumentClients
	a.mu.Unlock()
	if known || !documents || !strings.Contains(id, "://") {
		return client, known
	}
	return fetchClientDocument(x, id)
}

// fetchClientDocument reads a client's metadata document (draft-ietf-oauth-client-id-metadata-document).
func fetchClientDocument(x *Exchange, id string) (Client, bool) {
	request, err := http.NewRequestWithContext(x.Context(), http.MethodGet, id, nil)
	if err != nil {
		return Client{}, false
	}
	response, err := browser().RoundTrip(request)
	if err != nil {
		return Client{}, false
	}
	defer func() { _ = response.Body.Close() }()
	var document struct {
		ClientID     string             `json:"client_id"`
		RedirectURIs []string           `json:"redirect_uris"`
		Method       string             `json:"token_endpoint_auth_method"`
		Keys         jose.JSONWebKeySet `json:"jwks"`
	}
	if json.NewDecoder(response.Body).Decode(&document) != nil || document.ClientID != id {
		return Client{}, false
	}
	client := Client{ID: id, Method: document.Method, RedirectURIs: document.RedirectURIs}
	if len(document.Keys.Keys) > 0 {
		client.Key = document.Keys.Keys[0].Key
	}
	return client, true
}
