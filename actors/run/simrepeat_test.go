package run

import (
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// This file has the invariant that no lost write is repeated without an approval, and a model that tries to repeat them.

var (
	faultRepeats = fault("repeats of lost writes")
	// faultVanishingNote is a note that an append finds, and that expires before the gate reads it.
	faultVanishingNote = fault("vanishing note")
)

const unapprovedRepeat = "a lost write was repeated without an approval"

// lostWrite is a write whose stored outcome is unknown.
type lostWrite struct {
	journal.EarlierCall

	tool string
	// hasNote means that the store still has the write's note, because no approver has allowed an equal call.
	hasNote bool
	// isRepeated means that the model has requested an equal call.
	isRepeated bool
}

// lostWrites holds those of a case. approvedTools holds the names of the tools of which an approved call has started.
type lostWrites struct {
	all           []*lostWrite
	approvedTools []string
}

// find returns the latest lost write with the given tool and arguments, if it has a note.
func (l *lostWrites) find(tool, arguments string) *lostWrite {
	for _, lost := range slices.Backward(l.all) {
		if lost.tool == tool && lost.Arguments == arguments && lost.hasNote {
			return lost
		}
	}
	return nil
}

// wasRepeated reports whether the model has deliberately used a write's arguments again.
func (l *lostWrites) wasRepeated(arguments string) bool {
	return slices.ContainsFunc(l.all, func(lost *lostWrite) bool {
		return lost.isRepeated && withoutCustomer(lost.Arguments) == withoutCustomer(arguments)
	})
}

// declaresWrite reports whether a tool is known to write. The servers' tool "set" has no annotations.
func declaresWrite(tool string) bool { return strings.HasSuffix(tool, "__drop") || tool == "must" }

// repeatLostWrite sometimes turns a call into an exact repeat of a write that any Run of the tree has lost, or another chat of
// the same user.
func (m simModel) repeatLostWrite(call *model.ToolCall) {
	if m.sometimes(faultRepeats, 30) {
		tool := pick(m.simulation, "a__drop", "a__set", "must")
		elsewhere := journal.EarlierCall{RunID: "run_other", CallID: m.unique("other"), At: time.Now().UTC()}
		elsewhere.Arguments = simArguments(tool, elsewhere.CallID)
		m.lost.all = append(m.lost.all, &lostWrite{EarlierCall: elsewhere, tool: tool, hasNote: true})
	}
	if len(m.lost.all) == 0 || !m.sometimes(faultRepeats, 4) {
		return
	}
	lost := pick(m.simulation, m.lost.all...)
	lost.isRepeated = true
	call.Name = lost.tool
	call.Arguments = lost.Arguments
}

// decideWithNotes passes a call through the gate, and treats the notes of lost writes as package callcheck does.
func (a *simActor) decideWithNotes(rules gate.Rules, e prepareCall) checked {
	result := checked{Decision: rules.Decide(e.Call)}
	if result.Verdict == journal.VerdictDeny || !e.Tool.MayRepeatWrite() {
		return result
	}
	goesStraightToAppend := !e.Counting.Started && e.Shown == nil && (result.Verdict == journal.VerdictAllow || e.Approved)
	mayAssume := goesStraightToAppend && !a.m.journal.foundLostWrite
	lost := a.lost.find(e.Tool.Public, string(e.Arguments))
	if lost == nil || mayAssume {
		result.AbsentNote = e.Tool.Public + " " + string(e.Arguments)
		return result
	}
	if e.SharesResponseWith(lost.EarlierCall) {
		return result
	}
	call := e.WithEqualLost(lost.EarlierCall)
	lost.hasNote = e.Counting.Started || e.Shown == nil || !slices.ContainsFunc(e.Shown.EarlierCalls(), lost.Is)
	return checked{Decision: rules.Decide(call), Earlier: new(call.Earlier().ShownFor(e.Arguments))}
}

// checkAbsentNotes returns the error of an append that requires the absence of notes.
func (s *simulation) checkAbsentNotes(notes []journal.Note) error {
	for _, note := range notes {
		tool, arguments, _ := strings.Cut(note.Name, " ")
		if s.lost.find(tool, arguments) != nil || s.sometimes(faultVanishingNote, 6) {
			return storeext.ErrNoteExists
		}
	}
	return nil
}

// checkRepeats checks a stored record that has just been applied.
func (r *simRun) checkRepeats(record journal.Record) {
	switch entry := record.Entry.(type) {
	case journal.ToolCallStarted:
		r.checkRepeat(entry)
	case journal.ToolCallFinished:
		started := r.state.Call(entry.CallID).Started
		if entry.Outcome != journal.OutcomeUnknown || started == nil {
			return
		}
		if declaresWrite(started.Name) || strings.HasSuffix(started.Name, "__set") {
			call := journal.EarlierCall{RunID: r.id, Turn: r.state.Turn, CallID: entry.CallID, At: record.At, Arguments: string(started.Arguments)}
			if replaced := r.lost.find(started.Name, call.Arguments); replaced != nil {
				replaced.hasNote = false
			}
			r.lost.all = append(r.lost.all, &lostWrite{EarlierCall: call, tool: started.Name, hasNote: true})
		}
	}
}

// checkRepeat checks the start of a call. An equal call in any Run is a repeat, unless one response has requested both. A model
// may also reword its repeat, so any call of the same tool in a later turn of the same Run counts too, until a call of that tool
// is approved.
func (r *simRun) checkRepeat(started journal.ToolCallStarted) {
	truth := r.truth(started.CallID)
	if truth.isApproved {
		r.lost.approvedTools = append(r.lost.approvedTools, started.Name)
		return
	}
	if truth.isAppendedWhileFinishing { // the start was queued before the Run began to finish
		truth.mustNotBeSent = true
		return
	}
	if lost := r.lost.find(started.Name, string(started.Arguments)); lost != nil && !r.isOfSameResponse(lost, started) {
		violate(unapprovedRepeat, "%s equals %s %s", r.describe(truth), lost.RunID, lost.CallID)
	}
	if !declaresWrite(started.Name) || slices.Contains(r.lost.approvedTools, started.Name) {
		return
	}
	for _, lost := range r.lost.all {
		if lost.tool == started.Name && lost.RunID == r.id && lost.Turn < r.state.Turn {
			violate(unapprovedRepeat, "%s may reword %s", r.describe(truth), lost.CallID)
		}
	}
}

func (r *simRun) isOfSameResponse(lost *lostWrite, started journal.ToolCallStarted) bool {
	return started.ParentCallID == "" && lost.RunID == r.id && lost.Turn == r.state.Turn
}
