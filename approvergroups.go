package psych

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/deepcopy"
	"github.com/psych-systems/psych-go/internal/base/userid"
	"github.com/psych-systems/psych-go/journal"
)

// OnlyFor returns the handle of a person who decides only the calls that wait for one of the groups; see
// [approval.Rule.Approvers]. They see nothing else of those Runs:
//
//   - Search lists the other users' Runs that wait for the groups, oldest first. It accepts only the filter's Spec, Since and
//     Limit, and the status [journal.StatusSuspended].
//   - Get returns only [Result.Waits] and [Result.Seq], and Briefing counts the user's later messages instead of quoting them.
//   - Approve and Deny need a call ID and [Seen]. An approval covers no message that the user has sent meanwhile.
//
// Without groups, the handle finds nothing. OnlyFor never adds a group to a handle that came from OnlyFor.
func (a Approver) OnlyFor(groups ...string) Approver {
	current := a.handle.service.Caller
	member := access.Caller{Scope: current.Scope}
	for _, group := range slices.Compact(slices.Sorted(slices.Values(groups))) {
		role := access.Role(userid.RoleOfGroup(group))
		if !a.isForGroups() || current.Is(role) {
			member.Roles = append(member.Roles, role)
		}
	}
	return Approver{a.handle.runtime.newHandle(member)}
}

// isForGroups reports whether the handle came from [Approver.OnlyFor].
func (a Approver) isForGroups() bool { return !a.handle.service.Caller.Is(access.Approver) }

func (h handle) viewForGroups(ctx context.Context, id string) (agentrun.GroupView, error) {
	if err := h.check(ctx); err != nil {
		return agentrun.GroupView{}, err
	}
	view, err := h.service.ViewForGroups(ctx, id)
	return view, blameContext(ctx, err)
}

func (h handle) searchForGroups(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	visible, err := h.visibleFilter(ctx, filter)
	if err != nil {
		return nil, err
	}
	if filter.Principal != "" { // visible has replaced it, so it would be ignored
		return nil, agentrun.Invalid("the calls that wait for a group cannot be filtered by their principal")
	}
	found, err := h.service.WaitingForGroups(ctx, visible)
	return found, blameContext(ctx, err)
}

func (h handle) resultForGroups(ctx context.Context, id string) (Result, error) {
	view, err := h.viewForGroups(ctx, id)
	if err != nil {
		return Result{}, err
	}
	result := Result{State: StateSuspended, Seq: view.Seq}
	for _, wait := range view.Waits {
		result.Waits = append(result.Waits, deepcopy.Of(wait.Suspended))
	}
	return result, nil
}

func (h handle) briefingForGroups(ctx context.Context, id string) (approval.Briefing, error) {
	view, err := h.viewForGroups(ctx, id)
	if err != nil {
		return approval.Briefing{}, err
	}
	briefing := h.service.BriefForGroups(ctx, view)
	return briefing, checkContext(ctx)
}

func (h handle) decideForGroups(ctx context.Context, id string, decision agentrun.Decision, options []DecisionOption) error {
	if err := h.check(ctx); err != nil {
		return err
	}
	found, err := h.service.FindForGroups(ctx, id)
	if err != nil {
		return blameContext(ctx, err)
	}
	decision, _ = withOptions(decision, options)
	_, err = h.service.DecideForGroups(ctx, h.service.Key("", ""), found, decision)
	return blameContext(ctx, err)
}
