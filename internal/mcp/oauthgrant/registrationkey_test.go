package oauthgrant

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestKeyOf_FindsAClientWhoseKeyHasTheLocalhostPort(t *testing.T) {
	const issuer, uri = "https://login.example.com", "http://localhost:8080/console/"
	registrations := &Registrations{store: memory.New()}
	requested := oauth.Registration{RedirectURIs: []string{uri}}
	older := tokenstore.Key{Owner: tokenstore.Owner{Tenant: "acme"}, Name: clientPrefix + digest(issuer, uri, "", "", "", "")}
	if key, err := registrations.keyOf(t.Context(), "acme", issuer, requested); err != nil || key == older {
		t.Errorf("a new client has the key %v: %v", key, err)
	}
	if _, err := registrations.store.Swap(t.Context(), older, 0, []byte(`{"id":"old"}`)); err != nil {
		t.Fatal(err)
	}
	if key, err := registrations.keyOf(t.Context(), "acme", issuer, requested); err != nil || key != older {
		t.Errorf("the stored client has the key %v: %v", key, err)
	}
}
