package runstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
)

// maxCountedRuns limits the unfinished Runs of each status that [DescribeUnlisted] reads.
const maxCountedRuns = 100_000

// DescribeUnlisted returns a warning for each tenant and Spec whose unfinished Runs cannot continue, because the tenant's specs
// does not list the Spec. That is intended if an operator stops an agent, but not if they rename it.
func DescribeUnlisted(ctx context.Context, store journal.Store, rulesOf func(tenant string) gate.Rules) ([]string, error) {
	const pageSize, maxWarnings = 1000, 20
	counts := map[string]int{}
	atLeast := ""
	for _, status := range [...]journal.Status{journal.StatusRunning, journal.StatusSuspended} {
		query := journal.Query{Status: status, Limit: pageSize}
		for read := 0; ; read += pageSize {
			if read == maxCountedRuns {
				atLeast = "at least "
				break
			}
			page, err := store.Runs(ctx, query)
			if err != nil {
				return nil, Failure(err)
			}
			for _, run := range page {
				rules := rulesOf(run.Scope.Tenant)
				isRoot := ParentID(run.RunID) == ""
				if isRoot && rules.Denied == nil && rules.CheckSpec(&journal.RunStarted{Scope: run.Scope, Spec: run.Spec}) != nil {
					counts[fmt.Sprintf("the specs of the tenant %q does not list %q", run.Scope.Tenant, run.Spec)]++
				}
			}
			if len(page) < pageSize {
				break
			}
			query.Before = page[len(page)-1].RunID
		}
	}
	var warnings []string
	for i, cause := range slices.Sorted(maps.Keys(counts)) {
		if i == maxWarnings {
			return append(warnings, fmt.Sprintf("specs also stops unfinished Runs in %d more cases", len(counts)-i)), nil
		}
		warnings = append(warnings, fmt.Sprintf("%s, which stops %s%d of its unfinished Runs; to let them finish, list that name until they have",
			cause, atLeast, counts[cause]))
	}
	return warnings, nil
}

// checkSpecIsKnown fails with a temporary error if only another process can decide about a Run's calls; see
// [gate.ErrSpecNeverListed].
func checkSpecIsKnown(rules gate.Rules, run *journal.RunStarted) error {
	err := rules.CheckSpec(run)
	if !errors.Is(err, gate.ErrSpecNeverListed) {
		return nil
	}
	return failure.New(failure.KindBusy, err.Error()+" in this process; try again, because another process may list it", nil)
}
