package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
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
// and skills. It reports whether it found none.
func (p pass) eraseForeignDrafts(ctx context.Context) (empty bool, failed error) {
	if p.Scope.Principal != "" || !p.Features.Has.Searcher {
		return true, nil
	}
	filter := journal.Filter{Kind: journal.KindAgent, Metadata: map[string]string{runstore.DraftOwnerLabel: p.Scope.Tenant}}
	labelled, err := p.searchDrafts(ctx, filter, func(journal.RunInfo) bool { return true })
	if err != nil {
		return false, err
	}
	old, err := p.findOldDrafts(ctx)
	if err != nil {
		return false, err
	}
	drafts := slices.Concat(labelled, old)
	var unfinished []journal.Summary
	for _, run := range drafts {
		if !run.Status.Ended() {
			unfinished = append(unfinished, run.Summary)
		}
	}
	failed = p.cancel(ctx, unfinished)
	for _, run := range drafts {
		err := runstore.Delete(ctx, p.Store, p.Features, p.Features.Admin, registry.Process, run.RunID)
		if err == nil {
			err = p.Features.Internal.ReleaseDraft(ctx, run.Version)
		}
		if !errors.Is(err, journal.ErrUnfinished) && !errors.Is(err, errcode.RunUnfinished) { // the next pass repeats those
			failed = cmp.Or(failed, err)
		}
	}
	return len(drafts) == 0, failed
}

// searchDrafts returns the Runs of drafts that match both filter and keep. Any caller can put a draft's label on another
// Run, so the filter alone is not enough.
func (p pass) searchDrafts(ctx context.Context, filter journal.Filter, keep func(journal.RunInfo) bool) (drafts []journal.RunInfo, _ error) {
	for {
		page, err := p.Features.Searcher.Search(ctx, filter)
		if err != nil || len(page) == 0 {
			return drafts, err
		}
		for _, run := range page {
			filter.Before = run.RunID
			if run.Draft && keep(run) {
				drafts = append(drafts, run)
			}
		}
	}
}
