package runstore

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// maxAttachedBytes limits the total size of the files that are passed to a sub-agent that has no /files directory. Such
// an agent gets them as attachments, so they all have to fit in its first model request.
const maxAttachedBytes = filename.MaxFileBytes

// PassesFiles reports whether the call's arguments name files to pass to the child.
func (d Delegation) PassesFiles() bool { return len(toolcall.AgentFiles(d.Call.Started.Arguments)) > 0 }

// PassFiles gives the child the files that the parent's call lists in its arguments. It adds the files and their labels
// to the child's run_started entry, the parameter first. A child with /files gets them under the same paths, without a
// copy of their contents. Any other child gets them as attachments, whose contents stay charged to the context's memory
// account.
//
// If the list is invalid, for example because a file does not exist, the report holds an error outcome for the call.
// The caller must then record that outcome, and must not create the child.
func (d Delegation) PassFiles(ctx context.Context, store journal.Store, first *journal.RunStarted) (ChildReport, error) {
	files, err := d.listedFiles()
	for _, file := range files {
		first.Labels = journal.AddLabels(first.Labels, file.Brings()...)
	}
	switch {
	case err != nil || len(files) == 0:
	case first.SavesFiles:
		lines := []string{first.Input}
		for _, file := range files {
			lines = append(lines, "[saved as "+file.Path+"]")
		}
		first.Files = files
		first.Input = strings.Join(lines, "\n")
	default:
		first.Attachments, err = asAttachments(ctx, store, files)
	}
	if failure.KindOf(err) != failure.KindInvalidArguments {
		return ChildReport{}, err
	}
	message := d.Call.Started.Name + " was not called: " + err.Error()
	outcome := d.finished(journal.OutcomeError, message, &journal.Error{Kind: failure.KindInvalidArguments, Message: message})
	return ChildReport{Outcome: []journal.Entry{outcome}}, nil
}

// listedFiles returns the files that the call lists, sorted by path.
func (d Delegation) listedFiles() (files []journal.File, _ error) {
	for _, name := range toolcall.AgentFiles(d.Call.Started.Arguments) {
		i, found := filetree.Find(d.files, name)
		if !found {
			return nil, invalid("%s does not exist; list_files shows the files", name)
		}
		files = append(files, d.files[i])
	}
	// The model may have listed one file twice, spelled in different ways. Sort by the stored path, so that such
	// duplicates are adjacent and can be removed.
	slices.SortFunc(files, func(a, b journal.File) int { return strings.Compare(a.Path, b.Path) })
	return slices.CompactFunc(files, func(a, b journal.File) bool { return a.Path == b.Path }), nil
}

func asAttachments(ctx context.Context, store journal.Store, files []journal.File) (parts []model.Part, _ error) {
	total := 0
	for _, file := range files {
		total += file.Size
	}
	if total > maxAttachedBytes {
		return nil, invalid("the files have %d bytes, and this agent accepts at most %d", total, maxAttachedBytes)
	}
	for _, file := range files {
		data, err := FileContent(ctx, store, file)
		switch _, deleted := errors.AsType[*journal.UnknownDocument](err); {
		case deleted:
			return nil, invalid("the content of %s was deleted", file.Path)
		case err != nil:
			return nil, err
		case len(data) == 0:
			parts = append(parts, model.Part{Type: model.PartText, Text: "[" + file.Path + " is empty]"})
		default:
			part := content.Binary(data, file.MediaType, path.Base(file.Path), "")
			part.Digest = file.Digest
			parts = append(parts, part)
		}
	}
	return parts, nil
}

// ProducedFiles returns the files that a Run has written or received from a tool. Unlike [journal.State.Produced], it
// keeps each file's Data. That matters for a store that keeps file contents inside the records, because [FileContent]
// cannot fetch them from such a store by digest.
func ProducedFiles(run *journal.State) []journal.File {
	files := run.Produced()
	for i := range files {
		at, _ := journal.FindFile(run.Files, files[i].Path)
		files[i].Data = run.Files[at].Data
	}
	return files
}

// FileContent returns the content of a file from a Run's state, and reads it from the store if the state has only its
// digest. The bytes that it reads stay charged to the context's memory account until the caller refunds them.
func FileContent(ctx context.Context, store journal.Store, file journal.File) ([]byte, error) {
	if len(file.Data) == file.Size {
		return file.Data, nil
	}
	return runlog.Data(ctx, store, model.Part{Digest: file.Digest, StoredBytes: file.Size})
}
