package mcptest

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
)

// register implements the registration endpoint (RFC 7591 section 3).
func (a *AuthorizationServer) register(x *Exchange) reply {
	var requested map[string]any
	if json.Unmarshal(x.Request.Body, &requested) != nil {
		return refused(http.StatusBadRequest, "invalid_client_metadata", "the body is not a JSON object")
	}
	grants := stringsOf(requested["grant_types"])
	if (len(grants) == 0 || slices.Contains(grants, "authorization_code")) && len(stringsOf(requested["redirect_uris"])) == 0 {
		return refused(http.StatusBadRequest, "invalid_redirect_uri", "there is no redirect URI")
	}
	answer := map[string]any{"client_id": "client-" + rand.Text(), "client_id_issued_at": 1}
	maps.Copy(answer, requested)
	method, _ := requested["token_endpoint_auth_method"].(string)
	method = cmp.Or(method, "client_secret_basic")
	answer["token_endpoint_auth_method"] = method
	if method == "client_secret_basic" || method == "client_secret_post" {
		answer["client_secret"] = "secret-" + rand.Text()
		answer["client_secret_expires_at"] = 0
	}
	if change := a.present().Registration; change != nil {
		change(requested, answer)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	client := Client{RedirectURIs: stringsOf(answer["redirect_uris"])}
	client.ID, _ = answer["client_id"].(string)
	client.Secret, _ = answer["client_secret"].(string)
	client.Method, _ = answer["token_endpoint_auth_method"].(string)
	if client.RedirectURIs == nil {
		client.RedirectURIs = stringsOf(requested["redirect_uris"])
	}
	a.addClient(client)
	return reply{status: http.StatusCreated, header: map[string]string{"Cache-Control": "no-store"}, message: jsonOf(answer)}
}

// stringsOf returns the strings in a JSON array.
func stringsOf(value any) (list []string) {
	values, _ := value.([]any)
	for _, element := range values {
		if text, ok := element.(string); ok {
			list = append(list, text)
		}
	}
	return list
}

// revoke implements the revocation endpoint (RFC 7009 section 2). An unknown token is not an error.
func (a *AuthorizationServer) revoke(x *Exchange) reply {
	form := x.Request.Form()
	client, refusal := a.authenticated(x, form)
	if refusal != nil {
		return *refusal
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if token, found := a.refresh[form.Get("token")]; found && token.family.owner.Client == client.ID {
		a.revokeFamily(token.family)
	}
	if token, found := a.access[form.Get("token")]; found && token.family.owner.Client == client.ID {
		token.revoked = true
	}
	return reply{}
}
