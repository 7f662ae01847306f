package admin

import (
	"cmp"
	"context"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/relabel"
	"github.com/psych-systems/psych-go/journal"
)

// Audit lists a tenant's audit records, newest first. An empty tenant selects all that the caller
// may see.
func (c Client) Audit(ctx context.Context, tenant string, page Page) (records []journal.AuditRecord, next string, err error) {
	if !c.isOperator() {
		tenant = cmp.Or(tenant, c.caller.Scope.Tenant)
	}
	store, err := c.beginRead(ctx, cmp.Or(tenant, Platform))
	if err != nil {
		return nil, "", err
	}
	return pageByID(page, func(r journal.AuditRecord) int64 { return r.ID },
		func(before int64, limit int) ([]journal.AuditRecord, error) {
			found, err := store.AuditRecords(ctx, tenant, before, limit)
			maskServerURLs(found)
			return found, err
		})
}

// maskServerURLs hides the keys in servers' URLs. Releases up to 0.8.0 stored such a URL with its whole path.
func maskServerURLs(records []journal.AuditRecord) {
	for i, record := range records {
		if record.Action == relabel.Action {
			records[i].Target = secretname.Address(record.Target)
		}
	}
}

// Record adds an action that was authorized elsewhere to the audit log. It sets the actor and the
// time, and needs no role.
func (c Client) Record(ctx context.Context, record journal.AuditRecord) error {
	store, err := c.auditLog()
	if err != nil {
		return err
	}
	record.Actor = c.caller.Scope
	return runstore.AuditTo(store)(ctx, record)
}

// auditLog returns the store for the audit records of actions that need no role, which a delegate can therefore
// take for a user.
func (c Client) auditLog() (journal.AdminStore, error) {
	store, err := c.host.Store()
	if err != nil || c.caller.Via == nil {
		return store, err
	}
	return delegatedLog{store, c.caller.Via.Scope.Principal}, nil
}

// delegatedLog names a delegate in the detail of each audit record.
type delegatedLog struct {
	journal.AdminStore
	delegate string
}

func (l delegatedLog) WriteResources(ctx context.Context, record journal.AuditRecord, resources ...journal.Resource) error {
	return l.AdminStore.WriteResources(ctx, l.withDelegate(record), resources...)
}

// WriteAudit implements [storeext.AuditBatcher].
func (l delegatedLog) WriteAudit(ctx context.Context, records []journal.AuditRecord) (int, error) {
	named := make([]journal.AuditRecord, len(records))
	for i, record := range records {
		named[i] = l.withDelegate(record)
	}
	return storeext.WriteAudit(ctx, l.AdminStore, named)
}

func (l delegatedLog) withDelegate(record journal.AuditRecord) journal.AuditRecord {
	record.Detail = strings.TrimSpace(record.Detail + " via " + l.delegate)
	return record
}

// recordUnlessErased is like [Client.Record], but fails if the record's tenant has been erased. It is for
// operations that can overlap with an erasure.
func (c Client) recordUnlessErased(ctx context.Context, record journal.AuditRecord) error {
	if err := c.checkNotErased(record.Tenant); err != nil {
		return err
	}
	return c.Record(ctx, record)
}
