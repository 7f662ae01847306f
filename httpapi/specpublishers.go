package httpapi

import (
	"context"

	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// The audit log has no index by Spec, so a request for a Spec's history has to scan it. The scan starts at the newest
// record, and stops after maxAuditBatches batches of auditBatch records.
const (
	maxAuditBatches = 20
	auditBatch      = 500
)

// publication is an entry of a Spec's history as the API serves it.
type publication struct {
	admin.Spec

	PublishedBy messages.Scope `json:"published_by,omitzero"`
}

// publisherFinder reads from a tenant's audit log who has published the Versions of one Spec. It uses the caller's own
// access to that log.
type publisherFinder struct {
	client       admin.Client
	tenant, name string

	// actors holds the publishers that were read so far, by the publication's time in Unix microseconds. A publication
	// and its audit record have the same time.
	actors  map[int64]messages.Scope
	next    string
	batches int
}

// describe adds the publisher to each of versions, if the audit log has it.
func (f *publisherFinder) describe(ctx context.Context, versions []admin.Spec) ([]publication, error) {
	described := make([]publication, len(versions))
	for i, version := range versions {
		described[i].Spec = version
		if version.Source == admin.SourceFile {
			continue
		}
		at := version.UpdatedAt.UnixMicro()
		for f.actors[at] == (messages.Scope{}) && f.hasMore() {
			if err := f.readBatch(ctx); err != nil {
				return nil, err
			}
		}
		described[i].PublishedBy = f.actors[at]
	}
	return described, nil
}

func (f *publisherFinder) hasMore() bool {
	return f.batches == 0 || (f.next != "" && f.batches < maxAuditBatches)
}

func (f *publisherFinder) readBatch(ctx context.Context) (err error) {
	var records []journal.AuditRecord
	records, f.next, err = f.client.Audit(ctx, f.tenant, admin.Page{After: f.next, Limit: auditBatch})
	f.batches++
	for _, record := range records {
		if registry.IsPublication(record) && record.Target == f.name {
			f.actors[record.At.UnixMicro()] = record.Actor
		}
	}
	return err
}
