package policyreplay

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/internal/core/trust"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// call is what the journal knows of one tool call.
type call struct {
	id string
	// program is the ID of the call whose program made this one, or "".
	program  string
	position trust.Position
	// at is when the call last reached the gate or was approved.
	at   time.Time
	tool journal.OfferedTool
	// arguments is nil if they were not recorded.
	arguments []byte
	// files holds the files that the arguments refer to, with their recorded labels.
	files []journal.File
	// unannotated is as in [gate.Tool]. Only the record of a call's start has it.
	unannotated bool
	// isFunction means that the tool is a backend's function.
	isFunction bool
	// shown holds the earlier calls that the call's wait has shown. They may belong to other conversations.
	shown *journal.UnknownWrite
	// input holds what the rules know of the call's conversation.
	input gate.Call
	turn  int
	// offered holds the tools of that turn.
	offered turnTools
	// old has no verdict if the call did not reach the gate, and no rule if an older release recorded it.
	old Decision
	// approvers holds the groups of the call's waits for approval, in order.
	approvers  [][]string
	hasWaited  bool
	hasStarted bool

	// An approved call passes the gate again, with the labels of that time and the approver's edit, if any.
	approved    bool
	laterLabels []journal.Label
	edit        []byte
	editFiles   []journal.File
}

func heldCall(entry journal.Suspended) call {
	return call{
		id:        entry.CallID,
		program:   entry.ParentCallID,
		arguments: entry.Arguments,
		files:     entry.SentFiles,
		shown:     entry.Unknown,
		approvers: gate.ApprovedFor(&entry),
		hasWaited: true,
		old:       Decision{journal.VerdictAsk, entry.Rule},
		tool:      journal.OfferedTool{Name: entry.Name, Server: entry.Server, Tool: entry.Tool, Class: entry.Class},
	}
}

func startedCall(entry journal.ToolCallStarted) call {
	old := Decision{cmp.Or(entry.Verdict, journal.VerdictAllow), entry.Rule}
	isCovered := entry.CoveredBy != nil
	if isCovered { // the rules have held the call, and an approver has let it pass
		old = Decision{journal.VerdictAsk, gate.BySelectors}
	}
	return call{
		approved:    isCovered,
		hasStarted:  true,
		id:          entry.CallID,
		program:     entry.ParentCallID,
		arguments:   entry.Arguments,
		files:       entry.SentFiles,
		unannotated: entry.Unannotated,
		old:         old,
		tool:        journal.OfferedTool{Name: entry.Name, Server: entry.Server, Tool: entry.Tool, Class: entry.Class},
	}
}

// stoppedCall describes a call that never started. logged is nil for a program's call without earlier records.
func stoppedCall(entry journal.ToolCallFinished, logged *journal.Call) call {
	c := call{
		id:        entry.CallID,
		program:   entry.ParentCallID,
		arguments: entry.Arguments,
		files:     entry.SentFiles,
		old:       Decision{entry.Verdict, entry.Rule},
		tool:      journal.OfferedTool{Name: entry.Name, Server: entry.Server, Tool: entry.Tool, Class: entry.Class},
	}
	if entry.Verdict == "" && entry.Error != nil {
		c.old = inferDecision(*entry.Error)
	}
	if logged == nil || logged.ParentCallID != "" || len(entry.Arguments) > 0 { // a repaired call has its arguments too
		return c
	}
	arguments := logged.Arguments
	if logged.Name == narrow.CallTool {
		var target struct {
			Server, Tool string
			Arguments    json.RawMessage
		}
		if json.Unmarshal([]byte(arguments), &target) != nil {
			return c
		}
		c.tool.Server = target.Server
		c.tool.Tool = target.Tool
		arguments = string(target.Arguments)
	}
	c.arguments = []byte(cmp.Or(strings.TrimSpace(arguments), "{}"))
	return c
}

// inferDecision derives the verdict from the error of a call that a release without verdicts stopped.
func inferDecision(stopped journal.Error) Decision {
	switch stopped.Kind {
	case failure.KindApprovalRequiredInProgram:
		return Decision{Verdict: journal.VerdictAsk}
	case failure.KindApprovalDenied:
		if strings.Contains(stopped.Message, " requires approval, which ") {
			return Decision{Verdict: journal.VerdictAsk}
		}
		return Decision{journal.VerdictDeny, gate.ByPolicy}
	case failure.KindInvalidArguments:
		return Decision{journal.VerdictDeny, gate.ByArguments}
	case failure.KindAccessDenied, failure.KindUnknownTool:
		return Decision{journal.VerdictDeny, gate.ByAccess}
	default:
		return Decision{}
	}
}

