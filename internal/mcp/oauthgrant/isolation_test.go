package oauthgrant

import (
	"encoding/json"
	"testing"

	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// A server can name another authorization server at any time. That one must get nothing that belongs to the first.
func TestIsolation_ClientAndEndedGrantStayWithTheirIssuer(t *testing.T) {
	const configured = "https://id.example"
	for issuer, want := range map[string]bool{configured: true, "https://other.example": false} {
		keeper := newIdleKeeper(t, &messages.Grant{Type: authorizationCode, ClientId: "client", Issuer: configured, Consent: "given"})
		server := oauth.Server{Issuer: issuer}
		client, _, err := keeper.identity(t.Context(), server, nil, nil)
		if (err == nil) != want || (client.ID != "") != want {
			t.Errorf("%s gets the client %q: %v", issuer, client.ID, err)
		}

		ended, err := json.Marshal(endedGrant{Server: server})
		testfail.On(t, err)
		_, err = keeper.Store.Swap(t.Context(), endedKey(ownerOf(keeper.Key)), 0, ended)
		testfail.On(t, err)
		previous, err := keeper.previousGrant(t.Context())
		if err != nil || (previous != nil) != want {
			t.Errorf("after a grant of %s has ended, previousGrant = %v, %v", issuer, previous, err)
		}
	}
}

func TestIsolation_GrantOfANewIssuerDeletesTheFormerOne(t *testing.T) {
	ctx := t.Context()
	keeper := newIdleKeeper(t, &messages.Grant{Type: authorizationCode})
	for _, issuer := range []string{"https://id.example", "https://other.example"} {
		server := oauth.Server{Issuer: issuer}
		before, _, err := keeper.previous(ctx, server)
		testfail.On(t, err)
		_, err = keeper.save(ctx, &record{server: server, access: secret.NewText("token")}, before)
		testfail.On(t, err)
		keys, err := keeper.Store.List(ctx, ownerOf(keeper.Key))
		if err != nil || len(keys) != 1 || keys[0] != keyOf(keeper.Key, issuer) {
			t.Errorf("after a grant of %s, the store has %v: %v", issuer, keys, err)
		}
	}
}

// newIdleKeeper returns a Keeper with an empty store and no HTTP client.
func newIdleKeeper(t *testing.T, config *messages.Grant) *Keeper {
	key, err := messages.NewPoolKey(messages.Scope{Tenant: "acme", Principal: "ann"}, "https://crm.example/mcp", messages.TransportHTTP, "a grant")
	testfail.On(t, err)
	return NewKeeper(Options{Key: key, Config: config, Store: memory.New()})
}
