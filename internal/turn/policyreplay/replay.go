package policyreplay

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// replay reads the records of one Run. It replaces their labels with those of the new rules, so that
// [journal.State] computes each call's labels as it does for a live Run.
type replay struct {
	*tester

	// decides is false for a Run that is read only for its labels.
	decides bool
	// labelsClient is set if the Run's labels are passed on to its gateway client.
	labelsClient bool
	// rootSpec is the name of the root's Spec, which the records of an older sub-agent lack.
	rootSpec string

	rules      gate.Rules
	kinds      toolkind.Set
	state      journal.State
	incomplete bool
	// wroteFiles reports whether a call has changed a file.
	wroteFiles bool
	// offered holds the tools of the current turn. It is set only if decides is.
	offered turnTools
	// held holds the calls that waited for approval and have neither started nor finished, in order.
	held []*call
	// children holds the final labels of the sub-agents' Runs, by ID.
	children map[string]inherited
}

// readRoot replays a Run that has no parent.
func (r *replay) readRoot(ctx context.Context, id string) error {
	return r.read(ctx, id, func(started journal.RunStarted) (inherited, error) { return r.inherit(ctx, id, started) })
}

// read replays a Run. inherit returns the labels that it starts with.
func (r *replay) read(ctx context.Context, id string, inherit func(journal.RunStarted) (inherited, error)) error {
	detail := journal.DetailOutline
	if r.decides {
		detail = journal.DetailJSON
	}
	for record, err := range runlog.Each(ctx, r.Store, id, 0, detail) {
		if err != nil {
			return err
		}
		if started, ok := record.Entry.(journal.RunStarted); ok {
			from, err := inherit(started)
			if err != nil {
				return err
			}
			record.Entry = r.start(ctx, record, started, from)
		}
		if err := r.apply(ctx, record); err != nil {
			return err
		}
	}
	if r.state.Started == nil {
		return runlog.UnknownRun(id)
	}
	for _, waiting := range r.held {
		r.conclude(ctx, waiting)
	}
	if r.state.Started.Client == "" && r.state.Started.Parent == nil {
		r.remember(id, r.final())
	}
	return nil
}

func (r *replay) final() inherited {
	return inherited{labels: r.state.Labels, unknown: r.state.Unknown, incomplete: r.incomplete}
}

// start returns a Run's first entry with the labels that admission would have given it.
func (r *replay) start(ctx context.Context, record journal.Record, started journal.RunStarted, from inherited) journal.RunStarted {
	r.rules = r.Gate(started.Scope.Tenant)
	r.kinds = r.kindsOf(&started)
	if started.Parent == nil {
		r.rootSpec = started.Spec
	}
	r.clients.now = record.At
	r.incomplete = from.incomplete
	started.Labels = from.labels
	if lacksUnknown(&started) {
		started.Unknown = journal.MergeUnknown(started.Unknown, from.unknown...)
	}
	if started.Imported > 0 {
		started.Labels = r.rules.ImportedLabels(record.RunID)
	}
	attachments := len(started.Attachments)
	if started.Parent != nil { // those are files of its parent
		attachments = 0
	}
	started.Labels = journal.AddLabels(started.Labels, r.rules.MessageLabels(record.RunID, started.TypedFrom, attachments)...)
	if started.Client == "" && started.Parent == nil && started.Retries == "" {
		started.Labels = r.withClientLabels(ctx, &started, started.Labels, record.RunID, "")
	}
	return started
}

func (r *replay) apply(ctx context.Context, record journal.Record) error {
	r.clients.now = record.At
	if r.decides && r.state.Started != nil {
		r.observe(ctx, record)
	}
	if turn, ok := record.Entry.(journal.TurnStarted); ok && r.decides {
		offered, err := r.readTools(ctx, turn)
		if err != nil {
			return err
		}
		r.offered = offered
	}
	record.Entry = r.relabel(record.Entry)
	err := r.state.Apply(record)
	r.state.Conversation = nil
	if finished, ok := record.Entry.(journal.ToolCallFinished); ok && finished.ParentCallID != "" && err == nil {
		forgetArguments(r.state.Call(finished.CallID))
	}
	if err == nil && r.labelsClient && gate.HasClient(r.state.Started) {
		err = r.labelClient(ctx, record.Entry)
	}
	if call, ok := record.Entry.(journal.ToolCallStarted); ok && call.Child != "" && err == nil {
		err = r.readChild(ctx, call)
	}
	return err
}

