package groupcommit

import (
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// FileBytes is the amount of file content that the records of one append add to the file quotas.
type FileBytes struct {
	// Counts is set if these records show that the Run has files or can save some. The store then starts to track the
	// Run's file bytes. Without it, Written is added only if the Run is tracked already.
	Counts bool
	// Written is the size of the new contents. Each version of a file counts, because the journal keeps them all.
	Written int64
	// Inherited is the size of the files that came from the Run Source.
	Inherited int64
	Source    string
}

// fileBytesOf returns the file bytes that records add. The attachments of a steering message become files only if the
// Run saves files, which these records may not show. So they are added to Written without setting Counts, and the store
// ignores them unless an earlier append of the Run has set it.
func fileBytesOf(records []journal.Record) (added FileBytes) {
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.RunStarted:
			source := runindex.Parent(&entry)
			if entry.Parent != nil {
				source = entry.Parent.RunID
			}
			added.inherit(source, entry.Files)
			added.Counts = added.Counts || entry.Draft // its /memory is stored with its records
			if entry.SavesFiles {
				added.Counts = true
				added.Written += partBytes(entry.Attachments)
			}
		case journal.HistoryJoined:
			added.inherit(entry.From, entry.Files)
		case journal.MessageReceived:
			added.Written += partBytes(entry.Attachments)
		case journal.ToolCallFinished:
			added.Written += newBytes(entry.Files)
		}
	}
	return added
}

func (f *FileBytes) inherit(source string, files []journal.File) {
	if len(files) > 0 {
		f.Counts = true
		f.Inherited = fileBytes(files)
		f.Source = source
	}
}

func fileBytes(files []journal.File) (total int64) {
	for _, file := range files {
		if filename.RootOf(file.Path) == filename.Files {
			total += int64(file.Size)
		}
	}
	return total
}

// newBytes returns the total size of the file changes that bring new content. A change that only refers to content
// which is already stored, such as a file that a sub-agent returns, adds nothing.
func newBytes(changes []journal.File) (total int64) {
	for _, change := range changes { // a draft's changes to /memory count too
		if change.Data != nil {
			total += int64(change.Size)
		}
	}
	return total
}

func partBytes(parts []model.Part) (total int64) {
	for _, part := range parts {
		total += int64(max(len(part.Data), part.StoredBytes))
	}
	return total
}
