package cli

import (
	"context"
	"fmt"
	"strings"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/processes"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const (
	runIDPrefix = "run_"
	// maxCandidates limits the Runs that the error for an ambiguous prefix lists.
	maxCandidates  = 5
	prefixPageSize = 200
)

// visibleRuns selects the Runs that a prefix can match. The zero value selects all.
type visibleRuns struct {
	// An empty part of scope matches any value, unless exact is set.
	scope messages.Scope
	exact bool
}

// ownedBy selects the Runs of exactly one Scope. For example, "acme" does not select those of "acme/ann".
func ownedBy(scope messages.Scope) visibleRuns { return visibleRuns{scope: scope, exact: true} }

// withRun is like [program.withRuns], but also completes the ID that the user typed.
func (p *program) withRun(ctx context.Context, typed string, do func(runs psych.Runs, id string) error) error {
	return p.withRuns(ctx, func(runs psych.Runs) error {
		id, err := completeRunID(ctx, runs, typed, visibleRuns{})
		if err != nil {
			return err
		}
		return do(runs, id)
	})
}

// changeRun is like [program.withRun] for a command that appends to the Run. It fails beside a process that is too old to
// share the store, because that process could not read the new record.
func (p *program) changeRun(ctx context.Context, typed string, do func(runs psych.Runs, id string) error) error {
	return p.changeRuns(ctx, func(runs psych.Runs) error {
		id, err := completeRunID(ctx, runs, typed, visibleRuns{})
		if err != nil {
			return err
		}
		if err := processes.CheckReleases(ctx, runs.Store()); err != nil {
			return err
		}
		return do(runs, id)
	})
}

// changeRuns is like [program.withRuns] for a command whose changes must appear in the audit feed.
func (p *program) changeRuns(ctx context.Context, do func(psych.Runs) error) error {
	deployed, err := p.runsDeployment()
	if err != nil {
		return err
	}
	store, err := deployed.SharedRecords(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()
	return p.withAuditFeed(deployed, store, func(audited journal.Store) error { return do(psych.NewRuns(audited)) })
}

// withAuditFeed calls change with a wrapper of store that writes the configured audit feed, if any.
func (p *program) withAuditFeed(deployed *deployment.Deployment, store journal.Store, change func(journal.Store) error) error {
	logger, err := p.logger()
	if err != nil {
		return err
	}
	feed, finish, err := deployed.AuditFeed(logger)
	if err != nil {
		return err
	}
	defer finish()
	return change(feed.Wrap(store))
}

// completeRunID returns the ID that starts with typed. If there is none, it returns typed, so that the command reports
// the unknown Run in its own way.
//
// A prefix selects a Run without a parent, although the IDs of its sub-agents start with that prefix too. A sub-agent's
// number follows the prefix: if "run_4kq" is run_4kq7xa, then "run_4kq-1" is run_4kq7xa-1.
func completeRunID(ctx context.Context, runs psych.Runs, typed string, visible visibleRuns) (string, error) {
	if !strings.HasPrefix(typed, runIDPrefix) {
		return typed, nil
	}
	query := journal.Query{Tenant: visible.scope.Tenant, Principal: visible.scope.Principal, RunID: typed}
	if found, err := runs.Store().Runs(ctx, query); err != nil || len(found) > 0 {
		return typed, runstore.Failure(err)
	}
	prefix := typed
	for parent := typed; parent != ""; parent = runstore.ParentID(parent) {
		prefix = parent
	}
	ids, err := rootsWithPrefix(ctx, runs, prefix, visible)
	switch {
	case err != nil || len(ids) == 0:
		return typed, err
	case len(ids) == 1:
		return ids[0] + typed[len(prefix):], nil
	case len(ids) > maxCandidates:
		ids = append(ids[:maxCandidates], "and more")
	}
	return "", usageError(fmt.Sprintf("%s matches several runs, so type more of the ID: %s", prefix, strings.Join(ids, ", ")), nil)
}

// rootsWithPrefix returns matching IDs, newest first. It stops after the page on which it has more than maxCandidates.
func rootsWithPrefix(ctx context.Context, runs psych.Runs, prefix string, visible visibleRuns) (ids []string, err error) {
	query := journal.Query{Tenant: visible.scope.Tenant, Principal: visible.scope.Principal, Limit: prefixPageSize}
	ctx = sqljournal.WithIDSearch(ctx)
	for {
		page, err := runs.Search(ctx, journal.Filter{Query: query, Text: prefix}) // also finds inputs that mention the prefix
		for _, run := range page {
			isVisible := !visible.exact || run.Scope == visible.scope
			isRoot := runstore.ParentID(run.RunID) == ""
			if isVisible && isRoot && strings.HasPrefix(run.RunID, prefix) {
				ids = append(ids, run.RunID)
			}
		}
		if err != nil || len(page) < prefixPageSize || len(ids) > maxCandidates {
			return ids, err
		}
		query.Before = page[len(page)-1].RunID
	}
}
