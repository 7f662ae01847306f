package runstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
)

// maxAuditedApprovals limits the pairs of tool and approver in one audit record, because the audit log is never pruned.
const maxAuditedApprovals = 50

// approvalTally counts the calls of one tool that one approver has approved.
type approvalTally struct {
	tool, approver string
	count          int
	last           time.Time
}

func (t approvalTally) String() string {
	at := t.last.UTC().Format(time.RFC3339)
	if t.count == 1 {
		return fmt.Sprintf("%s by %s at %s", t.tool, t.approver, at)
	}
	return fmt.Sprintf("%s by %s %d times until %s", t.tool, t.approver, t.count, at)
}

// describeApprovals is called before a Run is deleted, because its journal is the only record of who approved its
// calls and those of its sub-agents. It returns the tools and their approvers for the audit log, or "" if there are none.
func describeApprovals(ctx context.Context, store journal.Store, id, tenant string) (string, error) {
	var tallies []*approvalTally
	byPair := map[[2]string]*approvalTally{}
	count := func(tool, approver string, at time.Time) {
		pair := [2]string{tool, approver}
		if byPair[pair] == nil {
			byPair[pair] = &approvalTally{tool: tool, approver: approver}
			tallies = append(tallies, byPair[pair])
		}
		byPair[pair].count++
		byPair[pair].last = at
	}
	tools := map[string]string{}                                                     // by call ID
	for record, err := range runlog.Each(ctx, store, id, 1, journal.DetailOutline) { // the first record has only the input
		if isUnreadable(err) { // such a Run must still be deleted
			return strings.TrimSpace(formatApprovals(tallies) + " some records could not be read"), nil
		}
		if err != nil {
			return "", err
		}
		switch entry := record.Entry.(type) {
		case journal.Suspended:
			tools[entry.CallID] = entry.Name
		case journal.Resumed:
			if entry.Reason == journal.ReasonApproval && entry.Approved && !entry.Covered {
				count(tools[entry.CallID], approverOf(entry, tenant), record.At)
			}
		case journal.ToolCallStarted:
			if cover := entry.CoveredBy; cover != nil {
				count(entry.Name, approverOf(journal.Resumed{By: cover.By, ByTenant: cover.ByTenant, DecidedBy: cover.DecidedBy}, tenant), record.At)
			}
		}
	}
	return formatApprovals(tallies), nil
}

// isUnreadable reports whether err means that a record is corrupt or was written by a newer release, so that a retry
// would not help.
func isUnreadable(err error) bool {
	_, isCorrupt := errors.AsType[*journal.Contradiction](err)
	_, isNewer := errors.AsType[*journal.NewerFormat](err)
	return isCorrupt || isNewer
}

// approverOf names who made a decision on a Run of the given tenant.
func approverOf(decision journal.Resumed, tenant string) string {
	approver := decision.By
	if decision.ByTenant != "" && decision.ByTenant != tenant {
		approver = decision.ByTenant + "/" + approver
	}
	if decision.DecidedBy != "" {
		return decision.DecidedBy + " via " + approver
	}
	return approver
}

func formatApprovals(tallies []*approvalTally) string {
	if len(tallies) == 0 {
		return ""
	}
	var parts []string
	for _, tally := range tallies[:min(len(tallies), maxAuditedApprovals)] {
		parts = append(parts, tally.String())
	}
	if omitted := len(tallies) - len(parts); omitted > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", omitted))
	}
	return "approved (" + strings.Join(parts, "; ") + ")"
}
