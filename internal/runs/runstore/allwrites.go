package runstore

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// maxWholeArguments is the size up to which [AllWrites.Read] shows whole arguments. It shortens those of later calls.
const maxWholeArguments = 16 << 20

// AllWrites identifies the writes behind a [writelist.Handle]. They are not stored as a list. They are read from the
// records of the Runs that made them, so they disappear when such a Run is deleted.
type AllWrites struct {
	scope messages.Scope
	// runs holds the IDs of the Runs to read, oldest first. onBranch marks those on other branches of the conversation.
	runs     []string
	onBranch map[string]bool
	// callID, if not "", selects the writes that this call of the model has led to.
	callID string
}

// FindWrites returns the writes that a call in a Run's conversation has led to, or with the callID "" those of the whole
// conversation. It returns nil if the conversation has no such call with writes. The model chooses only callID, so it
// cannot reach a Run that its history does not list.
func FindWrites(log *journal.State, callID string) *AllWrites {
	writes := &AllWrites{scope: log.Started.Scope, onBranch: map[string]bool{}, callID: callID}
	for _, message := range log.Conversation {
		for _, write := range message.Writes {
			if callID == "" || (message.CallID == callID && !write.Branch) {
				writes.add(write.RunID, write.Branch)
			}
		}
	}
	if callID == "" || log.Call(callID) != nil { // the conversation does not have the current turn yet
		writes.add(log.RunID, false)
	}
	if len(writes.runs) == 0 {
		return nil
	}
	return writes
}

func (a *AllWrites) add(runID string, onBranch bool) {
	if _, known := a.onBranch[runID]; !known {
		a.runs = append(a.runs, runID)
		a.onBranch[runID] = onBranch
	}
}

// Read returns a line of JSON for each write, including those of programs and sub-agents. The arguments may quote labelled
// data, so it also returns the labels that their authors had.
func (a *AllWrites) Read(ctx context.Context, store journal.Store) (text string, labels []journal.Label, _ error) {
	var lines strings.Builder
	amend := wholeArguments(maxWholeArguments)
	for _, id := range a.runs {
		// A history lists a sub-agent under its own ID if its parent ended first. Reading the parent covers it.
		if slices.ContainsFunc(a.runs, func(other string) bool { return strings.HasPrefix(id, other+childSeparator) }) {
			continue
		}
		run, err := readWritesWith(ctx, store, a.scope, id, amend)
		if err != nil {
			return "", nil, err
		}
		if run == nil {
			continue
		}
		for _, call := range run.calls {
			isSelected := a.callID == "" || call.modelCallID == a.callID
			isInOtherFiles := call.onlyFiles && a.onBranch[id] // each branch has its own /files
			if isSelected && !isInOtherFiles {
				lines.WriteString(writelist.Line(call.write))
				labels = journal.AddLabels(labels, call.labels...)
			}
		}
	}
	return lines.String(), labels, nil
}

// wholeArguments returns a function that gives writes their whole arguments, up to a total of limit bytes.
func wholeArguments(limit int) amendWrite {
	return func(write *model.Write, started journal.ToolCallStarted) {
		switch {
		case started.Atomic:
			// This is a file tool. A rule may withhold the file from the reader, so do not reveal its content.
			path := gjson.GetBytes(started.Arguments, "path").Str
			write.Arguments = `{"path":` + string(rawjson.AppendQuoted(nil, path)) + "}"
		case len(started.Arguments) <= limit:
			limit -= len(started.Arguments)
			write.Arguments = writelist.WholeArguments(started.Arguments)
		}
		write.Arguments = cmp.Or(write.Arguments, `"[too large to list]"`)
	}
}

// MayOmitWrites reports whether the lines of [journal.ChildFinished.Writes] may lack a call or a part of its arguments.
func MayOmitWrites(lines []string) bool {
	return len(lines) > maxWrites || slices.ContainsFunc(lines, func(line string) bool { return len(line) > maxWriteBytes })
}
