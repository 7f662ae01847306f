package run

import (
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
)

// admitChildCall checks the paths of the files that a call passes to a sub-agent. Each must be in canonical form and
// under /files. The check runs before the gate, so that another spelling of a path, such as /files/a/../b, cannot evade
// a rule.
func admitChildCall(_ *callRunner, call *toolCall) error {
	for _, path := range toolcall.AgentFiles(call.route.Arguments) {
		err := filename.CheckStored(path)
		if filename.RootOf(path) != filename.Files {
			err = fmt.Errorf("the path %.120q must start with %s", path, filename.Files)
		}
		if err != nil {
			return failure.New(failure.KindInvalidArguments, "cannot pass a file to "+call.route.Tool.Public+": "+err.Error(), nil)
		}
	}
	return nil
}

// passesFiles reports whether a call starts a sub-agent and passes files to it. Such a call is ordered with the file
// calls. If one response writes a file and then passes it to a sub-agent, the sub-agent therefore gets the new content.
func passesFiles(call *toolCall) bool {
	return call.route.Tool.Kind == toolkind.SubAgent && len(toolcall.AgentFiles(call.route.Arguments)) > 0
}

// takesTurn reports whether an active call must be ordered with the Run's file calls, which execute one at a time. A
// call of a file tool always must. A call that passes files to a sub-agent must only until the Run starts to create
// that sub-agent.
func (f *fileRunner) takesTurn(call *toolCall) bool {
	if call.route.Tool.Kind == toolkind.File {
		return true
	}
	if !passesFiles(call) {
		return false
	}
	return !call.in(phaseRunning) || slices.Contains(f.waiting, call.id)
}

// receive adds the files that a finished sub-agent has produced to finished, the outcome of the sub-agent's call. The
// returned outcome saves the files under /files, and has a note that lists them for the model. The outcome is unchanged
// if the Spec does not enable files.
func (f *fileRunner) receive(files []journal.File, finished journal.ToolCallFinished) journal.ToolCallFinished {
	if len(files) == 0 || !f.enabled {
		return finished
	}
	existing := slices.Concat(f.log.Files, f.journal.pendingChanges())
	// A write_file call in flight could overwrite a file of the child, so its path counts as taken.
	for _, call := range f.table.list(phasesActive) {
		if call.route.Tool.Kind == toolkind.File && call.route.Tool.Public == toolkind.WriteFile {
			request, _, _ := filetree.Parse(toolkind.WriteFile, call.route.Arguments) // admitFileCall has accepted them
			// When a program saves a large file, the arguments only describe the change, so take the path from the
			// change itself.
			if call.save != nil {
				request.Path = call.save.Path
			}
			existing = append(existing, journal.File{Path: request.Path, Digest: "pending", Size: len(request.Content)})
		}
	}
	changes, note, unsaved := filetree.Receive(existing, files, f.runID)
	finished.Files = changes
	finished.Result += "\n" + note
	return journal.WithWarnings(finished, unsaved...)
}