// complete adds a call's time and labels, and what an older release did not record about its tool.
func (r *replay) complete(c call, at time.Time, labels []journal.Label) *call {
	c.at = at
	c.input = gate.NewCall(&r.state, c.id, labels)
	c.input.Spec = r.rootSpec
	c.input.Known = gate.KnownTools{
		Servers:    r.offered.turn.Servers,
		IsHostTool: func(name string) bool { return slices.Contains(r.HostTools, name) },
		List:       r.offered.list,
	}
	c.offered = r.offered
	c.isFunction = runlog.ClientTool(r.state.ClientContext().Tools, c.tool.Name).Claimable
	c.laterLabels = labels
	c.turn = r.state.Turn
	c.position = trust.PositionOf(&r.state, c.program)
	c.position.Until = at
	// The table has the class of most kinds. That of a built-in tool is recorded only if a rule named the tool.
	row := toolkind.Get(r.gateTool(c.tool, "").Kind)
	if row.Kind == toolkind.File { // the gate saw "/memory/" where the model listed "/memory"
		_, c.arguments, _ = filetree.Parse(c.tool.Name, c.arguments)
	}
	class := row.Class
	if builtIn, of := toolkind.BuiltIn(c.tool.Name); of == row {
		class = builtIn.Class
	}
	c.tool.Class = cmp.Or(c.tool.Class, string(class))
	if c.tool.Class != "" && (c.tool.Server == "" || c.tool.Tool != "") {
		return &c
	}
	if i := slices.IndexFunc(r.offered.turn.Tools, func(tool journal.OfferedTool) bool { return tool.Name == c.tool.Name }); i >= 0 {
		c.tool = r.offered.turn.Tools[i]
	} else if server, name, found := strings.Cut(c.tool.Name, "__"); found && c.tool.Tool == "" {
		// These are the server's own names, unless they were altered to form the public name.
		c.tool.Server = cmp.Or(c.tool.Server, server)
		c.tool.Tool = name
	}
	return &c
}

// conclude decides a call with the new rules, and adds the result to the report.
func (r *replay) conclude(ctx context.Context, c *call) {
	if c.at.Before(r.Since) {
		return
	}
	if reason := r.whyNotDecidable(c); reason != "" {
		r.report.skip(reason)
		return
	}
	// Without a recorded class, the verdict is certain only if it is the same for every class.
	classes := []narrow.Class{narrow.Class(c.tool.Class)}
	if c.tool.Class == "" {
		classes = []narrow.Class{narrow.Destructive, narrow.Write, narrow.ReadOnly}
	}
	example := r.decide(ctx, c, classes[0])
	for _, class := range classes[1:] {
		if r.decide(ctx, c, class).New.Verdict != example.New.Verdict {
			r.report.skip(SkipClass)
			return
		}
	}
	r.report.Checked++
	if c.old.Rule == gate.ByPolicy && r.Policy == nil {
		r.report.PolicyAssumed++
	}
	if r.isRebound(c) {
		r.report.Rebound++
	}
	if r.incomplete {
		r.report.LabelsIncomplete++
	}
	if example.New.Verdict != c.old.Verdict || hasOtherApprovers(c, example) {
		r.report.add(example, r.Examples)
	}
}

func (r *replay) whyNotDecidable(c *call) Skip {
	switch {
	case r.rules.Denied != nil:
		return SkipTenant
	case c.old.Rule == gate.ByAccess:
		return SkipAccess
	case c.old.Rule == gate.ByArguments:
		return SkipArguments
	case c.old.Verdict == "":
		return SkipUndecided
	case !rawjson.IsObject(c.arguments):
		return SkipUnrecorded
	case r.needsSchema(c):
		return SkipSchema
	default:
		return ""
	}
}

// maxExampleArguments limits the arguments of an example, in characters.
const maxExampleArguments = 200

var policyActions = map[journal.Verdict]approval.Action{
	journal.VerdictAllow: approval.Allow,
	journal.VerdictAsk:   approval.Ask,
	journal.VerdictDeny:  approval.Deny,
}

// withPolicy returns input with the Go policy. The replay may have no Go policy, although one decided the original call.
// It then assumes that this policy would give the same verdict again.
func (r *replay) withPolicy(ctx context.Context, c *call, input gate.Call) gate.Call {
	if r.Policy == nil && c.old.Rule == gate.ByPolicy {
		input.Policy = func() approval.Verdict { return approval.Verdict{Action: policyActions[c.old.Verdict]} }
	}
	return input.WithPolicy(ctx, r.Policy, r.state.RunID, c.id)
}

