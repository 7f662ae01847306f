package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/journal"
)

func (p *program) outFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.outDir, "out", "", "save the files that the Run produces in `DIR`; no file is replaced")
	_ = cmd.MarkFlagDirname("out") // the flag exists
}

// makeOutDir creates the directory of --out, so that a mistake is reported before the Run starts.
func (p *program) makeOutDir() error {
	if p.outDir == "" {
		return nil
	}
	if err := os.MkdirAll(p.outDir, 0o750); err != nil {
		return usageError(fmt.Sprintf("cannot use --out %s: %v", p.outDir, err), err)
	}
	return nil
}

// saveFiles saves the files that a Run has produced in the directory of --out. It continues after one that fails.
func (p *program) saveFiles(ctx context.Context, w *worker, id string) error {
	if p.outDir == "" && w.keepsRuns() {
		return nil
	}
	ctx = context.WithoutCancel(ctx) // an interrupted Run has results too
	result, err := w.Runs().Get(ctx, id)
	switch {
	case result.State == "" && p.outDir != "":
		return err
	case len(result.Files) == 0:
		return nil
	case p.outDir == "":
		p.note("the Run's files are not kept; save them with --out DIR")
		return nil
	}
	root, err := os.OpenRoot(p.outDir) // it follows no link that leads out of the directory
	if err != nil {
		return fmt.Errorf("cannot save the Run's files: %w", err)
	}
	defer func() { _ = root.Close() }()
	for _, file := range result.Files {
		if unsaved := p.saveFile(ctx, w.Runs(), id, root, file.Path, result.Files); unsaved != nil {
			err = errors.Join(err, fmt.Errorf("cannot save %s: %w", file.Path, unsaved))
		}
	}
	return err
}

// saveFile saves /files/a/b.csv as a/b.csv in root, or as a/b-2.csv if that has other content. If root cannot have the
// directory a, it saves b.csv in root itself. A new name is never that of another of the Run's files.
func (p *program) saveFile(ctx context.Context, runs psych.Runs, id string, root *os.Root, original string, files []journal.File) error {
	file, err := runs.ReadFile(ctx, id, original)
	if err != nil {
		return err
	}
	wanted := strings.TrimPrefix(original, filename.Files)
	name := wanted
	dir := path.Dir(wanted)
	if root.MkdirAll(dir, 0o750) != nil {
		dir = "."
	}
	if dir != path.Dir(wanted) || isTaken(root, name, file.Data) {
		inDir := func(candidate string) string { return path.Join(dir, path.Base(candidate)) }
		name = inDir(filename.Unique(wanted, file.MediaType, func(candidate string) bool {
			_, reserved := journal.FindFile(files, filename.Files+inDir(candidate))
			return reserved || isTaken(root, inDir(candidate), file.Data)
		}))
	}
	if err := createFile(root, name, file.Data); err != nil {
		return err
	}
	message := "saved " + filepath.Join(p.outDir, name)
	if name != wanted {
		message += ", because " + filepath.Join(p.outDir, wanted) + " is not available"
	}
	p.note("%s", message)
	return nil
}

// isTaken reports whether name exists, other than as a regular file with the given content.
func isTaken(root *os.Root, name string, data []byte) bool {
	_, err := root.Lstat(name)
	return err == nil && !hasContent(root, name, data)
}

func hasContent(root *os.Root, name string, data []byte) bool {
	if info, err := root.Lstat(name); err != nil || !info.Mode().IsRegular() || info.Size() != int64(len(data)) {
		return false
	}
	existing, err := root.ReadFile(name)
	return err == nil && bytes.Equal(existing, data)
}

// createFile writes a new file, and leaves none if it fails. It accepts an existing file with the same content.
func createFile(root *os.Root, name string, data []byte) error {
	file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) && hasContent(root, name, data) {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err = errors.Join(err, file.Close()); err != nil {
		_ = root.Remove(name) // the write error is the one to report
	}
	return err
}
