package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

const maxSecretBytes = 32 << 10

// Secret describes a stored secret. No method returns its value.
type Secret struct {
	Name string `json:"name"`
	// Principal is "*" if the secret applies to every principal without one of its own.
	Principal string `json:"principal"`
	// Owner is "tenant" if one of the tenant's admins wrote the value, and "operator" if an operator did. An operator's secret
	// is not sent to a server that a tenant's admin has chosen.
	Owner string `json:"owner"`
	Meta
}

func secretOf(entry *registry.Entry) Secret {
	owner := "operator"
	if entry.Secret.ByTenant {
		owner = "tenant"
	}
	return Secret{Name: entry.Name, Principal: entry.Principal, Owner: owner, Meta: metaOf(entry)}
}

func secretKey(scope messages.Scope, name string) journal.ResourceKey {
	return journal.ResourceKey{
		Kind:      registry.KindSecret,
		Tenant:    scope.Tenant,
		Principal: cmp.Or(scope.Principal, registry.All),
		Name:      name,
	}
}

// Secrets lists a tenant's stored secrets, by name and principal.
func (c Client) Secrets(ctx context.Context, tenant string, page Page) (secrets []Secret, next string, err error) {
	if _, err := c.beginRead(ctx, tenant); err != nil {
		return nil, "", err
	}
	return pageByName(page, c.host.List(registry.KindSecret, tenant), func(e *registry.Entry) string { return e.Name + "," + e.Principal }, secretOf)
}

// Secret describes one stored secret. An empty principal means "*".
func (c Client) Secret(ctx context.Context, scope messages.Scope, name string) (Secret, error) {
	if _, err := c.beginRead(ctx, scope.Tenant); err != nil {
		return Secret{}, err
	}
	if entry := c.host.Get(secretKey(scope, name)); entry != nil {
		return secretOf(entry), nil
	}
	return Secret{}, notFound("stored secret", name)
}

// PutSecret encrypts and stores a literal value. A line break after a one-line value is removed. An
// empty principal means "*".
func (c Client) PutSecret(ctx context.Context, scope messages.Scope, name string, value secret.Text, etag string) (Secret, error) {
	key := secretKey(scope, name)
	if err := c.checkSecretWrite(key); err != nil {
		return Secret{}, err
	}
	if line := strings.TrimRight(value.Reveal(), "\r\n"); !strings.Contains(line, "\n") {
		value = secret.NewText(line)
	}
	if value.IsZero() || len(value.Reveal()) > maxSecretBytes {
		return Secret{}, invalid("value must have from 1 to %d bytes", maxSecretBytes)
	}
	if err := c.checkNotConfigured(ctx, key); err != nil {
		return Secret{}, err
	}
	sealed, err := c.host.Secrets.Seal(key, value, !c.isOperator())
	if err != nil {
		return Secret{}, err
	}
	entry, err := c.write(ctx, "put", key, func(detail *string) ([]journal.Resource, error) {
		*detail = "principal " + key.Principal
		data, err := json.Marshal(sealed)
		return []journal.Resource{{ResourceKey: key, Data: data}}, cmp.Or(err, c.checkPut(key, etag), c.checkSize(key, data))
	})
	if err != nil {
		return Secret{}, err
	}
	return secretOf(entry), nil
}

// DeleteSecret deletes a stored secret. An empty principal means "*".
func (c Client) DeleteSecret(ctx context.Context, scope messages.Scope, name, etag string) error {
	key := secretKey(scope, name)
	if err := c.checkSecretWrite(key); err != nil {
		return err
	}
	configured := c.checkNotConfigured(ctx, key)
	_, err := c.write(ctx, "delete", key, func(detail *string) ([]journal.Resource, error) {
		if configured != nil && c.host.Get(key) == nil {
			return nil, configured
		}
		*detail = "principal " + key.Principal
		return c.planDelete(key, etag)
	})
	return err
}

func (c Client) checkSecretWrite(key journal.ResourceKey) error {
	switch err := c.CheckWrite(key.Tenant); {
	case err != nil:
		return err
	case key.Tenant == Platform:
		return invalid(`tenant "*" holds the process's secrets, which only the operator's files can define`)
	case spec.CredentialFault(key.Name) != "":
		return invalid("name %s", spec.CredentialFault(key.Name))
	}
	return checkName("principal", key.Principal)
}

// checkNotConfigured fails if the operator's resolver defines the secret, or if the resolver cannot be
// checked.
func (c Client) checkNotConfigured(ctx context.Context, key journal.ResourceKey) error {
	switch _, err := c.host.Secrets.Configured.Resolve(ctx, messages.Scope{Tenant: key.Tenant, Principal: key.Principal}, key.Name); {
	case err == nil:
		return readOnly("secret", key.Name)
	case failure.KindOf(err) != failure.KindCredentialNotFound:
		return failure.New(failure.KindBusy, "cannot check whether the operator's files define this secret; try again later", err)
	}
	return nil
}
