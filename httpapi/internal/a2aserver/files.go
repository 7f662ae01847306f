package a2aserver

import (
	"context"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
)

// task is like [taskOf], and adds the files of a finished Run. It counts as showing the task's waits to the caller.
func (h *Handler) task(ctx context.Context, run *agentrun.Snapshot, historyLength *int) *a2a.Task {
	task := taskOf(run, historyLength)
	if status := task.Status.Message; h.refused && task.Status.State == a2a.TaskStateInputRequired && status != nil {
		status.Parts[0] = a2a.NewTextPart(agentrun.NotShown + "\n" + status.Parts[0].Text())
		status.ID += "-refused"
		status.Metadata = map[string]any{"psych/refused": true}
	}
	h.show(ctx, run)
	task.Artifacts = append(task.Artifacts, h.fileArtifacts(ctx, run, agentrun.MaxInline)...)
	return task
}

// fileArtifacts returns an artifact for each file of a finished Run. Its ID is the file's path, and its only part has either
// the content or the URL.
func (h *Handler) fileArtifacts(ctx context.Context, run *agentrun.Snapshot, maxInline int) (artifacts []*a2a.Artifact) {
	for _, file := range h.Files(ctx, &run.Summary, maxInline) {
		part := &a2a.Part{Content: a2a.URL(file.URL), Filename: file.Name(), MediaType: file.MediaType}
		if file.Data != nil {
			part.Content = a2a.Raw(file.Data)
		}
		artifacts = append(artifacts, &a2a.Artifact{
			ID:       a2a.ArtifactID(file.Path),
			Name:     file.Name(),
			Parts:    a2a.ContentParts{part},
			Metadata: map[string]any{"size": file.Size, "url": file.URL},
		})
	}
	return artifacts
}

// emitFiles sends each artifact in one event.
func (t *translator) emitFiles() {
	for _, artifact := range t.files {
		t.events = append(t.events, &a2a.TaskArtifactUpdateEvent{
			TaskID:    t.task.TaskID,
			ContextID: t.task.ContextID,
			Artifact:  artifact,
			LastChunk: true,
		})
	}
}
