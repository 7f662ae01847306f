package agentrun

import (
	"context"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// This file defines what a member of an approver group may read. It copies each field by name, so that a new field of a Run,
// of a wait or of a briefing is hidden from members until it is added here.

// GroupView is all that a group's member may read of a Run.
type GroupView struct {
	// RunInfo has only the Run's ID, Scope, Spec, Version, times and status.
	journal.RunInfo

	// Seq is the sequence number of the Run's last record.
	Seq int64
	// Waits holds the open waits for the caller's groups, and RequestedAt the time at which each started, by [Wait.Seq].
	Waits       []Wait
	RequestedAt map[int64]time.Time

	started *journal.RunStarted
}

func (s Service) viewOf(ctx context.Context, found journal.Summary) (GroupView, error) {
	defer membudget.Mark(ctx)()
	groups := GroupsOf(s.Caller, found.Scope.Tenant)
	requestedAt := map[int64]time.Time{}
	run, err := s.Runs().Retain(ctx, found.RunID, func(record journal.Record) {
		if wait, ok := record.Entry.(journal.Suspended); ok && runstore.IsFor(wait, groups) {
			requestedAt[record.Seq] = record.At
		}
	})
	if err != nil {
		return GroupView{}, err
	}
	view := GroupView{Seq: run.Seq, RequestedAt: requestedAt, started: run.Started}
	view.Kind = journal.KindAgent
	view.Summary = journal.Summary{
		RunID:     found.RunID,
		Scope:     found.Scope,
		Spec:      found.Spec,
		Version:   found.Version,
		Standing:  journal.Standing{Status: run.Standing.Status},
		StartedAt: found.StartedAt,
		ChangedAt: found.ChangedAt,
	}
	if run.Cancelled != nil || run.Finished != nil {
		return view, nil
	}
	for _, wait := range Waits(run) {
		if runstore.IsFor(wait.Suspended, groups) {
			shown := NewWait(found.RunID, waitForMember(wait.Suspended))
			shown.Seq = wait.Seq
			view.Waits = append(view.Waits, shown)
			view.Reason = journal.ReasonApproval
		}
	}
	return view, nil
}

// waitForMember returns the call of a wait and the reasons for its hold, without what the wait records about the rest of the
// conversation. For example, it keeps that the conversation has the label "untrusted", but not which call brought it.
func waitForMember(wait journal.Suspended) journal.Suspended {
	shown := journal.Suspended{
		Reason:       wait.Reason,
		CallID:       wait.CallID,
		ParentCallID: wait.ParentCallID,
		Origin:       wait.Origin,
		AgentCallID:  wait.AgentCallID,
		ExpiresAt:    wait.ExpiresAt,

		Name:        wait.Name,
		Server:      wait.Server,
		Tool:        wait.Tool,
		Class:       wait.Class,
		Description: wait.Description,
		InputSchema: wait.InputSchema,
		Arguments:   wait.Arguments,
		Metadata:    wait.Metadata,

		Because:     nameRules(wait.Reasons), // the original quotes the arguments of earlier calls
		Reasons:     wait.Reasons,
		Rule:        wait.Rule,
		Unknown:     unknownForMember(wait.Unknown),
		Approvers:   wait.Approvers,
		ApprovedFor: wait.ApprovedFor,
	}
	for _, label := range wait.Labels {
		shown.Labels = append(shown.Labels, journal.Label{Name: label.Name})
	}
	for _, file := range wait.SentFiles {
		shown.SentFiles = append(shown.SentFiles, journal.File{Path: file.Path, Digest: file.Digest, Size: file.Size, MediaType: file.MediaType})
	}
	return shown
}

// nameRules returns a [journal.Suspended.Because] that only names the rules among the reasons.
func nameRules(reasons []journal.HoldReason) string {
	var phrases []string
	for _, reason := range reasons {
		if reason.Kind == journal.HoldRule || reason.Kind == journal.HoldTotal {
			phrases = append(phrases, "the rule "+reason.Rule)
		}
	}
	return strings.Join(phrases, ", and by ")
}

// unknownForMember returns the earlier calls of a waiting tool that got no response, without their arguments and Runs. A member
// must know that the call may be a repeat, but those calls may never have been for their group.
func unknownForMember(unknown *journal.UnknownWrite) *journal.UnknownWrite {
	if unknown == nil {
		return nil
	}
	var calls []journal.EarlierCall
	for _, call := range unknown.EarlierCalls() {
		calls = append(calls, journal.EarlierCall{At: call.At, Made: call.Made, Cleared: call.Cleared})
	}
	shown := journal.UnknownWrite{Name: unknown.Name, UnlistedOpen: unknown.UnlistedOpen, UnlistedCleared: unknown.UnlistedCleared}
	return new(shown.WithEarlierCalls(calls))
}

// BriefForGroups returns the part of a briefing that reveals nothing beyond the waiting calls: how often the user has written
// since, and whether an equal call was or may have been made before.
func (s Service) BriefForGroups(ctx context.Context, view GroupView) approval.Briefing {
	whole := BrieferOf(s.Engine).Brief(ctx, view.started, view.RunID, view.Waits)
	shown := approval.Briefing{
		LaterMessagesHidden:      len(whole.LaterMessages),
		LaterMessagesOmitted:     whole.LaterMessagesOmitted,
		LaterMessagesUnavailable: whole.LaterMessagesUnavailable,
		EarlierWritesUnavailable: whole.EarlierWritesUnavailable,
	}
	for _, write := range whole.EarlierWrites {
		earlier := approval.EarlierWrite{Tool: write.Tool, Outcome: write.Outcome}
		switch {
		case len(write.SameAs) > 0:
			earlier.Times = write.Times
			earlier.Arguments = write.Arguments
			earlier.SameAs = write.SameAs
			earlier.Approximate = write.Approximate
		case write.Uncompared > 0:
			earlier.Times = write.Uncompared
			earlier.Uncompared = write.Uncompared
		default:
			continue
		}
		shown.EarlierWrites = append(shown.EarlierWrites, earlier)
	}
	return shown
}
