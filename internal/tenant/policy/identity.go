package policy

import (
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/messages"
)

func (r *rules) setIdentityURLs(tenant Tenant) error {
	for _, url := range tenant.IdentityURLs {
		canonical, err := messages.CanonicalURL(url)
		if err != nil {
			return fmt.Errorf("identity_urls: %w", err)
		}
		r.identityURLs = append(r.identityURLs, canonical)
	}
	slices.Sort(r.identityURLs)
	return nil
}

// ListsIdentityURL reports whether a tenant's identity_urls setting has a canonical URL.
func (p *Policy) ListsIdentityURL(tenant, url string) bool {
	return hasSorted(p.rulesOf(tenant).identityURLs, url)
}

// CheckIdentity returns failure.AccessDenied unless a Spec from the tenant's admin may send identity tokens to the
// server's URL. It does not apply to the operator's Specs.
func (p *Policy) CheckIdentity(use Use) error {
	if p.ListsIdentityURL(use.Tenant, use.URL) {
		return nil
	}
	return deniedBySetting(nil, fmt.Sprintf("server %q may not receive the users' identity", use.Server),
		fmt.Sprintf("; have an operator list its URL in the identity_urls setting of tenant %q", use.Tenant))
}

func (c *changes) identityURLs(old, now *rules) {
	for _, added := range without(now.identityURLs, old.identityURLs) {
		c.add("identity_urls now permits %s", secretname.Address(added))
	}
}
