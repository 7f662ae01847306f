package oauth

import (
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/psych-systems/psych-go/secret"
)

func TestIncompleteSettings_AreRejectedWithTheirCause(t *testing.T) {
	server := Server{Issuer: "https://as.example", AuthorizationEndpoint: "https://as.example/authorize", CodeChallengeMethods: []string{methodS256}}
	authenticate := func(client Identity) error { return client.authenticate(server, &clientcredentials.Config{}) }
	authorize := func(at Server, state, verifier string) error {
		request := AuthorizationRequest{ClientID: "c", RedirectURI: "http://127.0.0.1/callback", State: state, Verifier: verifier}
		client := &Client{Resource: "https://mcp.example/mcp"}
		_, err := client.AuthorizationURL(at, request)
		return err
	}
	_, symmetricKey := algorithmFor(jose.JSONWebKey{Key: []byte("shared")}, server)
	for want, err := range map[string]error{
		"no client is configured":       authenticate(Identity{}),
		"requires a client secret":      authenticate(Identity{ID: "c", Method: methodBasic}),
		"requires a private key":        authenticate(Identity{ID: "c", Method: methodPrivateKey}),
		"neither PEM":                   authenticate(Identity{ID: "c", Key: secret.NewText("not a key")}),
		"unsupported type":              symmetricKey,
		"has no authorization_endpoint": authorize(Server{}, NewState(), NewVerifier()),
		"a state":                       authorize(server, "", NewVerifier()),
		"a code verifier":               authorize(server, NewState(), ""),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
