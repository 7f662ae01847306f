package access_test

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/tenant/accessbridge"
	"github.com/psych-systems/psych-go/messages"
)

// provider is an identity provider with one key at a time.
type provider struct {
	*httptest.Server

	// keyRequests counts the requests for its keys.
	keyRequests atomic.Int64
	key         atomic.Pointer[rsa.PrivateKey]
	keyID       atomic.Pointer[string]
	keysDown    atomic.Bool
}

func newProvider(t *testing.T) *provider {
	p := &provider{}
	p.rotate(t, "first")
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/.well-known/openid-configuration":
			_ = json.NewEncoder(w).Encode(map[string]string{"issuer": p.URL, "jwks_uri": p.URL + "/keys"})
		case r.URL.Path == "/keys" && !p.keysDown.Load():
			p.keyRequests.Add(1)
			_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: p.key.Load().Public(), KeyID: *p.keyID.Load(), Use: "sig"}}})
		default:
			w.WriteHeader(http.StatusBadGateway)
		}
	}))
	t.Cleanup(p.Close)
	return p
}

func (p *provider) rotate(t *testing.T, id string) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	p.key.Store(key)
	p.keyID.Store(&id)
}

// sign returns a signed token with valid default claims. Entries in the claims argument override the defaults.
func (p *provider) sign(t *testing.T, with jose.SigningKey, claims map[string]any) string {
	t.Helper()
	all := map[string]any{
		"iss": p.URL, "aud": "psych", "sub": "ann", "exp": time.Now().Add(time.Minute).Unix(), "org": map[string]any{"id": "acme"}, "groups": []string{"deciders", "x"},
	}
	for name, value := range claims {
		all[name] = value
	}
	if with.Key == nil {
		with = jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: p.key.Load(), KeyID: *p.keyID.Load()}}
	}
	signer, err := jose.NewSigner(with, nil)
	if err != nil {
		t.Fatal(err)
	}
	body, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := signer.Sign(body)
	if err != nil {
		t.Fatal(err)
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestOIDC_AcceptsOnlyValidTokens(t *testing.T) {
	p := newProvider(t)
	callers := access.NewOIDC(access.OIDCOptions{Issuer: p.URL, Audiences: []string{"other resource", "psych"}, Tenant: "org.id", Roles: "groups", ApproverIs: "deciders"})
	caller, err := callers.Authenticate(t.Context(), p.sign(t, jose.SigningKey{}, nil))
	if err != nil || caller.Scope != (messages.Scope{Tenant: "acme", Principal: "ann"}) || !slices.Equal(caller.Roles, []access.Role{access.Approver}) {
		t.Fatalf("%+v, %v", caller, err)
	}
	untrustedKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	public, err := json.Marshal(p.key.Load().Public())
	if err != nil {
		t.Fatal(err)
	}
	for name, token := range map[string]string{
		"for another audience":         p.sign(t, jose.SigningKey{}, map[string]any{"aud": "other"}),
		"without an audience":          p.sign(t, jose.SigningKey{}, map[string]any{"aud": nil}),
		"from another issuer":          p.sign(t, jose.SigningKey{}, map[string]any{"iss": "https://id.example.com"}),
		"that has expired":             p.sign(t, jose.SigningKey{}, map[string]any{"exp": time.Now().Add(-time.Minute).Unix()}),
		"without an expiry":            p.sign(t, jose.SigningKey{}, map[string]any{"exp": nil}),
		"that is not valid yet":        p.sign(t, jose.SigningKey{}, map[string]any{"nbf": time.Now().Add(time.Hour).Unix()}),
		"without a tenant":             p.sign(t, jose.SigningKey{}, map[string]any{"org": nil}),
		"without a subject":            p.sign(t, jose.SigningKey{}, map[string]any{"sub": ""}),
		"signed with an untrusted key": p.sign(t, jose.SigningKey{Algorithm: jose.RS256, Key: untrustedKey}, nil),
		"with a forged key ID":         p.sign(t, jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: untrustedKey, KeyID: "first"}}, nil),
		"signed with the public key":   p.sign(t, jose.SigningKey{Algorithm: jose.HS256, Key: public}, nil),
		"without a signature":          "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhbm4ifQ.",
		"that is malformed":            "a.b.c",
		"that is not a JWT":            "psych_x",
	} {
		if caller, err := callers.Authenticate(t.Context(), token); !isUnknown(err) {
			t.Errorf("a token %s: %+v, %v", name, caller, err)
		}
	}
	p.rotate(t, "second")
	if _, err := callers.Authenticate(t.Context(), p.sign(t, jose.SigningKey{}, nil)); err != nil {
		t.Errorf("after key rotation: %v", err)
	}
}