// withLostWrite returns input with what the records show of the user's equal lost write. The replay reads one conversation
// at a time, so it knows of another conversation's write only if that has held the original call.
func withLostWrite(c *call, input gate.Call) gate.Call {
	if c.shown != nil {
		if lost := gate.FindEqualCall(*c.shown, c.arguments); lost != nil {
			return input.WithEqualLost(*lost)
		}
		return input
	}
	// A call that could not wait has no record of the earlier calls. If its conversation has none, the write was another's.
	if c.old == (Decision{journal.VerdictAsk, gate.AfterUnknown}) && input.Earlier() == nil {
		return input.WithEqualLost(journal.EarlierCall{})
	}
	return input
}

// count applies the totals of the calls that have been tested so far, and adds the call to them if it may be sent.
func (r *replay) count(ctx context.Context, c *call, decision gate.Decision, approved bool) gate.Decision {
	tally := gate.Tally{
		Counter:  r.totals,
		Scope:    r.state.Started.Scope,
		Call:     string(r.callID(c.turn, c.id)),
		Tool:     c.tool.Name,
		Now:      c.at,
		Approved: approved,
	}
	ctx = context.WithoutCancel(ctx) // totals in memory fail only if the context is done
	counted, _ := tally.Count(ctx, decision)
	if counted.AsksAgain {
		// The call is not counted until the group of each exceeded total has approved it. Assume that they all do.
		tally.ApprovedFor = counted.Groups
		_, _ = tally.Count(ctx, decision)
	}
	return counted
}

// uncount returns the amounts of a call that had started, but did not reach its tool.
func (r *replay) uncount(ctx context.Context, callID string) {
	ids := []totals.CallID{r.callID(r.state.Turn, callID)}
	_ = r.totals.UncountCalls(ctx, r.state.Started.Scope, ids) // it cannot fail in memory
}

func (r *replay) callID(turn int, id string) totals.CallID {
	return totals.NewCallID(r.state.RunID, r.state.StartedAt, turn, id)
}

// decide passes a call through the gate. It does not validate the arguments, which matched their schema when they were recorded.
func (r *replay) decide(ctx context.Context, c *call, class narrow.Class) Example {
	started := r.state.Started
	input := c.input.Of(r.gateTool(c.tool, class), c.arguments)
	input, unbound := r.bind(c, input)
	input.Tool.Unannotated = c.unannotated
	if c.isFunction {
		input.Tool = input.Tool.AsFunction()
	}
	input = withLostWrite(c, input)
	input = r.rules.WithSentFiles(input, r.relabelSent(c.files))
	input.RawSchema = c.offered.schemaOf(input.Tool)
	input.Sources = r.sources(r.rules).Sources(ctx, c.position)
	decision := gate.Refusal(unbound)
	if unbound == nil {
		decision = r.count(ctx, c, r.rules.Decide(r.withPolicy(ctx, c, input)), false)
	}
	edited := false
	groups := decision.Groups
	if decision.Verdict == journal.VerdictAsk && c.approved {
		// After an approval, only a denial or a further group changes what happens.
		again := input
		again.Labels = c.laterLabels
		files := c.files
		if c.edit != nil {
			again.Arguments = c.edit
			again, _ = r.bind(c, again) // the same values were bound above
			files = c.editFiles
		}
		again = r.rules.WithSentFiles(again, r.relabelSent(files))
		second := r.count(ctx, c, r.rules.Decide(r.withPolicy(ctx, c, again)), true)
		groups = slices.Concat(groups, second.Groups)
		if second.Verdict == journal.VerdictDeny {
			groups = nil
			decision = second
			input = again
			edited = c.edit != nil
		}
	}
	example := Example{
		RunID:     r.state.RunID,
		CallID:    c.id,
		Scope:     started.Scope,
		At:        c.at,
		Tool:      input.Tool.Full,
		Edited:    edited,
		Old:       c.old,
		New:       Decision{decision.Verdict, decision.Rule},
		Arguments: strings.Clone(truncate.Fit(visible.Arguments(input.Arguments), maxExampleArguments)),

		OldApprovers: stepsOf(c.approvers),
		NewApprovers: stepsOf(groups),
	}
	for _, label := range input.Labels {
		example.Labels = append(example.Labels, label.Name)
	}
	return example
}
