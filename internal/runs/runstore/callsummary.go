package runstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/journal"
)

// maxTallies limits the approvals, and the writes, that one audit record lists, because the audit log is never pruned.
const maxTallies = 50

// tally counts the calls that have the same description, such as "shop__refund by cho".
type tally struct {
	description string
	count       int
	last        time.Time
}

func (t tally) String() string {
	at := t.last.UTC().Format(time.RFC3339)
	if t.count == 1 {
		return fmt.Sprintf("%s at %s", t.description, at)
	}
	return fmt.Sprintf("%s %d times until %s", t.description, t.count, at)
}

// tallies holds a tally for each description, in the order of their first calls.
type tallies []tally

func (t *tallies) add(description string, at time.Time) {
	i := slices.IndexFunc(*t, func(known tally) bool { return known.description == description })
	if i < 0 {
		i = len(*t)
		*t = append(*t, tally{description: description})
	}
	(*t)[i].count++
	(*t)[i].last = at
}

// format returns the tallies in parentheses after a verb, or "" if there are none.
func (t tallies) format(verb string) string {
	if len(t) == 0 {
		return ""
	}
	var parts []string
	for _, counted := range t[:min(len(t), maxTallies)] {
		parts = append(parts, counted.String())
	}
	if omitted := len(t) - len(parts); omitted > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", omitted))
	}
	return verb + " (" + strings.Join(parts, "; ") + ")"
}

// describeCalls is called before a Run is deleted, because its journal is the only record of what it and its sub-agents
// did. It returns their approvals and their writes for the audit log, or "" if there are none.
func describeCalls(ctx context.Context, store journal.Store, id, tenant string) (string, error) {
	summary := callSummary{store: store, tenant: tenant}
	if err := summary.read(ctx, id, true); err != nil {
		return "", err
	}
	parts := []string{summary.approvals.format("approved"), summary.writes.format("wrote")}
	if summary.isIncomplete {
		parts = append(parts, "some records could not be read")
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), " "), nil
}

// callSummary collects the approvals and the writes of a Run and its sub-agents.
type callSummary struct {
	store             journal.Store
	tenant            string
	approvals, writes tallies
	isIncomplete      bool
}

// read adds the calls of a Run and then those of its sub-agents. A sub-agent's decisions are also recorded on the root, so only the
// root's are counted.
func (s *callSummary) read(ctx context.Context, id string, isRoot bool) error {
	var children []string
	waiting := map[string]string{} // the tools of waits, by call ID
	writing := map[string]string{} // the tools of started writes, by call ID

	for record, err := range runlog.Each(ctx, s.store, id, 1, journal.DetailOutline) { // the first record has only the input
		if isUnreadable(err) { // such a Run must still be deleted
			s.isIncomplete = true
			break
		}
		if err != nil {
			return err
		}
		switch entry := record.Entry.(type) {
		case journal.Suspended:
			waiting[entry.CallID] = entry.Name
		case journal.Resumed:
			if isRoot && entry.Reason == journal.ReasonApproval && entry.Approved && !entry.Covered {
				s.approvals.add(waiting[entry.CallID]+" by "+approverOf(entry, s.tenant), record.At)
			}
		case journal.ToolCallStarted:
			if cover := entry.CoveredBy; cover != nil {
				granted := journal.Resumed{By: cover.By, ByTenant: cover.ByTenant, DecidedBy: cover.DecidedBy}
				s.approvals.add(entry.Name+" by "+approverOf(granted, s.tenant), record.At)
			}
			if entry.Child != "" {
				children = append(children, entry.Child)
			} else if !writelist.IsReadOnly(entry.Server, entry.Name, entry.Class) {
				writing[entry.CallID] = entry.Name
			}
		case journal.ToolCallFinished:
			if tool, isWrite := writing[entry.CallID]; isWrite {
				s.writes.add(tool+" "+string(entry.Outcome), record.At)
				delete(writing, entry.CallID)
			}
		}
	}
	for _, child := range children {
		if err := s.read(ctx, child, false); err != nil {
			return err
		}
	}
	return nil
}

// isUnreadable reports whether err means that a record is corrupt or was written by a newer release, so that a retry
// would not help.
func isUnreadable(err error) bool {
	_, isNewer := errors.AsType[*journal.NewerFormat](err)
	return IsDamage(err) || isNewer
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
