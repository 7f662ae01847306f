// Package filetree implements the file tools, such as read_file, on the roots of a Run. A file is a path, a digest and
// labels ([journal.File]).
//
// The package writes nothing. A call returns its change, and the Run records that change with the call's outcome, so
// both are stored or neither is.
package filetree

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Root holds the files below one root, such as /memory/, for one owner. All paths are absolute and canonical.
type Root interface {
	// Stat returns the file with the given path, and whether it exists.
	Stat(ctx context.Context, path string) (journal.File, bool, error)
	// List returns the files at any depth below a directory, sorted by path. The path dir ends in "/".
	List(ctx context.Context, dir string) ([]journal.File, error)
	// Read returns the content of a file from Stat. The caller has charged it to the memory budget.
	Read(ctx context.Context, file journal.File) ([]byte, error)
	// CheckChange returns an error if the root is read-only, or if the change would exceed a limit.
	CheckChange(ctx context.Context, change journal.File) error
}

// Tree is the view that one call has of a Run's files.
type Tree struct {
	// Roots holds the Run's roots by path, such as "/files/".
	Roots         map[string]Root
	Tenant, RunID string
	// Principal completes the Scope to which the cached text of Office files belongs.
	Principal string
	// Labels holds the labels of everything that the call's author has read.
	Labels []journal.Label
}

// Result is the result of a call.
type Result struct {
	Text string
	// Parts is set if a file is not text.
	Parts   []model.Part
	Changes []journal.File
	// Labels holds the labels of the files whose content or name the call reveals. It may be set even if the call
	// fails: "old does not occur" is a fact about the content.
	Labels []journal.Label
	// Warnings says what may be wrong with a text that a program has read. A model reads that in Text instead.
	Warnings []model.Warning
}

// Do executes a request from [Parse].
func (t Tree) Do(ctx context.Context, request Request) (Result, error) {
	names := slices.Sorted(maps.Keys(t.Roots))
	if request.Path == "/" { // a rule for one root must not be evaded by listing all
		return Result{Text: strings.Join(names, "\n")}, nil
	}
	root := t.Roots[filename.RootOf(request.Path)]
	if root == nil {
		return Result{}, failure.New(failure.KindAccessDenied, fmt.Sprintf("this run has no %s; list_files with the path \"/\" shows what it has",
			filename.RootOf(request.Path)), nil)
	}
	var err error
	if request.Path, err = t.resolve(ctx, request.Path, request.Written); err != nil {
		return Result{}, err
	}
	if request.Tool == toolkind.ListFiles {
		return list(ctx, root, request)
	}
	file, exists, err := root.Stat(ctx, request.Path)
	switch {
	case err != nil:
		return Result{}, err
	case request.Tool == toolkind.WriteFile:
		return t.write(ctx, root, request.Path, []byte(request.Content), file, exists)
	case !exists:
		return Result{}, invalid("%s does not exist; list_files shows the files", request.Path)
	case request.Tool == toolkind.DeleteFile:
		change := journal.File{Path: file.Path, RunID: t.RunID, Deleted: true, Revision: file.Revision}
		return changed(ctx, root, change, "Deleted "+file.Path+".")
	}
	data, err := Content(ctx, root, file)
	if err != nil {
		return Result{}, err
	}
	var result Result
	if request.Tool == toolkind.EditFile {
		result, err = t.edit(ctx, root, request, file, data)
	} else {
		result, err = t.read(ctx, request, file, data)
	}
	result.Labels = file.Brings()
	return result, err
}

// Content returns a file's content, which stays charged to the context's memory account.
func Content(ctx context.Context, root Root, file journal.File) ([]byte, error) {
	if file.Size == 0 {
		return nil, nil
	}
	if err := membudget.Charge(ctx, int64(file.Size)*membudget.Copies); err != nil {
		return nil, err
	}
	data, err := root.Read(ctx, file)
	if _, missing := errors.AsType[*journal.UnknownDocument](err); missing {
		return nil, invalid("the content of %s was deleted", file.Path)
	}
	return data, err
}

func invalid(format string, args ...any) error {
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf(format, args...), nil)
}
