package policyreplay

import (
	"context"

	"github.com/psych-systems/psych-go/journal"
)

// readChild replays the Run that a call of a sub-agent has started. As in a live Run, its task has the labels of the
// call. A child that is missing or unreadable leaves no entry in r.children.
func (r *replay) readChild(ctx context.Context, call journal.ToolCallStarted) error {
	if !r.decides && !r.hasLabels {
		return nil
	}
	child := replay{tester: r.tester, decides: r.decides, labelsClient: r.labelsClient}
	task := inherited{r.state.LabelsFor(call.ParentCallID), r.incomplete}
	task.labels = journal.AddLabels(task.labels, r.rules.PassedLabels(call.Arguments)...)
	switch err := child.read(ctx, call.Child, func(journal.RunStarted) (inherited, error) { return task, nil }); {
	case err == nil:
		if r.children == nil {
			r.children = map[string]inherited{}
		}
		r.children[call.Child] = inherited{child.state.Labels, child.incomplete}
	case isUnreadable(err):
		if r.decides {
			r.report.UnreadableRuns++
		}
	case !isDeleted(err, call.Child):
		return err
	}
	return nil
}

// relabelChild gives a child's result the labels that the child has under the new rules.
func (r *replay) relabelChild(entry journal.ChildFinished) journal.ChildFinished {
	result, found := r.children[entry.Child]
	if !found && r.hasLabels && r.state.Started != nil {
		result = r.recordedLabels(r.state.Started, entry.Labels)
	}
	entry.Labels, r.incomplete = result.labels, r.incomplete || result.incomplete
	return entry
}
