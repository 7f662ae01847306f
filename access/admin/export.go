package admin

import (
	"cmp"
	"context"
	"io"
	"slices"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/lifecycle"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Export writes a principal's data as JSON Lines.
// It omits the values of secrets and tokens. It needs the admin role and writes audit records.
// A complete export ends with a line of type "end"; docs/reference/tenants.md describes the format.
//
// A scope without a principal may come from a failed lookup of the user, so it is an error.
func (c Client) Export(ctx context.Context, scope messages.Scope, out io.Writer) error {
	if scope.Principal == "" {
		const message = "cannot export a user's data, because the principal is empty; to export the whole tenant, call ExportTenant"
		return failure.New(failure.KindInvalidArguments, message, nil)
	}
	return c.exportWithAudit(ctx, scope, out)
}

// ExportTenant is like [Client.Export] for a tenant and all of its principals.
func (c Client) ExportTenant(ctx context.Context, tenant string, out io.Writer) error {
	return c.exportWithAudit(ctx, messages.Scope{Tenant: tenant}, out)
}

func (c Client) exportWithAudit(ctx context.Context, scope messages.Scope, out io.Writer) error {
	if err := c.checkScope(scope); err != nil {
		return err
	}
	if scope.Tenant == Platform {
		return invalid(`tenant "*" cannot be exported; name one tenant`)
	}
	if err := cmp.Or(c.host.Sync(ctx), c.checkNotErased(scope.Tenant), c.checkRate("export"), c.checkAuditQuota("export")); err != nil {
		return err
	}
	record := journal.AuditRecord{Action: "tenant.export", Tenant: scope.Tenant, Target: scope.Tenant}
	if scope.Principal != "" {
		record.Action = "principal.export"
		record.Target = scope.Principal
	}
	return runstore.AuditWriter(c.recordUnlessErased).Do(ctx, record, func() error { return c.export(ctx, scope, out) })
}

func (c Client) export(ctx context.Context, scope messages.Scope, out io.Writer) error {
	w := lifecycle.NewWriter(out, scope)
	w.Reader = &runstore.SpecReader{Store: c.data.Store, ReadsAll: c.caller.Is(access.Operator), IsPublished: c.isPublished}
	// An export is handed to the tenant, so it omits the resources that only operators may see.
	c = c.As(access.Caller{Scope: scope, Roles: []access.Role{access.Admin}})
	return c.data.Export(ctx, scope, w, lifecycle.Sections{
		inventory.ExportTenant:  c.exportTenant,
		inventory.ExportSpecs:   c.exportSpecs,
		inventory.ExportSecrets: exportPages("secret", c.Secrets, func(s Secret) bool { return s.Principal == scope.Principal }),
		inventory.ExportTokens:  exportPages("token", c.Tokens, func(t Token) bool { return t.Principal == scope.Principal }),
		inventory.ExportAudit:   exportPages("audit", c.Audit, func(r journal.AuditRecord) bool { return r.Actor == scope }),
	})
}

// isPublished reports whether the caller can read a Version of one of a tenant's Specs. It is false after an error.
func (c Client) isPublished(ctx context.Context, tenant, name, version string) bool {
	for page := (Page{Limit: maxLimit}); ; {
		found, next, err := c.SpecVersions(ctx, tenant, name, page)
		if slices.ContainsFunc(found, func(published Spec) bool { return published.Version == version }) {
			return true
		}
		if err != nil || next == "" {
			return false
		}
		page.After = next
	}
}

func (c Client) exportTenant(_ context.Context, scope messages.Scope, w *lifecycle.Writer) error {
	if tenant := c.findTenant(scope.Tenant); tenant.Name != "" {
		w.Line("tenant", tenant)
	}
	return nil
}

func (c Client) exportSpecs(ctx context.Context, scope messages.Scope, w *lifecycle.Writer) error {
	names, err := c.allSpecNames(ctx, scope.Tenant)
	skills := skillExport{c.data.Features.Skills.Store, w, map[string]bool{}}
	for _, name := range names {
		versions := func(ctx context.Context, tenant string, page Page) ([]Spec, string, error) {
			found, next, err := c.SpecVersions(ctx, tenant, name, page)
			for _, published := range found {
				err = cmp.Or(err, skills.add(ctx, published))
			}
			return found, next, err
		}
		err = cmp.Or(err, exportPages("spec", versions, nil)(ctx, scope, w))
	}
	return err
}

// allSpecNames returns the names of a tenant's Specs, including deleted ones, whose history is kept. It reads
// the store, because the names of deleted Specs are not held in memory.
func (c Client) allSpecNames(ctx context.Context, tenant string) (names []string, err error) {
	store, err := c.host.Store()
	for after, more := int64(0), true; more && err == nil; {
		var page []journal.Resource
		page, err = store.ResourceChanges(ctx, after, maxLimit)
		for _, resource := range page {
			after = resource.Revision
			switch {
			case resource.Tenant != tenant:
			case resource.Kind == registry.KindSpec:
				names = append(names, resource.Name)
			case resource.Kind == registry.KindPurge && resource.Name == "":
				names = nil
			}
		}
		more = len(page) == maxLimit
	}
	return names, err
}

// exportPages returns a section that writes all pages of a listing. If its scope has a principal, it writes only the
// items for which the own function returns true.
func exportPages[T any](
	kind string, list func(context.Context, string, Page) ([]T, string, error), own func(T) bool,
) func(context.Context, messages.Scope, *lifecycle.Writer) error {
	return func(ctx context.Context, scope messages.Scope, w *lifecycle.Writer) error {
		for page := (Page{Limit: maxLimit}); ; {
			items, next, err := list(ctx, scope.Tenant, page)
			for _, item := range items {
				if scope.Principal == "" || own(item) {
					w.Line(kind, item)
				}
			}
			page.After = next
			if err != nil || next == "" {
				return err
			}
		}
	}
}
