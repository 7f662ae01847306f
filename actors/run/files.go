package run

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func init() {
	registerRoot(filename.Files, func(r *run) filetree.Root {
		return conversationFiles{
			filetree.Snapshot{Files: r.machine.log.Files, Load: r.store.Document, Limits: filetree.ConversationLimits},
			r.machine.rules.checkFileQuota,
		}
	})
}

// conversationFiles implements the directory /files. Its content is the files that the Run's journal has recorded, and
// it checks the file quota before each write.
type conversationFiles struct {
	filetree.Snapshot
	checkQuota func() error
}

// CheckChange implements [filetree.Root].
func (c conversationFiles) CheckChange(ctx context.Context, change journal.File) error {
	if err := c.Snapshot.CheckChange(ctx, change); err != nil || change.Deleted {
		return err
	}
	return c.checkQuota()
}

// saveParts saves the images and files in a tool's result under /files, so that the agent can use them later. It adds
// the changes to finished, along with a note that tells the model their paths or why they were not saved. The files get
// the labels of the result. saveParts does nothing if the Spec does not enable files, in a client's Run, or for a file
// tool.
func (f *fileRunner) saveParts(call *toolCall, finished *journal.ToolCallFinished) {
	if len(finished.Parts) == 0 || !f.enabled || f.hasClient() || call.route.Tool.Kind == toolkind.File {
		return
	}
	labels := journal.AddLabels(f.log.LabelsFor(finished.ParentCallID), finished.Labels...)
	if logged := f.log.Call(call.id); logged != nil && logged.Started != nil {
		labels = journal.AddLabels(labels, logged.Started.Brings(f.runID)...)
	}
	taken := slices.Concat(f.journal.pendingChanges(), finished.Files, f.log.Files)
	changes, note := journal.SaveParts(taken, finished.Parts, journal.File{Labels: labels, RunID: f.runID})
	why := filetree.NoRoom
	if len(changes) > 0 {
		if err := f.checkQuota(); err != nil {
			changes = nil
			why = modeltext.Of(err)
			note = "[not saved in " + filename.Files + ": " + why + "]"
		}
	}
	*finished = journal.WithWarnings(*finished, filetree.Unsaved(finished.Parts, append(taken, changes...), why)...)
	if note != "" {
		finished.Files = append(finished.Files, changes...)
		finished.Result += "\n" + note
		finished.Parts = append(finished.Parts, model.Part{Type: model.PartText, Text: note})
	}
}
