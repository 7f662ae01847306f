package storeext

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Batcher is the part of a SQL store's [Internal] that makes many writes with one commit.
type Batcher interface {
	AuditBatcher
	TreeDeleter
	// PutNotes is like [journal.NoteStore.PutNote] for several notes with the same value.
	PutNotes(ctx context.Context, scope messages.Scope, names []string, value []byte, ttl time.Duration) error
}

// TreeDeleter deletes several Runs, each with the Runs of its sub-agents.
type TreeDeleter interface {
	// DeleteTrees has the effect of calling [journal.Deleter.DeleteRun] for each Run in order, until one call fails. done is
	// the number of Runs before that one.
	DeleteTrees(ctx context.Context, runIDs []string) (done int, err error)
}

// AuditBatcher writes several audit records. A wrapper of a [journal.AdminStore] implements it with [WriteAudit].
type AuditBatcher interface {
	// WriteAudit writes the records in order, and returns the number of those that it has written before an error.
	WriteAudit(ctx context.Context, records []journal.AuditRecord) (written int, err error)
}

// BatcherOf returns the Batcher of one of a store's optional interfaces, such as its [journal.NoteStore]. It returns nil
// unless a built-in SQL store implements that interface itself, because the Batcher would bypass the methods of a wrapper.
func BatcherOf(feature any) Batcher {
	p, isBuiltIn := feature.(provider)
	if !isBuiltIn || any(p.provided().outer) != feature {
		return nil
	}
	batcher, _ := p.provided().methods.(Batcher)
	return batcher
}

// WriteAudit is [AuditBatcher.WriteAudit] for any store.
func WriteAudit(ctx context.Context, log journal.AdminStore, records []journal.AuditRecord) (written int, err error) {
	if batcher, ok := log.(AuditBatcher); ok {
		return batcher.WriteAudit(ctx, records)
	}
	if batcher := BatcherOf(log); batcher != nil {
		return batcher.WriteAudit(ctx, records)
	}
	for i, record := range records {
		if err := log.WriteResources(ctx, record); err != nil {
			return i, err
		}
	}
	return len(records), nil
}

// singleDeleter is the TreeDeleter of a store that deletes one Run at a time.
type singleDeleter struct{ deleter journal.Deleter }

func (s singleDeleter) DeleteTrees(ctx context.Context, runIDs []string) (done int, err error) {
	return DeleteEach(ctx, s.deleter, runIDs)
}

// DeleteEach is [TreeDeleter.DeleteTrees] with one call for each Run.
func DeleteEach(ctx context.Context, deleter journal.Deleter, runIDs []string) (done int, err error) {
	for i, id := range runIDs {
		if _, err := deleter.DeleteRun(ctx, id); err != nil {
			return i, err
		}
	}
	return len(runIDs), nil
}
