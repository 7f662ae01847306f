package journal

import (
	"context"
	"errors"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

// AdminStore is an optional interface of a [Store]. It holds the tenant policies, Specs, secrets
// and API tokens that are administered at run time, and the audit log.
//
// The store has one revision counter, which starts at 0. Each written resource takes the next
// number, and writes become visible in that order.
type AdminStore interface {
	// AdminRevision returns the revision counter.
	AdminRevision(ctx context.Context) (int64, error)
	// ResourceChanges returns the current state of the resources that were written after a
	// revision, oldest first. It includes deleted resources.
	ResourceChanges(ctx context.Context, after int64, limit int) ([]Resource, error)
	// ResourceHistory returns a resource's versioned states before a revision, newest first.
	ResourceHistory(ctx context.Context, key ResourceKey, before int64, limit int) ([]Resource, error)
	// WriteResources atomically writes an audit record and any number of resources, which have
	// consecutive revisions. It fails with [ErrStaleRevision] unless the first one follows the
	// revision counter.
	WriteResources(ctx context.Context, audit AuditRecord, resources ...Resource) error
	// PurgeResources removes a batch of a scope's resources of one kind, and of their history, that
	// were written before a revision. An empty principal selects the whole tenant. It returns the
	// number of removed rows, which is 0 when none remain.
	PurgeResources(ctx context.Context, kind string, scope messages.Scope, before int64, limit int) (int64, error)
	// AuditRecords returns the records before an ID, newest first. An empty tenant selects all.
	AuditRecords(ctx context.Context, tenant string, before int64, limit int) ([]AuditRecord, error)
	// PurgeAudit removes a batch of a tenant's audit records, except those of one action. It
	// returns the number of removed records.
	PurgeAudit(ctx context.Context, tenant, exceptAction string, limit int) (int64, error)
}

// ErrStaleRevision is returned by [AdminStore.WriteResources] if another write has advanced the revision
// counter first.
var ErrStaleRevision = errors.New("the stored resources have changed")

// ResourceKey identifies a [Resource]. Principal and Name may be empty.
type ResourceKey struct{ Kind, Tenant, Principal, Name string }

// Resource is an entry of an [AdminStore].
type Resource struct {
	ResourceKey
	Revision int64
	At       time.Time
	// Data is opaque to the store. It is empty if the resource was deleted.
	Data []byte
	// Versioned adds this state to the resource's history. It applies only to writes.
	Versioned bool
}

// AuditRecord describes one administrative action. It never contains a secret.
type AuditRecord struct {
	// ID is assigned by the store, in increasing order.
	ID    int64          `json:"id"`
	At    time.Time      `json:"at"`
	Actor messages.Scope `json:"actor"`
	// Action has the form "secret.put".
	Action string `json:"action"`
	// Tenant is the affected tenant, or "*" for the platform.
	Tenant string `json:"tenant"`
	// Target names the affected resource.
	Target string `json:"target"`
	Detail string `json:"detail"`
}
