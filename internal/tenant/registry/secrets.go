package registry

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/core/seal"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// Secrets resolves a credential from the operator's resolver, or else from the store.
type Secrets struct {
	// Configured is the operator's resolver.
	Configured secret.Resolver

	registry *Registry
	planes   *policy.Planes
	keys     []seal.Key
}

// NewSecrets returns a resolver. The first key, if any, encrypts; all keys decrypt.
func NewSecrets(r *Registry, p *policy.Planes, configured secret.Resolver, keys []secret.Text) (*Secrets, error) {
	derived, err := seal.DeriveAll(keys, seal.StoredSecrets)
	if err != nil {
		return nil, err
	}
	return &Secrets{Configured: configured, registry: r, planes: p, keys: derived}, nil
}

// Seal returns the stored form of a value.
func (s *Secrets) Seal(key journal.ResourceKey, value secret.Text, byTenant bool) (Secret, error) {
	if len(s.keys) == 0 {
		return Secret{}, failure.New(failure.KindInvalidArguments,
			"stored secrets are encrypted, but no key is configured; set secrets.token_key (in Go, Options.SecretKeys)", nil)
	}
	return Secret{rand.Text(), s.keys[0].Seal([]byte(value.Reveal()), SecretLocation(key, byTenant)...), byTenant}, nil
}

// SecretLocation returns what the encryption of a secret is bound to.
func SecretLocation(key journal.ResourceKey, byTenant bool) []string {
	return []string{key.Tenant, key.Principal, key.Name, strconv.FormatBool(byTenant)}
}

// Resolve implements [secret.Resolver].
func (s *Secrets) Resolve(ctx context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	credential, _, err := s.resolve(ctx, scope, name)
	return credential, err
}

// Restricted reports whether a tenant's admin, and not the operator, chose to send a secret to a
// canonical URL.
func (s *Secrets) Restricted(tenant, name, url string) bool {
	return s.registry.Count(KindSecretUse, tenant) > 0 && !s.planes.Policy().Binds(tenant, name) &&
		s.registry.Get(SecretUse(tenant, name, url).ResourceKey) != nil
}

// ResolveFor resolves a secret for an MCP server. If the use is [Secrets.Restricted], it fails unless the
// tenant itself supplied the secret's value. The same check runs when a Spec is published, but it must be
// repeated here: the name may refer to one of the operator's secrets later, or for another principal.
func (s *Secrets) ResolveFor(ctx context.Context, scope messages.Scope, name, url string) (secret.Credential, error) {
	credential, byTenant, err := s.resolve(ctx, scope, name)
	if err == nil && !byTenant && s.Restricted(scope.Tenant, name, url) {
		what := fmt.Sprintf("credential %s belongs to the operator, but the tenant chose this server", secretname.Quote(name))
		return secret.Credential{}, modeltext.Failure(failure.KindAccessDenied, what, "; an operator must list the URL in the tenant's credentials setting", nil)
	}
	return credential, err
}

// CatchUp loads the changes that other processes have made to a tenant's stored secrets. It does nothing for a tenant
// without any, because the search for a secret that is missing reads the store anyway. If the store is unavailable,
// the replica remains usable for as long as [Registry.Fresh] permits.
func (s *Secrets) CatchUp(ctx context.Context, tenant string) {
	if s.registry.Count(KindSecret, tenant) > 0 {
		_ = s.registry.CatchUp(ctx, tenant)
	}
}

