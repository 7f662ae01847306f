package runs_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

const (
	tokenWarning   = "token requests are failing"
	tokenLogSecret = "the-secret-of-the-client"
	tokenLifetime  = 10 * time.Minute
)

// tokenLogWorld is a runtime in which acme has made one call with a token that lasts for tokenLifetime.
type tokenLogWorld struct {
	t       testing.TB
	issuer  *mcptest.AuthorizationServer
	url     string
	runtime *psych.Runtime
	version spec.Version
	logs    *observer.ObservedLogs
}

func newTokenLogWorld(t testing.TB, grant *spec.OAuth) *tokenLogWorld {
	client := mcptest.Client{ID: "app", Secret: tokenLogSecret, RedirectURIs: []string{"http://127.0.0.1/callback"}}
	issuer, server := harness.Protected(t, mcptest.Authority{Clients: []mcptest.Client{client}, Lifetime: tokenLifetime}, mcptest.Protection{})
	if grant.PreregisteredClientID != "" {
		preregistered := *grant
		preregistered.Issuer = issuer.Issuer()
		preregistered.ClientSecretCredential = "client"
		grant = &preregistered
	}
	core, logs := observer.New(zap.WarnLevel)
	w := &tokenLogWorld{t: t, issuer: issuer, url: server.URL(), version: harness.OAuthAgent(t, server, grant), logs: logs}
	w.runtime = harness.Start(t, psych.Options{
		Logger: zap.New(core),
		Model:  harness.ByInput(),
		MCP: &psych.MCP{
			Secrets:   harness.Secrets{"acme": {"client": tokenLogSecret}},
			Redirect:  &harness.Consent{Network: nettest.NetworkOf(t)},
			IdleClose: time.Hour,
		},
	})
	if outcome := w.call(); outcome != journal.OutcomeOK {
		t.Fatalf("the first call is %q", outcome)
	}
	return w
}

func (w *tokenLogWorld) call() journal.Outcome {
	return findAs(w.t, w.runtime, harness.Acme, w.version)
}

// failTokenRequests invalidates the current token, and makes a call while the issuer responds as given.
func (w *tokenLogWorld) failTokenRequests(response mcptest.Behaviour) {
	w.issuer.RevokeTokens()
	w.issuer.On(mcptest.TokenEndpoint, response)
	w.call()
}

func TestTokenWarning_OnlyWhenTheOperatorMayHaveToAct(t *testing.T) {
	t.Parallel()
	oauthError := func(status int, code string) mcptest.Behaviour {
		return mcptest.Status(status, "application/json", fmt.Sprintf(`{"error":%q,"error_description":"no use of %s"}`, code, tokenLogSecret))
	}
	unavailable := mcptest.Status(503, "text/plain", "down")
	client := &spec.OAuth{PreregisteredClientID: "app"}
	user := &spec.OAuth{PreregisteredClientID: "app", Grant: spec.GrantAuthorizationCode}
	onCall := func(response mcptest.Behaviour) func(*tokenLogWorld) {
		return func(w *tokenLogWorld) { w.failTokenRequests(response) }
	}
	inBackground := func(response mcptest.Behaviour) func(*tokenLogWorld) {
		return func(w *tokenLogWorld) {
			before := len(w.issuer.Requests(mcptest.TokenEndpoint))
			w.issuer.On(mcptest.TokenEndpoint, response)
			time.Sleep(tokenLifetime)
			if sent := len(w.issuer.Requests(mcptest.TokenEndpoint)) - before; sent < 2 {
				w.t.Errorf("the issuer got %d requests", sent)
			}
		}
	}
	for name, row := range map[string]struct {
		grant *spec.OAuth
		play  func(*tokenLogWorld)
		// cause is part of the warning's error, or "" if there must be no warning.
		cause string
	}{
		"the issuer is down":                {client, onCall(unavailable), "503"},
		"the issuer is down for a user":     {user, onCall(unavailable), "503"},
		"the client is rejected":            {client, onCall(oauthError(401, "invalid_client")), "invalid_client"},
		"a user's client is rejected":       {user, onCall(oauthError(401, "invalid_client")), "invalid_client"},
		"background refreshes keep failing": {client, inBackground(unavailable), "503"},
		"a retry succeeds":                  {client, onCall(unavailable.Times(3)), ""},
		"a background refresh heals":        {client, inBackground(unavailable.Times(3)), ""},
		"a user's grant has ended":          {user, onCall(oauthError(400, "invalid_grant").Once()), ""},
		"a registered client is forgotten":  {harness.UserGrant, onCall(oauthError(401, "invalid_client").Once()), ""},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				w := newTokenLogWorld(t, row.grant)
				row.play(w)
				warnings := w.logs.FilterMessage(tokenWarning).All()
				if (len(warnings) == 0) != (row.cause == "") {
					t.Fatalf("the warnings are %v", warnings)
				}
				for _, entry := range warnings {
					fields := entry.ContextMap()
					namesOwner := fields["tenant"] == "acme" && fields["server"] == "crm" && fields["url"] == w.url
					if !namesOwner || !strings.Contains(fmt.Sprint(fields["error"]), row.cause) {
						t.Errorf("the warning has the fields %v", fields)
					}
					for _, secret := range append(w.issuer.Secrets(), tokenLogSecret) {
						if strings.Contains(fmt.Sprint(fields), secret) {
							t.Errorf("the warning contains a secret: %v", fields)
						}
					}
				}
			})
		})
	}
}

func TestTokenWarning_OfATokenExchange(t *testing.T) {
	t.Parallel()
	// The identity provider responds with invalid_grant once the user's session there has ended.
	for code, warns := range map[string]bool{"invalid_grant": false, "invalid_client": true} {
		harness.Virtual(t, func(t testing.TB) {
			provider := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
			provider.On(mcptest.TokenEndpoint, mcptest.Status(400, "application/json", fmt.Sprintf(`{"error":%q}`, code)))
			issuer, server := harness.Protected(t, mcptest.Authority{Clients: []mcptest.Client{{ID: "app"}}}, mcptest.Protection{})
			core, logs := observer.New(zap.WarnLevel)
			runtime := harness.Start(t, psych.Options{Logger: zap.New(core), MCP: &psych.MCP{Secrets: harness.Secrets{"acme": {"id": "id-token"}}}})
			_, err := harness.Probe(t, runtime, server, &spec.OAuth{
				Grant:                 spec.GrantTokenExchange,
				Issuer:                issuer.Issuer(),
				PreregisteredClientID: "app",
				IdentityProvider:      &spec.IdentityProvider{Issuer: provider.Issuer(), ClientID: "sso", IDTokenCredential: "id"},
			})
			if err == nil || !strings.Contains(err.Error(), code) {
				t.Fatalf("got %v, want %s", err, code)
			}
			time.Sleep(time.Second) // the caller gets the error before it is logged
			if warnings := logs.FilterMessage(tokenWarning).All(); (len(warnings) > 0) != warns {
				t.Errorf("after %s, the warnings are %v", code, warnings)
			}
		})
	}
}

func TestTokenWarning_IsThrottled(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		w := newTokenLogWorld(t, harness.ClientGrant)
		w.failTokenRequests(mcptest.Status(400, "application/json", `{"error":"unauthorized_client"}`))
		for range 9 {
			time.Sleep(10 * time.Second)
			w.call()
		}
		warnings := w.logs.FilterMessage(tokenWarning).All()
		if len(warnings) != 2 || warnings[1].ContextMap()["suppressed"] == int64(0) {
			t.Errorf("after 90 seconds, the warnings are %v", warnings)
		}
	})
}