// An outage must not be reported as an invalid token.
func TestOIDC_ReportsOutageAsBusy(t *testing.T) {
	p := newProvider(t)
	token := p.sign(t, jose.SigningKey{}, nil)
	p.keysDown.Store(true)
	callers := access.Chain{access.NewOIDC(access.OIDCOptions{Issuer: p.URL, Audiences: []string{"other resource", "psych"}}), access.Chain{}}
	if _, err := callers.Authenticate(t.Context(), token); isUnknown(err) || failure.KindOf(err) != failure.KindBusy {
		t.Errorf("keys unavailable: %v", err)
	}
	p.Close()
	callers[0] = access.NewOIDC(access.OIDCOptions{Issuer: p.URL, Audiences: []string{"other resource", "psych"}})
	for range 2 {
		if _, err := callers.Authenticate(t.Context(), token); isUnknown(err) || failure.KindOf(err) != failure.KindBusy {
			t.Errorf("provider unreachable: %v", err)
		}
	}
}

// Forged tokens must neither cause a request each nor lock out valid ones.
func TestOIDC_RateLimitsKeyFetches(t *testing.T) {
	p := newProvider(t)
	good := p.sign(t, jose.SigningKey{}, nil)
	untrustedKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	callers := access.NewOIDC(access.OIDCOptions{Issuer: p.URL, Audiences: []string{"psych"}, Tenant: "org.id"})
	for i := range 200 {
		forged := p.sign(t, jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: untrustedKey, KeyID: strconv.Itoa(i)}}, nil)
		if caller, err := callers.Authenticate(t.Context(), forged); err == nil {
			t.Fatalf("a forged token authenticated %+v", caller)
		}
	}
	if keyRequests := p.keyRequests.Load(); keyRequests > 15 {
		t.Errorf("200 forged tokens caused %d key requests", keyRequests)
	}
	if _, err := callers.Authenticate(t.Context(), good); err != nil {
		t.Errorf("a valid token was rejected: %v", err)
	}
}

func TestOIDC_NoRoleHasADefaultName(t *testing.T) {
	p := newProvider(t)
	token := p.sign(t, jose.SigningKey{}, map[string]any{"tenant": "acme", "roles": []string{"operator", "approver", "admin", "delegate", "metrics", "self_approver", "", "owners"}})
	for name, want := range map[string]int{"": 0, "others": 0, "owners": 6} {
		caller, err := access.NewOIDC(access.OIDCOptions{
			Issuer:         p.URL,
			Audiences:      []string{"psych"},
			OperatorIs:     name,
			ApproverIs:     name,
			AdminIs:        name,
			DelegateIs:     name,
			MetricsIs:      name,
			SelfApproverIs: name,
		}).Authenticate(t.Context(), token)
		if err != nil || len(caller.Roles) != want {
			t.Errorf("with the name %q for each role: got %v, %v; want %d roles", name, caller.Roles, err, want)
		}
	}
}

func TestOIDC_GivesAGroupOnlyForTheProvidersName(t *testing.T) {
	p := newProvider(t)
	callers := access.NewOIDC(access.OIDCOptions{
		Issuer:         p.URL,
		Audiences:      []string{"psych"},
		ApproverGroups: map[string]string{"finance": "/Staff/Finance", "cfo": "/Board", "unnamed": ""},
	})
	for _, test := range []struct {
		claim []string
		want  []access.Role
	}{
		{[]string{"/Staff/Finance"}, []access.Role{"approver:finance"}},
		{[]string{"/Staff/Finance", "/Board"}, []access.Role{"approver:cfo", "approver:finance"}},
		{[]string{"approver:finance", "finance", "/staff/finance", "/Staff", ""}, nil},
	} {
		caller, err := callers.Authenticate(t.Context(), p.sign(t, jose.SigningKey{}, map[string]any{"tenant": "acme", "roles": test.claim}))
		if err != nil || !slices.Equal(caller.Roles, test.want) {
			t.Errorf("the claim %q gives the roles %v, %v; want %v", test.claim, caller.Roles, err, test.want)
		}
	}
}

func TestOIDC_WarnsOnceOfARoleThatItIgnores(t *testing.T) {
	p := newProvider(t)
	for name, test := range map[string]struct {
		operatorIs string
		listed     []string
		want       []string
	}{
		"no role is named":      {"", []string{"operator", "approver"}, []string{"'operator: operator'", "'approver: approver'"}},
		"one role is named":     {"operator", []string{"operator", "approver"}, []string{"'approver: approver'"}},
		"another name is given": {"psych-operator", []string{"operator"}, nil},
		"unrelated groups":      {"", []string{"operators", "Approver", "admin"}, nil},
	} {
		core, logs := observer.New(zap.WarnLevel)
		callers := access.NewOIDC(access.OIDCOptions{Issuer: p.URL, Audiences: []string{"psych"}, OperatorIs: test.operatorIs})
		accessbridge.SetOIDCLogger(callers, zap.New(core))
		token := p.sign(t, jose.SigningKey{}, map[string]any{"tenant": "acme", "roles": test.listed})
		for range 2 {
			if _, err := callers.Authenticate(t.Context(), token); err != nil {
				t.Fatal(err)
			}
		}
		hasRemedy := func(entry observer.LoggedEntry, line string) bool {
			remedy, _ := entry.ContextMap()["remedy"].(string)
			return strings.Contains(remedy, line)
		}
		if !slices.EqualFunc(logs.All(), test.want, hasRemedy) {
			t.Errorf("%s: logged %v, want one warning for each of %q", name, logs.All(), test.want)
		}
	}
}
