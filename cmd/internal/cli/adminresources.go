package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

func (p *program) adminTenants() *cobra.Command {
	var restore bool
	put := p.adminWrite("put TENANT FILE", "Create a tenant or replace its policy", func(ctx context.Context, c admin.Client, args []string, etag string) (any, error) {
		policy, err := deployment.ReadFile(args[1], "the policy")
		if err != nil {
			return nil, err
		}
		write := c.PutTenant
		if restore {
			write = c.RestoreTenant
		}
		tenant, err := write(ctx, args[0], policy, etag)
		p.warn(tenant.Warnings)
		return tenant, err
	})
	put.Flags().BoolVar(&restore, "restore", false, "give a deleted tenant its remaining data back")
	return commandGroup("tenants", "Manage tenants and their policies",
		p.adminAction("list", "List the tenants that have a policy", func(ctx context.Context, c admin.Client, _ []string) error {
			return printPages(p, func(page admin.Page) ([]admin.Tenant, string, error) { return c.Tenants(ctx, page) })
		}),
		p.adminAction("get TENANT", "Show a tenant's policy", func(ctx context.Context, c admin.Client, args []string) error {
			return p.printResult(c.Tenant(ctx, args[0]))
		}),
		put,
		p.adminWrite("rm TENANT", "Delete a tenant's policy, Specs, secrets and tokens", func(ctx context.Context, c admin.Client, args []string, etag string) (any, error) {
			return nil, c.DeleteTenant(ctx, args[0], etag)
		}))
}

func (p *program) adminSpecs() *cobra.Command {
	var tenant string
	var group *cobra.Command
	// Without --tenant, a Spec is published for the platform, but must not replace the Specs of tenants.
	publisher := func(c admin.Client) admin.Client {
		if group.PersistentFlags().Changed("tenant") {
			return c
		}
		return c.KeepingTenantSpecs()
	}
	group = commandGroup("specs", "Publish Specs and roll them back",
		p.adminAction("list", "List the Specs of the platform or of a tenant", func(ctx context.Context, c admin.Client, _ []string) error {
			return printPages(p, func(page admin.Page) ([]admin.Spec, string, error) { return c.Specs(ctx, tenant, page) })
		}),
		p.adminAction("get NAME", "Show a Spec", func(ctx context.Context, c admin.Client, args []string) error {
			return p.printResult(c.Spec(ctx, tenant, args[0]))
		}),
		p.adminAction("versions NAME", "List a Spec's history, newest first", func(ctx context.Context, c admin.Client, args []string) error {
			return printPages(p, func(page admin.Page) ([]admin.Spec, string, error) { return c.SpecVersions(ctx, tenant, args[0], page) })
		}),
		p.adminWrite("put FILE", "Publish a Spec", func(ctx context.Context, c admin.Client, args []string, etag string) (any, error) {
			version, err := deployment.ReadSpec(args[0])
			if err != nil {
				return nil, err
			}
			published, err := publisher(c).PutSpec(ctx, tenant, version, etag)
			p.warn(published.Warnings)
			return published, err
		}),
		p.adminWrite("rollback NAME VERSION", "Publish an earlier Version again", func(ctx context.Context, c admin.Client, args []string, etag string) (any, error) {
			return publisher(c).RollbackSpec(ctx, tenant, args[0], args[1], etag)
		}),
		p.adminWrite("rm NAME", "Unpublish a Spec and keep its history", func(ctx context.Context, c admin.Client, args []string, etag string) (any, error) {
			return nil, c.DeleteSpec(ctx, tenant, args[0], etag)
		}))
	group.PersistentFlags().StringVar(&tenant, "tenant", admin.Platform, "the `TENANT` that owns the Spec, or * for the platform")
	return group
}

func (p *program) adminSecrets() *cobra.Command {
	return commandGroup("secrets", "Manage stored secrets",
		p.adminAction("list TENANT", "List a tenant's secrets, without values", func(ctx context.Context, c admin.Client, args []string) error {
			return printPages(p, func(page admin.Page) ([]admin.Secret, string, error) { return c.Secrets(ctx, args[0], page) })
		}),
		p.adminWrite("put TENANT[/PRINCIPAL] NAME", "Store the secret on standard input", func(ctx context.Context, c admin.Client, args []string, etag string) (any, error) {
			scope, err := messages.ParseScope(args[0])
			if err != nil {
				return nil, err
			}
			value, err := p.readInput(ctx, io.ReadAll)
			if err != nil {
				return nil, err
			}
			return c.PutSecret(ctx, scope, args[1], secret.NewText(value), etag)
		}),
		p.adminWrite("rm TENANT[/PRINCIPAL] NAME", "Delete a secret", func(ctx context.Context, c admin.Client, args []string, etag string) (any, error) {
			scope, err := messages.ParseScope(args[0])
			if err != nil {
				return nil, err
			}
			return nil, c.DeleteSecret(ctx, scope, args[1], etag)
		}))
}

func (p *program) adminTokens() *cobra.Command {
	var name, expiresIn, expiresAt string
	var roles []string
	create := p.adminAction("create TENANT/PRINCIPAL", "Create a token and print it once", func(ctx context.Context, c admin.Client, args []string) error {
		scope, scopeErr := messages.ParseScope(args[0])
		expiry, expiryErr := registry.ParseExpiry(expiresIn, expiresAt)
		if err := cmp.Or(scopeErr, expiryErr); err != nil {
			return usageError(err.Error(), err)
		}
		token := admin.Token{Name: name, Principal: scope.Principal, ExpiresAt: expiry}
		for _, role := range roles {
			token.Roles = append(token.Roles, access.Role(role))
		}
		token, value, err := c.CreateToken(ctx, scope.Tenant, token)
		if err != nil {
			return err
		}
		p.note("created the token named %s", token.Name)
		_, err = fmt.Fprintln(p.out, value.Reveal())
		return err
	})
	create.Flags().StringVar(&name, "name", "", "the token's `NAME`; random by default")
	create.Flags().StringSliceVar(&roles, "role", nil, "additional roles: operator, approver, approver:GROUP, self_approver, admin, delegate or metrics")
	create.Flags().StringVar(&expiresIn, "expires-in", "", "expire after this `DURATION`, such as 30d")
	create.Flags().StringVar(&expiresAt, "expires-at", "", "expire at this RFC 3339 `TIME`")
	return commandGroup("tokens", "Manage stored API tokens", create,
		p.adminAction("list TENANT", "List a tenant's tokens", func(ctx context.Context, c admin.Client, args []string) error {
			return printPages(p, func(page admin.Page) ([]admin.Token, string, error) { return c.Tokens(ctx, args[0], page) })
		}),
		p.adminWrite("revoke TENANT NAME", "Revoke a token", func(ctx context.Context, c admin.Client, args []string, etag string) (any, error) {
			return nil, c.RevokeToken(ctx, args[0], args[1], etag)
		}))
}
