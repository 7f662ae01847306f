package filetree

import (
	"fmt"
	"path"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Receive returns the changes that add another Run's files to /files, and the text that tells the model their paths.
// existing holds the files and then the changes that are yet to be recorded. Like [journal.SaveParts], it never replaces a
// file: a second /files/out/report.md becomes /files/out/report-2.md. unsaved has a warning for each file that does not fit.
func Receive(existing, files []journal.File, runID string) (changes []journal.File, note string, unsaved []model.Warning) {
	tree := fileSet{}
	total := 0
	for _, file := range existing {
		tree[file.Path] = file
		if file.Deleted || filename.RootOf(file.Path) != filename.Files {
			delete(tree, file.Path)
		}
	}
	for _, file := range tree {
		total += file.Size
	}
	lines := make([]string, len(files))
	for i, file := range files {
		original := file.Path
		file.Path = tree.pathFor(file, files[i+1:])
		file.RunID = runID
		if _, isSaved := tree[file.Path]; !isSaved {
			if ConversationLimits.Check(file, len(tree), total) != nil {
				lines[i] = fmt.Sprintf("[not saved as %s, because %s is full]", file.Path, filename.Files)
				unsaved = append(unsaved, notSaved(original, NoRoom))
				continue
			}
			tree[file.Path] = file
			total += file.Size
			changes = append(changes, file)
		}
		lines[i] = "[saved as " + file.Path + "]"
		if file.Path != original {
			lines[i] = fmt.Sprintf("[saved as %s; the agent called it %s]", file.Path, original)
		}
	}
	return changes, strings.Join(lines, "\n"), unsaved
}

// fileSet holds files by path.
type fileSet map[string]journal.File

// pathFor returns a path that is free, or that already has the file's content. A new name is not that of one of the later
// files, which are sorted by path.
func (s fileSet) pathFor(file journal.File, later []journal.File) string {
	dir, name := path.Split(file.Path)
	blocked := s.hasFileAbove(file.Path)
	if !blocked && s.accepts(file.Path, file) {
		return file.Path
	}
	if blocked || len(dir) > filename.MaxPathBytes/2 { // the longer name must fit
		dir = filename.Files
	}
	inDir := func(candidate string) string { return dir + path.Base(candidate) }
	return inDir(filename.Unique(name, file.MediaType, func(candidate string) bool {
		_, reserved := journal.FindFile(later, inDir(candidate))
		return reserved || !s.accepts(inDir(candidate), file)
	}))
}

// accepts reports whether name is neither a directory nor a file with other content.
func (s fileSet) accepts(name string, file journal.File) bool {
	if other, exists := s[name]; exists {
		return other.Digest == file.Digest
	}
	for other := range s {
		if len(other) > len(name) && other[len(name)] == '/' && strings.HasPrefix(other, name) {
			return false
		}
	}
	return true
}

// hasFileAbove reports whether one of the directories of name is a file.
func (s fileSet) hasFileAbove(name string) bool {
	for dir := path.Dir(name); filename.RootOf(dir) != ""; dir = path.Dir(dir) {
		if _, isFile := s[dir]; isFile {
			return true
		}
	}
	return false
}