// forgetArguments frees the arguments of a program's finished call, because a program can make many calls.
func forgetArguments(call *journal.Call) {
	call.Arguments = ""
	if call.Started != nil && call.Started.Child == "" {
		call.Started.Arguments = nil
	}
}

// relabel returns an entry with the labels of the new rules, and without the large fields that the state would keep.
func (r *replay) relabel(entry journal.Entry) journal.Entry {
	switch entry := entry.(type) {
	case journal.HistoryJoined:
		entry.Labels = r.state.Labels // those of the earlier Run under the new rules
		return entry
	case journal.MessageReceived:
		entry.Labels = nil
		if r.state.Started != nil {
			entry.Labels = r.rules.MessageLabels(r.state.RunID, entry.TypedFrom, len(entry.Attachments))
		}
		return entry
	case journal.TurnStarted:
		if entry.Memory != nil && !memories.IsEmptyNotice(entry.Memory.Text) {
			entry.Memory = &journal.MemoryShown{Labels: journal.AddLabels(r.relabelFiles(entry.Memory.Labels), r.rules.ReadLabels(filename.Memory+memories.Index)...)}
			return entry
		}
	case journal.ToolCallStarted:
		if r.state.Started != nil {
			entry.Labels = r.brings(entry)
			entry.SentFiles = r.relabelSent(entry.SentFiles)
		}
		return entry
	case journal.ChildFinished:
		return r.relabelChild(entry)
	case journal.ToolCallFinished:
		r.wroteFiles = r.wroteFiles || len(entry.Files) > 0
		return journal.ToolCallFinished{
			CallID:       entry.CallID,
			ParentCallID: entry.ParentCallID,
			Name:         entry.Name,
			Outcome:      entry.Outcome,
			Labels:       r.relabelResult(entry),
			Skill:        entry.Skill,
		}
	}
	return entry
}

// brings returns the labels of a call's result. The replay does not read inherited files, so it assumes that a program in a
// follow-up has some.
func (r *replay) brings(entry journal.ToolCallStarted) []string {
	tool := r.gateTool(startedCall(entry).tool, "")
	tool.SendsFiles = len(entry.SentFiles) > 0
	run := r.state.Started
	if tool.Kind != toolkind.RunCode || run.Client != "" || r.kinds[toolkind.ReadFile] != toolkind.File {
		return r.rules.Brings(tool, entry.Arguments)
	}
	hasFiles := run.SavesFiles && (r.wroteFiles || len(r.state.Files) > 0 || run.Conversation != "")
	return r.rules.ProgramLabels(hasFiles, r.kinds[toolkind.LoadSkill] == toolkind.Skill)
}

func (r *replay) gateTool(tool journal.OfferedTool, class narrow.Class) gate.Tool {
	return gate.NewTool(tool.Name, tool.Server, tool.Tool, class).In(r.kinds)
}

// labelsFor returns the labels of a call. asked is the sequence number at which a program made it, or 0 for now.
func (r *replay) labelsFor(ctx context.Context, callID, parentCallID string, asked int64) []journal.Label {
	state := r.state
	if program := state.Call(parentCallID); program != nil && asked > 0 {
		// The program's other calls finish before its wait is recorded.
		earlier := *program
		earlier.Nested = slices.DeleteFunc(slices.Clone(program.Nested), func(c journal.Call) bool { return c.FinishedSeq >= asked })
		state.Calls = []journal.Call{earlier}
	}
	return r.withClientLabels(ctx, state.Started, state.LabelsFor(parentCallID), state.RunID, callID)
}

