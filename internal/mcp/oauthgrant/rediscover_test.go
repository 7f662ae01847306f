package oauthgrant

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestOtherScopes_AddNoScopeUnlessAFirstTokenWould(t *testing.T) {
	keeper := NewKeeper(Options{Config: &messages.Grant{}})
	resource := oauth.ProtectedResource{Scopes: []string{"admin", "write"}}
	for _, test := range []struct {
		refusal Refusal
		want    string
	}{
		{Refusal{}, "[[]]"},
		{Refusal{Status: http.StatusUnauthorized, Challenge: []string{`Bearer scope="write"`}}, "[[write]]"},
		{Refusal{Status: http.StatusUnauthorized}, "[[] [admin write]]"},
	} {
		if got := fmt.Sprint(keeper.otherScopes([]string{"read"}, resource, test.refusal)); got != test.want {
			t.Errorf("%+v: got %s, want %s", test.refusal, got, test.want)
		}
	}
}

const formerIssuer, ownIssuer = "https://as.example.com", "https://mcp.example.com"

// ownIssuerSite is an MCP server without resource metadata, whose own origin is an issuer. It is also the transport and
// the redirect of its Keeper.
type ownIssuerSite struct {
	// formerWorks means that the grant's issuer still has its token endpoint.
	formerWorks bool
	// loginAt is the issuer of the latest login.
	loginAt string
}

// RoundTrip implements [http.RoundTripper].
func (s *ownIssuerSite) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	switch url := r.URL.String(); {
	case url == ownIssuer+"/.well-known/oauth-authorization-server":
		fmt.Fprintf(w, `{"issuer":"%[1]s","token_endpoint":"%[1]s/token","registration_endpoint":"%[1]s/register"}`, ownIssuer)
	case url == ownIssuer+"/register":
		fmt.Fprint(w, `{"client_id":"new","client_secret":"secret"}`)
	case url == ownIssuer+"/token", url == formerIssuer+"/token" && s.formerWorks:
		fmt.Fprint(w, `{"access_token":"next","token_type":"Bearer"}`)
	default:
		w.WriteHeader(http.StatusNotFound)
	}
	return w.Result(), nil
}

// Begin implements [grant.AuthorizationRedirect].
func (s *ownIssuerSite) Begin(_ context.Context, about grant.Authorization) (grant.Redirection, error) {
	s.loginAt = about.Issuer
	return nil, errors.New("the user is absent")
}

// A missing document deletes no grant, but the server's own issuer is used if the grant's no longer works.
func TestRenew_UsesIssuerWithoutResourceMetadataOnlyIfRefreshFails(t *testing.T) {
	for _, grantType := range []string{authorizationCode, clientCredentials} {
		for formerWorks, want := range map[bool]string{true: formerIssuer, false: ownIssuer} {
			key, err := messages.NewPoolKey(messages.Scope{Tenant: "acme", Principal: "ann"}, ownIssuer+"/mcp", messages.TransportHTTP, "a grant")
			if err != nil {
				t.Fatal(err)
			}
			first := &record{
				server:     oauth.Server{Issuer: formerIssuer, TokenEndpoint: formerIssuer + "/token", RegistrationEndpoint: formerIssuer + "/register"},
				client:     oauth.Identity{ID: "psych", Method: "client_secret_basic", Secret: secret.NewText("secret")},
				registered: true,
				access:     secret.NewText("access"),
				refresh:    secret.NewText("refresh"),
				obtained:   time.Now(),
			}
			value, err := first.encode()
			if err != nil {
				t.Fatal(err)
			}
			store := memory.New()
			if _, err := store.Swap(t.Context(), keyOf(key, formerIssuer), 0, value); err != nil {
				t.Fatal(err)
			}
			site := &ownIssuerSite{formerWorks: formerWorks}
			keeper := NewKeeper(Options{
				Key:           key,
				Config:        &messages.Grant{Type: grantType, AllowRegistration: true},
				HTTP:          &http.Client{Transport: site},
				Store:         store,
				Consents:      NewConsents(store),
				Registrations: NewRegistrations(store),
				Redirect:      site,
			})
			held, err := keeper.Restore(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			token, err := keeper.Renew(t.Context(), held.Version, Refusal{Status: http.StatusUnauthorized})
			if formerWorks && err != nil {
				t.Errorf("%s: the refresh failed: %v", grantType, err)
			}
			got := token.Issuer
			if grantType == authorizationCode {
				_, err = keeper.Obtain(t.Context(), nil, Refusal{}, true)
				got = site.loginAt
			}
			if got != want {
				t.Errorf("%s: the issuer is %q, want %q (%v)", grantType, got, want, err)
			}
		}
	}
}
