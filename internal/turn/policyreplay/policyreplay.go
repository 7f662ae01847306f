// Package policyreplay implements "runtime policy test". It passes recorded calls through the gate again, with other
// rules, and reports those that get another verdict. It only reads the journal.
//
// The test assumes that each conversation took its recorded course: a call brings its labels even if the new
// rules would have stopped it.
package policyreplay

import (
	"context"
	"errors"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/internal/turn/tooldefs"
	"github.com/psych-systems/psych-go/journal"
)

// Options selects the calls to test, and the rules to test them with.
type Options struct {
	// Store must be a [journal.Searcher].
	Store journal.Store
	// Gate returns the new rules for a tenant.
	Gate func(tenant string) gate.Rules
	// Policy is the new Go policy. If it is nil, a call that a Go policy decided keeps that verdict.
	Policy approval.Policy
	// HostTools names the program's Go tools.
	HostTools []string
	// Since is the time of the earliest call to test. Its Run may have started before.
	Since time.Time
	// Tenant selects one tenant; "" selects all.
	Tenant string
	// Examples limits the calls that each group of the report lists.
	Examples int
}

type tester struct {
	Options

	report Report
	// hasLabels reports whether the new rules define any label.
	hasLabels bool
	// finalLabels caches the labels at the end of recently read Runs, for their follow-ups and retries.
	finalLabels map[string]inherited
	clients     clientNotes
	// sessions lists the calls of gateway sessions. It is built from the Runs, because the recorded rules may not have kept lists.
	sessions clientNotes
	// indexes caches the sources of trusted(x).
	indexes *membudget.Budget
	// kinds caches the kinds of tool of recently read Versions.
	kinds map[string]toolkind.Set
	// totals sums the tested calls. The store's own totals are neither read nor changed.
	totals *totals.Memory
	// definitions caches the tools of recent turns, and turnsRead counts its uses.
	definitions tooldefs.Reader
	turnsRead   int
}

const maxCachedVersions = 1000

func (t *tester) kindsOf(run *journal.RunStarted) toolkind.Set {
	kinds := t.kinds[run.Version]
	if kinds == nil {
		if len(t.kinds) >= maxCachedVersions {
			clear(t.kinds)
		}
		kinds = gate.KindsOf(run, "")
		t.kinds[run.Version] = kinds
	}
	return kinds
}

// Run tests the recorded calls. It holds one page of Runs in memory at a time, and one page of records for each level
// of sub-agents.
func Run(ctx context.Context, options Options) (Report, error) {
	searcher := storeext.Resolve(options.Store).Searcher
	t := &tester{
		Options:     options,
		report:      newReport(options.Since),
		finalLabels: map[string]inherited{},
		kinds:       map[string]toolkind.Set{},
		hasLabels:   len(options.Gate(options.Tenant).LabelNames()) > 0,
		totals:      &totals.Memory{KeepsExpired: true},
		indexes:     membudget.New(sourceCacheBytes),
	}
	defer t.indexes.DropCached(membudget.Scope{})
	if t.hasLabels {
		// Runs overlap, so a call can have a label that its client got from a Run that started later.
		if err := t.eachRoot(ctx, searcher, t.mayLabelClient, t.collectClientLabels); err != nil {
			return Report{}, err
		}
		clear(t.finalLabels)
	}
	wanted := func(run journal.RunInfo) bool { return t.active(run) || t.hasSources(run) }
	if err := t.eachRoot(ctx, searcher, wanted, t.test); err != nil {
		return Report{}, err
	}
	t.report.sort()
	return t.report, nil
}

// eachRoot visits the wanted Runs that have no parent. The replay of a Run includes its sub-agents.
func (t *tester) eachRoot(ctx context.Context, searcher journal.Searcher, wanted func(journal.RunInfo) bool, visit func(context.Context, journal.RunInfo) error) error {
	for _, kind := range []journal.Kind{journal.KindGateway, journal.KindAgent} {
		filter := journal.Filter{Query: journal.Query{Tenant: t.Tenant}, Kind: kind}
		for run, err := range oldestFirst(ctx, searcher, filter, wanted) {
			if err == nil {
				err = visit(ctx, run)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// active reports whether a Run may have calls in the tested period.
func (t *tester) active(run journal.RunInfo) bool {
	return !run.Status.Ended() || !run.ChangedAt.Before(t.Since)
}

func (t *tester) test(ctx context.Context, run journal.RunInfo) error {
	if t.hasSources(run) {
		if err := t.join(ctx, run.RunID); err != nil && !isUnreadable(err) {
			return err
		}
	}
	if !t.active(run) {
		return nil
	}
	r := replay{tester: t, decides: true}
	err := r.readRoot(ctx, run.RunID)
	switch {
	case isUnreadable(err):
		t.report.UnreadableRuns++
	case !isDeleted(err, run.RunID):
		return err
	}
	return nil
}

// isUnreadable reports whether an error concerns one Run's records rather than the store.
func isUnreadable(err error) bool {
	_, corrupt := errors.AsType[*journal.Contradiction](err)
	_, newer := errors.AsType[*journal.NewerFormat](err)
	return corrupt || newer
}

func isDeleted(err error, id string) bool {
	return err != nil && err.Error() == runlog.UnknownRun(id).Error()
}
