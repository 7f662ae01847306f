package lifecycle

import (
	"cmp"
	"context"
	"errors"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
)

// releaseDrafts deletes the skills and definitions of the Scope's drafts, whose Runs must be gone. They are held for the
// tenant that would have published them, which need not be the Scope's. Notes list those of the last day, and older ones
// have expired.
func (p pass) releaseDrafts(ctx context.Context) error {
	for after := (journal.Note{}); ; {
		page, err := p.Features.Notes.ListNotes(ctx, p.Scope, after, exportPage)
		if len(page) == 0 {
			return cmp.Or(err, p.repeat(ctx, func() (int64, error) { return p.Features.Skills.Release(ctx, "", rowBatch) }))
		}
		for _, after = range page {
			if row, _ := inventory.OfNote(after.Name); row.Note == inventory.DraftSkills {
				if err := p.Features.Internal.ReleaseDraft(ctx, string(after.Value)); err != nil {
					return err
				}
			}
		}
	}
}

// eraseForeignDrafts deletes the Runs in which operators have tried the tenant's Specs, because those hold its instructions
// and skills. It reports whether none was left.
func (p pass) eraseForeignDrafts(ctx context.Context) (empty bool, failed error) {
	if p.Scope.Principal != "" || !p.Features.Has.Searcher {
		return true, nil
	}
	filter := journal.Filter{Kind: journal.KindAgent, Metadata: map[string]string{runstore.DraftOwnerLabel: p.Scope.Tenant}}
	for empty = true; ; {
		runs, err := p.Features.Searcher.Search(ctx, filter)
		if len(runs) == 0 {
			return empty, cmp.Or(failed, err)
		}
		deleted := false
		for _, run := range runs {
			if filter.Before = run.RunID; run.Draft { // any caller can put the label on another Run
				err := p.eraseDraft(ctx, run)
				deleted = deleted || err == nil
				if empty = empty && err == nil; !errors.Is(err, journal.ErrUnfinished) {
					failed = cmp.Or(failed, err)
				}
			}
		}
		if deleted {
			filter.Before = "" // a deleted Run cannot be the cursor
		}
	}
}

// eraseDraft deletes a Run, or stops it and fails with [journal.ErrUnfinished].
func (p pass) eraseDraft(ctx context.Context, run journal.RunInfo) error {
	if !run.Status.Ended() { // the next pass repeats what fails
		_ = runstore.Cancel(ctx, p.Store, run.RunID, "erasure")
		if p.afterGrace {
			_ = runstore.AbortOrphan(ctx, p.Store, run.RunID)
		}
	}
	if err := runstore.Delete(ctx, p.Store, p.Features, p.Features.Admin, registry.Process, run.RunID); err != nil {
		return err
	}
	return p.Features.Internal.ReleaseDraft(ctx, run.Version)
}
