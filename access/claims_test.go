package access_test

import (
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/psych-systems/psych-go/access"
)

func TestOIDC_FixedTenantNeedsTheRequiredClaims(t *testing.T) {
	t.Parallel()
	p := newProvider(t)
	staff := map[string]string{"hd": "acme.example", "groups": "x", "verified": "true"}
	for name, c := range map[string]struct {
		tenant  string
		require map[string]string
		claims  map[string]any
		// rejection is a part of the error, or "" if the token is accepted.
		rejection string
	}{
		"a private issuer":            {"acme", map[string]string{}, map[string]any{"tenant": "globex"}, ""},
		"a string, a list and a flag": {"acme", staff, map[string]any{"hd": "acme.example", "verified": true}, ""},
		"no declaration":              {"acme", nil, nil, "needs Require"},
		"a missing claim":             {"acme", staff, map[string]any{"verified": true}, `lacks the required claim "hd"`},
		"another value":               {"acme", staff, map[string]any{"hd": "evil acme.example", "verified": true}, `claim "hd" does not have`},
		"a flag that is off":          {"acme", staff, map[string]any{"hd": "acme.example", "verified": false}, `claim "verified" does not have`},
		"no claim for the tenant":     {"", nil, nil, `lacks the claim "tenant"`},
		"no claim for the user":       {"", nil, map[string]any{"tenant": "acme", "sub": nil}, `lacks the claim "sub"`},
	} {
		callers := access.NewOIDC(access.OIDCOptions{Issuer: p.URL, Audiences: []string{"psych"}, FixedTenant: c.tenant, Require: c.require})
		caller, err := callers.Authenticate(t.Context(), p.sign(t, jose.SigningKey{}, c.claims))
		switch {
		case c.rejection == "" && (err != nil || caller.Scope.Tenant != "acme"):
			t.Errorf("%s: got %+v, %v", name, caller, err)
		case c.rejection != "" && (!isUnknown(err) || !strings.Contains(err.Error(), c.rejection) || strings.Contains(err.Error(), "acme.example")):
			t.Errorf("%s: got %v, want an error with %q", name, err, c.rejection)
		}
	}
}

func TestOIDC_ReadsTheUsersName(t *testing.T) {
	t.Parallel()
	p := newProvider(t)
	callers := access.NewOIDC(access.OIDCOptions{Issuer: p.URL, Audiences: []string{"psych"}, Tenant: "org.id"})
	for want, claims := range map[string]map[string]any{
		"Ann Lee":          {"name": "Ann\nLee", "email": "ann@acme.example"},
		"ann@acme.example": {"name": " ", "preferred_username": 7, "email": "ann@acme.example"},
		"":                 nil,
	} {
		caller, err := callers.Authenticate(t.Context(), p.sign(t, jose.SigningKey{}, claims))
		if err != nil || caller.DisplayName != want || caller.Name() != "ann" {
			t.Errorf("got %+v, %v; want the name %q", caller, err, want)
		}
	}
}

func TestOIDC_RejectsAnUnverifiedAddressAsThePrincipal(t *testing.T) {
	t.Parallel()
	p := newProvider(t)
	const address = "ann@acme.example"
	const prefixed = "https://acme.example/email"
	for _, c := range []struct {
		principal string
		claims    map[string]any
		rejected  bool
	}{
		{"email", map[string]any{"email": address, "email_verified": false}, true},
		{"email", map[string]any{"email": address, "email_verified": "false"}, true},
		{prefixed, map[string]any{prefixed: address, prefixed + "_verified": false}, true},
		{"email", map[string]any{"email": address, "email_verified": true}, false},
		{"email", map[string]any{"email": address}, false},
		{"sub", map[string]any{"email": address, "email_verified": false}, false},
	} {
		callers := access.NewOIDC(access.OIDCOptions{Issuer: p.URL, Audiences: []string{"psych"}, Tenant: "org.id", Principal: c.principal})
		_, err := callers.Authenticate(t.Context(), p.sign(t, jose.SigningKey{}, c.claims))
		if isUnknown(err) != c.rejected || (err == nil) == c.rejected {
			t.Errorf("the principal %s with %v: got %v, want rejected = %t", c.principal, c.claims, err, c.rejected)
		}
	}
}
