package auditfeed

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
)

// Store is a journal that adds the lines of what it has stored to a feed. The methods of a nil Store do nothing.
type Store struct {
	journal.Store
	feed *Feed
}

// Wrap returns a store whose Runs and audit log appear in the feed. It returns store itself if either is nil.
func (f *Feed) Wrap(store journal.Store) journal.Store {
	if f == nil || store == nil {
		return store
	}
	wrapped := &Store{Store: store, feed: f}
	if admin := storeext.Find[journal.AdminStore](store); admin != nil {
		return &adminStore{Store: wrapped, AdminStore: admin}
	}
	return wrapped
}

// Of returns the [Store] in a chain of wrappers, or nil if the journal has no feed.
func Of(store journal.Store) *Store {
	if found := storeext.Find[interface{ audited() *Store }](store); found != nil {
		return found.audited()
	}
	return nil
}

// FeedOf returns the feed of a journal, or nil if it has none.
func FeedOf(store journal.Store) *Feed {
	if audited := Of(store); audited != nil {
		return audited.feed
	}
	return nil
}

func (s *Store) audited() *Store { return s }

// Unwrap returns the wrapped store, which may implement optional interfaces.
func (s *Store) Unwrap() journal.Store { return s.Store }

// ReadPage forwards to the wrapped store.
func (s *Store) ReadPage(ctx context.Context, runID string, after int64, detail journal.Detail) ([]journal.Record, bool, error) {
	return runlog.Page(ctx, s.Store, runID, after, detail)
}

// Append implements [journal.Store]. The lines follow the commit, so an append that conflicts has none.
func (s *Store) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	if err := s.Store.Append(ctx, runID, expected, records); err != nil {
		return err
	}
	s.AddStored(runID, records)
	return nil
}

// adminStore is a [Store] whose journal has an audit log.
type adminStore struct {
	*Store
	journal.AdminStore
}

// WriteResources implements [journal.AdminStore].
func (s *adminStore) WriteResources(ctx context.Context, record journal.AuditRecord, resources ...journal.Resource) error {
	if err := s.AdminStore.WriteResources(ctx, record, resources...); err != nil {
		return err
	}
	s.feed.AddAuditRecord(record)
	return nil
}

// WriteAudit implements [storeext.AuditBatcher].
func (s *adminStore) WriteAudit(ctx context.Context, records []journal.AuditRecord) (int, error) {
	written, err := storeext.WriteAudit(ctx, s.AdminStore, records)
	for _, record := range records[:written] {
		s.feed.AddAuditRecord(record)
	}
	return written, err
}

// AdminHead forwards an optional method of the built-in stores, by which a process notices that a failover has lost a write.
// Any other store has only its revision.
func (s *adminStore) AdminHead(ctx context.Context, knownWrite string) (revision int64, write string, hasKnown bool, err error) {
	if reader, ok := s.AdminStore.(interface {
		AdminHead(ctx context.Context, knownWrite string) (int64, string, bool, error)
	}); ok {
		return reader.AdminHead(ctx, knownWrite)
	}
	revision, err = s.AdminRevision(ctx)
	return revision, "", false, err
}

// AddAuditRecord adds the line of an administrative action. The audit log usually has the same record.
func (f *Feed) AddAuditRecord(record journal.AuditRecord) {
	if f == nil {
		return
	}
	f.add(line{
		Time:   record.At,
		Event:  eventAuditEntry,
		Tenant: record.Tenant,
		actor:  actor{By: record.Actor.Principal, ByTenant: record.Actor.Tenant},
		Action: record.Action,
		Target: record.Target,
		Detail: record.Detail,
	})
}