// observe tests the call that a record holds, starts or stops. The record is not applied yet.
func (r *replay) observe(ctx context.Context, record journal.Record) {
	switch entry := record.Entry.(type) {
	case journal.Suspended:
		// A wait with an Origin is a copy of a sub-agent's, which is tested in that agent's Run.
		if entry.Reason != journal.ReasonApproval || entry.Origin != (journal.Origin{}) {
			return
		}
		if i := r.findHeld(entry.CallID); i >= 0 {
			r.held[i].approvers = gate.ApprovedFor(&entry)
			return
		}
		r.held = append(r.held, r.complete(heldCall(entry), record.At, r.labelsFor(ctx, entry.CallID, entry.ParentCallID, entry.Asked)))
	case journal.Resumed:
		if i := r.findHeld(entry.CallID); i >= 0 && entry.Approved {
			held := r.held[i]
			held.approved = true
			held.at = record.At
			if len(entry.Arguments) > 0 {
				held.edit = entry.Arguments
				held.editFiles = entry.SentFiles
			}
		}
	case journal.ToolCallStarted:
		r.leaveGate(ctx, startedCall(entry), record.At, r.labelsFor(ctx, entry.CallID, entry.ParentCallID, 0))
	case journal.ToolCallFinished:
		logged := r.state.Call(entry.CallID)
		hasStarted := logged != nil && logged.Started != nil
		if !hasStarted {
			r.leaveGate(ctx, stoppedCall(entry, logged), record.At, r.labelsFor(ctx, entry.CallID, entry.ParentCallID, 0))
		}
		// A call that the old rules have refused may well be sent under the new ones, so that one stays counted.
		if entry.Unsent || entry.Rule == stale.ByMessage || (hasStarted && entry.Outcome == journal.OutcomeRefused) {
			r.uncount(ctx, entry.CallID)
		}
	}
}

// isChecked reports whether the old or the new rules check a call. Both skip a built-in tool that no rule names.
func (r *replay) isChecked(c call) bool {
	byCustomRule := c.old.Rule != "" && !strings.HasPrefix(c.old.Rule, "@")
	// A call is recorded under the name call_tool only if it did not reach the tool that it names.
	return byCustomRule || c.tool.Name == narrow.CallTool || r.rules.Checks(r.gateTool(c.tool, ""))
}

func (r *replay) findHeld(callID string) int {
	return slices.IndexFunc(r.held, func(c *call) bool { return c.id == callID })
}

// leaveGate concludes a call that has started or was stopped.
func (r *replay) leaveGate(ctx context.Context, last call, at time.Time, labels []journal.Label) {
	i := r.findHeld(last.id)
	if i < 0 {
		if r.isChecked(last) {
			r.conclude(ctx, r.complete(last, at, labels))
		}
		return
	}
	held := r.held[i]
	r.held = slices.Delete(r.held, i, i+1)
	held.hasStarted = last.hasStarted
	if held.approved {
		held.at = at
		held.laterLabels = labels
		if last.old.Verdict == journal.VerdictDeny { // the gate denied the call after its approval
			held.old = last.old
		}
	}
	r.conclude(ctx, held)
}

// readChild replays the Run that a call of a sub-agent has started. As in a live Run, its task has the labels of the
// call. A child that is missing or unreadable leaves no entry in r.children.
func (r *replay) readChild(ctx context.Context, call journal.ToolCallStarted) error {
	child := replay{tester: r.tester, decides: r.decides, labelsClient: r.labelsClient, rootSpec: r.rootSpec}
	task := inherited{labels: r.state.LabelsFor(call.ParentCallID), unknown: r.state.Unknown, incomplete: r.incomplete}
	task.labels = journal.AddLabels(task.labels, r.rules.PassedLabels(call.Arguments)...)
	switch err := child.read(ctx, call.Child, func(journal.RunStarted) (inherited, error) { return task, nil }); {
	case err == nil:
		if r.children == nil {
			r.children = map[string]inherited{}
		}
		r.children[call.Child] = child.final()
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
	entry.Labels = result.labels
	if len(entry.Unknown) == 0 { // an older release did not record them
		entry.Unknown = result.unknown
	}
	r.incomplete = r.incomplete || result.incomplete
	return entry
}
