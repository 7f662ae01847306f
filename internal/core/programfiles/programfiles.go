// Package programfiles copies a Run's files and skills into a program's sandbox, and turns the program's changes into
// calls of the file tools.
package programfiles

import (
	"context"
	"io"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/sandbox"
)

// maxSavedArguments limits the bytes of arguments with which one program's files are saved. Each saved file becomes a
// write_file call, whose arguments the Run holds in memory. Beyond this limit, the arguments only describe the content
// instead of containing it.
const maxSavedArguments = 16 << 20

// Mounts describes the files that a program gets.
type Mounts struct {
	// Skills and Files mean that the program has the directories /skills and /files.
	Skills, Files bool
	// Initial lists the files that /files starts with.
	Initial []journal.File
	// SaveBefore lists the tools that must see the program's changes; see [sandbox.Files.SaveBefore].
	SaveBefore []string
}

// Save holds a change that a program has made to a file. The Run saves the change through a call of write_file or
// delete_file, and attaches this value to that call.
type Save struct {
	filetree.Save
	// Described means that the content was too large for the call's arguments, which therefore only describe it and do
	// not match the tool's schema; see maxSavedArguments.
	Described bool
	// Account is the program's memory account, which holds the content.
	Account *membudget.Account
}

// Execution gives one execution of a program its files, and turns its changes into calls.
type Execution struct {
	Mounts Mounts
	Tree   filetree.Tree
	Reader gate.FileReader
	Shared SharedSkills
	// Account reserves memory for the content of the one file that is being copied into or out of the sandbox.
	Account *membudget.Account
	// argumentBytes is the total size of the arguments of the calls that have saved the program's files so far.
	// maxSavedArguments limits it.
	argumentBytes int
}

// Open returns the files for the sandbox, or nil if the program has none.
func (e *Execution) Open(ctx context.Context) (*sandbox.Files, error) {
	if !e.Mounts.Files && !e.Mounts.Skills {
		return nil, nil
	}
	files := &sandbox.Files{
		HasFilesDir:  e.Mounts.Files,
		Initial:      e.list(ctx, e.Tree.Roots[filename.Files], e.Mounts.Initial),
		MaxFileBytes: filename.MaxFileBytes,
		SaveBefore:   e.Mounts.SaveBefore,
		Reserve:      func(ctx context.Context, bytes int64) error { return e.Account.ChargeTo(ctx, bytes*membudget.Copies) },
	}
	if root := e.Tree.Roots[filename.Skills]; e.Mounts.Skills && root != nil {
		defer e.Account.Reset()
		skills, err := e.Shared.list(membudget.With(ctx, e.Account), root)
		if err != nil {
			return nil, err
		}
		files.Skills = e.list(ctx, root, skills)
		files.SkillsCopy = e.Shared.copyOf(files.Skills)
	}
	return files, nil
}

func (e *Execution) list(ctx context.Context, root filetree.Root, files []journal.File) (listed []sandbox.File) {
	if root == nil {
		return nil
	}
	for _, file := range files {
		if e.Reader.Withholds(ctx, file.Path) {
			continue
		}
		listed = append(listed, sandbox.File{Path: file.Path, Size: int64(file.Size), Copy: func(ctx context.Context, w io.Writer) error {
			ctx = membudget.With(ctx, e.Account)
			defer membudget.Mark(ctx)()
			data, err := filetree.Content(ctx, root, file)
			if err == nil {
				_, err = w.Write(data)
			}
			return err
		}})
	}
	return listed
}

// ToolCall converts a request from the sandbox to a tool call. The request is either a tool call already, which is
// returned unchanged with a nil Save, or a change to a file, which becomes a call of write_file or delete_file.
func (e *Execution) ToolCall(call sandbox.Call) (sandbox.Call, *Save) {
	if call.Change == nil {
		return call, nil
	}
	save := &Save{Save: filetree.Save(*call.Change), Account: e.Account}
	call.Name, call.Arguments, save.Described = save.Call(min(gate.MaxArgumentBytes, maxSavedArguments-e.argumentBytes))
	e.argumentBytes += len(call.Arguments)
	call.Change = nil
	return call, save
}