func (s *Secrets) resolve(ctx context.Context, scope messages.Scope, name string) (_ secret.Credential, byTenant bool, _ error) {
	credential, configuredErr := s.Configured.Resolve(ctx, scope, name)
	if configuredErr == nil || failure.KindOf(configuredErr) != failure.KindCredentialNotFound {
		return credential, false, configuredErr
	}
	entry, err := s.registry.find(ctx, scope.Tenant, func() *Entry { return s.stored(scope, name) })
	if err != nil {
		return secret.Credential{}, false, errors.Join(err, secret.ErrUnavailable)
	}
	if entry == nil {
		return secret.Credential{}, false, configuredErr
	}
	stored := entry.Secret
	for _, key := range s.keys {
		if value, ok := key.Open(stored.Sealed, SecretLocation(entry.ResourceKey, stored.ByTenant)...); ok {
			return secret.Credential{Value: secret.NewText(string(value)), Identity: stored.Identity}, stored.ByTenant, nil
		}
	}
	what := "cannot decrypt stored credential " + secretname.Quote(name)
	return secret.Credential{}, false, modeltext.Failure(failure.KindSpecInvalid, what, "; add its key to secrets.former_token_keys, or write it again", nil)
}

// stored returns the replica's secret for a Scope's principal, or else the one for its whole tenant, or nil.
func (s *Secrets) stored(scope messages.Scope, name string) *Entry {
	of := func(principal string) *Entry {
		return s.registry.Get(journal.ResourceKey{
			Kind:      KindSecret,
			Tenant:    scope.Tenant,
			Principal: principal,
			Name:      name,
		})
	}
	return cmp.Or(of(scope.Principal), of(All))
}

// Lacks reports whether a Scope has no secret with the given name. Before it reports true, it calls load, which must load
// the changes of other processes. A caller that expects many secrets to be missing can thus share one [Registry.Sync]
// among them. Resolving each of them would exceed the rate limit of [Registry.CatchUp].
func (s *Secrets) Lacks(ctx context.Context, scope messages.Scope, name string, load func() error) bool {
	if s.stored(scope, name) != nil {
		return false
	}
	if _, err := s.Configured.Resolve(ctx, scope, name); failure.KindOf(err) != failure.KindCredentialNotFound {
		return false
	}
	return load() == nil && s.stored(scope, name) == nil
}

// digestLocation differs from the location of every stored secret, which has four parts.
const digestLocation = "request digest"

// SealDigest encrypts the digest of a request that may contain a secret. Without a key it returns the digest, because no
// secret can be stored then.
func (s *Secrets) SealDigest(digest []byte) []byte {
	if len(s.keys) == 0 {
		return digest
	}
	return s.keys[0].Seal(digest, digestLocation)
}

// OpenDigest is the inverse of [Secrets.SealDigest]. It returns its argument if no key decrypts it.
func (s *Secrets) OpenDigest(sealed []byte) []byte {
	for _, key := range s.keys {
		if digest, ok := key.Open(sealed, digestLocation); ok {
			return digest
		}
	}
	return sealed
}

// RestrictedSpecs maps the names of secrets to the sorted names of the tenant's own Specs whose use of them is
// restricted, which is [Secrets.Restricted]. The Runs of those Specs fail if the operator supplies the secret's value.
func (r *Registry) RestrictedSpecs(tenant string, restricted func(tenant, name, url string) bool) map[string][]string {
	if r.Count(KindSecretUse, tenant) == 0 {
		return nil
	}
	specs := map[string][]string{}
	for _, entry := range r.List(KindSpec, tenant) {
		version, owner := r.Spec(tenant, entry.Name)
		if owner != tenant {
			continue
		}
		for _, name := range restrictedIn(tenant, version, restricted) {
			specs[name] = append(specs[name], entry.Name)
		}
	}
	for name, names := range specs {
		slices.Sort(names)
		specs[name] = slices.Compact(names)
	}
	return specs
}

// restrictedIn returns the secrets whose use by a Version or its sub-agents is restricted.
func restrictedIn(tenant string, version spec.Version, restricted func(tenant, name, url string) bool) (names []string) {
	for _, agent := range version.Tree() {
		for _, server := range agent.Spec().MCPServers {
			use, err := policy.UseOfServer(tenant, server)
			if err != nil {
				continue // no Run can use this server
			}
			for _, name := range append([]string{use.Credential}, use.Secrets...) {
				if restricted(tenant, name, use.URL) {
					names = append(names, name)
				}
			}
		}
	}
	return names
}
