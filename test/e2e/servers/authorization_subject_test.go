package servers_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// jwtFile resolves every name to the JWT that was stored last.
type jwtFile struct {
	atomic.Pointer[string]
	// next is stored when readsLeft reaches zero.
	next      atomic.Pointer[string]
	readsLeft atomic.Int64
}

func (f *jwtFile) Resolve(context.Context, messages.Scope, string) (secret.Credential, error) {
	jwt := *f.Load()
	if f.readsLeft.Add(-1) == 0 {
		f.Store(f.next.Load())
	}
	return harness.Identities.Of(jwt), nil
}

func unsignedJWT(issuer, subject string, serial int) string {
	claims := fmt.Sprintf(`{"iss":%q,"sub":%q,"jti":"%d"}`, issuer, subject, serial)
	return "e30." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".c2ln"
}

// withJWTGrants runs a test for each grant that presents a JWT. Its function call stores a JWT, calls a tool, and returns
// the JWT for which that call's token was issued.
func withJWTGrants(t *testing.T, test func(t testing.TB, file *jwtFile, call func(jwt string) string)) {
	t.Parallel()
	for _, grant := range []string{spec.GrantJWTBearer, spec.GrantTokenExchange} {
		t.Run(grant, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				issuer, server := harness.Protected(t, mcptest.Authority{
					Assertion: func(assertion string) string { return assertion },
					Clients:   []mcptest.Client{{ID: "app"}},
					Lifetime:  time.Minute,
				}, mcptest.Protection{})
				settings := &spec.OAuth{Grant: grant, Issuer: issuer.Issuer(), AssertionCredential: "jwt"}
				if grant == spec.GrantTokenExchange {
					provider := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
					provider.On(mcptest.TokenEndpoint, mcptest.Do("the ID token as the assertion", func(x *mcptest.Exchange) {
						const response = `{"access_token":%q,"token_type":"N_A","issued_token_type":"urn:ietf:params:oauth:token-type:id-jag"}`
						w := x.Writer()
						w.Header().Set("Content-Type", "application/json")
						fmt.Fprintf(w, response, x.Request.Form().Get("subject_token"))
					}))
					settings.AssertionCredential = ""
					settings.PreregisteredClientID = "app"
					settings.IdentityProvider = &spec.IdentityProvider{Issuer: provider.Issuer(), ClientID: "sso", IDTokenCredential: "jwt"}
				}
				file := &jwtFile{}
				runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Secrets: file}, Model: harness.ByInput()})
				version := harness.OAuthAgent(t, server, settings)
				test(t, file, func(jwt string) string {
					file.Store(&jwt)
					got, end := callOnce(t, runtime, harness.Acme, version, "crm__whoami")
					owner, found := issuer.Owner(harness.FromHex(got.Result))
					if !found {
						t.Fatalf("the call returned %q, and the Run %+v", got.Result, end.Error)
					}
					return owner.Subject
				})
			})
		})
	}
}

func TestJWTGrant_FollowsTheIssuerAndSubject(t *testing.T) {
	withJWTGrants(t, func(t testing.TB, _ *jwtFile, call func(string) string) {
		ann := unsignedJWT("sso", "ann", 1)
		for _, step := range []struct{ name, stored, want string }{
			{"the first JWT", ann, ann},
			{"a renewed JWT", unsignedJWT("sso", "ann", 2), ann},
			{"another subject", unsignedJWT("sso", "bob", 3), unsignedJWT("sso", "bob", 3)},
			{"another issuer", unsignedJWT("other", "bob", 4), unsignedJWT("other", "bob", 4)},
			{"an encrypted JWT", "a.b.c.d.e", "a.b.c.d.e"},
			{"another encrypted JWT", "f.g.h.i.j", "f.g.h.i.j"},
			{"the first subject again", unsignedJWT("sso", "ann", 5), ann},
		} {
			if got := call(step.stored); got != step.want {
				t.Errorf("%s: the call acted as %s, want %s", step.name, got, step.want)
			}
		}
	})
}

func TestJWTGrant_BackgroundRefreshKeepsItsAccount(t *testing.T) {
	withJWTGrants(t, func(t testing.TB, file *jwtFile, call func(string) string) {
		ann := unsignedJWT("sso", "ann", 1)
		call(ann)
		file.Store(new(unsignedJWT("sso", "bob", 2)))
		time.Sleep(65 * time.Second) // Ann's connection tries to renew its token
		if got := call(ann); got != ann {
			t.Errorf("Ann's call acted as %s", got)
		}
	})
}

// The JWT is read for the pool key, before each request, and for the token request. It changes after each of these in turn.
func TestJWTGrant_RequestFollowsAChangeOfAccount(t *testing.T) {
	withJWTGrants(t, func(t testing.TB, file *jwtFile, call func(string) string) {
		for reads := int64(1); reads <= 4; reads++ {
			ann := unsignedJWT("sso", fmt.Sprint("ann", reads), 1)
			bob := unsignedJWT("sso", fmt.Sprint("bob", reads), 1)
			file.next.Store(&bob)
			file.readsLeft.Store(reads)
			start := time.Now()
			if got := call(ann); got != bob {
				t.Errorf("after %d reads: the call acted as %s, want Bob", reads, got)
			}
			// A Run also recovers from a failed request, but only after a backoff. The clock is virtual.
			if waited := time.Since(start); waited >= 200*time.Millisecond {
				t.Errorf("after %d reads: the call waited %s for a retry", reads, waited)
			}
			if got := call(ann); got != ann {
				t.Errorf("after %d reads: Ann's next call acted as %s", reads, got)
			}
		}
	})
}
