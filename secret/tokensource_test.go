package secret_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

func TestTokenSources_SetDiscardsCachedToken(t *testing.T) {
	var sources secret.TokenSources
	scope := messages.Scope{Tenant: "acme"}
	for _, token := range []string{"revoked", "new"} {
		sources.Set(scope, "api", "ann", oauth2.StaticTokenSource(&oauth2.Token{AccessToken: token, Expiry: time.Now().Add(time.Hour)}))
		if got, err := sources.Resolve(t.Context(), scope, "api"); err != nil || got.Value.Reveal() != token {
			t.Errorf("did not resolve the %s token: %v", token, err)
		}
	}
}

type failingSource struct{ err error }

func (s failingSource) Token() (*oauth2.Token, error) { return nil, s.err }

func TestTokenSources_DistinguishesExpiredTokenFromOutage(t *testing.T) {
	expired := &oauth2.Token{AccessToken: "old", Expiry: time.Now().Add(-time.Minute)}
	refreshing := func(status int, code string) oauth2.TokenSource {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
			_, _ = fmt.Fprintf(w, `{"error":%q}`, code)
		}))
		t.Cleanup(server.Close)
		config := oauth2.Config{Endpoint: oauth2.Endpoint{TokenURL: server.URL}}
		return config.TokenSource(t.Context(), &oauth2.Token{RefreshToken: "refresh"})
	}
	for name, c := range map[string]struct {
		source oauth2.TokenSource
		outage bool
	}{
		"no refresh token":        {new(oauth2.Config).TokenSource(t.Context(), expired), false},
		"static":                  {oauth2.StaticTokenSource(expired), false},
		"own denial":              {failingSource{failure.New(failure.KindAccessDenied, "signed out", nil)}, false},
		"expired refresh token":   {refreshing(400, "invalid_grant"), false},
		"invalid_grant as a 500":  {refreshing(500, "invalid_grant"), false},
		"unavailable":             {refreshing(503, ""), true},
		"temporarily_unavailable": {refreshing(400, "temporarily_unavailable"), true},
		"network":                 {failingSource{io.ErrUnexpectedEOF}, true},
	} {
		var sources secret.TokenSources
		scope := messages.Scope{Tenant: "acme"}
		sources.Set(scope, "api", "ann", c.source)
		_, err := sources.Resolve(t.Context(), scope, "api")
		if errors.Is(err, secret.ErrUnavailable) != c.outage || (failure.KindOf(err) == failure.KindAccessDenied) == c.outage {
			t.Errorf("%s: error = %v, want an outage: %t", name, err, c.outage)
		}
	}
}
