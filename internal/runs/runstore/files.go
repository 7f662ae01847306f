package runstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
)

// maxFileLookupBytes limits the size of the records that findFile loads when it needs a Run's whole state, as it does
// for an attachment or for a file that an earlier Run of the conversation wrote.
const maxFileLookupBytes = 256 << 20

// ReadFile returns the current version of a file in a Run's /files directory, with its content. The path is either
// "/files/report.csv" or "report.csv". The error for a missing file matches [fs.ErrNotExist]. The content stays charged
// to the context's memory account.
func ReadFile(ctx context.Context, store journal.Store, id, path string) (journal.File, error) {
	if !strings.HasPrefix(path, "/") {
		path = filename.Files + path
	}
	file, found, err := findFile(ctx, store, id, path)
	if err == nil && found {
		file.Data, err = FileContent(ctx, store, file)
	}
	if _, deleted := errors.AsType[*journal.UnknownDocument](err); deleted || (err == nil && !found) {
		return journal.File{}, failure.New(failure.KindInvalidArguments, fmt.Sprintf("run %s has no file %.120q", id, path), fs.ErrNotExist)
	}
	return file, Failure(err)
}

// findFile returns the file with the given path in a Run's state, and whether it exists. It first looks in the Run's
// summary, which is cheap to read and lists the files that the Run produced. It loads the whole state only if the file
// is not among those, or if the store keeps file contents in the records, which a summary omits.
func findFile(ctx context.Context, store journal.Store, id, path string) (journal.File, bool, error) {
	summary, err := Summarize(ctx, store, id)
	if err != nil {
		return journal.File{}, false, err
	}
	files := summary.Produced()
	i, found := journal.FindFile(files, path)
	if !found || !runlog.Abridges(store) {
		state, err := State(ctx, store, id, maxFileLookupBytes)
		if err != nil {
			return journal.File{}, false, err
		}
		files = state.Files
		if i, found = filetree.Find(files, path); !found {
			return journal.File{}, false, nil
		}
	}
	return files[i], true, nil
}
