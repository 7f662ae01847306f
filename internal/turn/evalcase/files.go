package evalcase

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// File is a file that is in /files before the Run's attachments are added.
type File struct {
	// Path is relative to /files, as in out/report.csv.
	Path string `yaml:"path"`
	// MediaType defaults to that of the path's extension, or else of the content.
	MediaType string `yaml:"media_type"`
	// Content is the file's text. A binary file has Base64 instead.
	Content string   `yaml:"content"`
	Base64  Data     `yaml:"base64"`
	Labels  []string `yaml:"labels" blank:"ok"`
}

// InheritedFiles returns the files that the case's Run starts with, sorted by path.
func (c *Case) InheritedFiles() (files []journal.File) {
	for _, listed := range c.Files {
		file := filetree.New(c.Tenant, filename.Files+listed.Path, append([]byte(listed.Content), listed.Base64...))
		file.MediaType = cmp.Or(listed.MediaType, file.MediaType)
		for _, name := range listed.Labels {
			file.Labels = append(file.Labels, journal.Label{Name: name})
		}
		files = append(files, file)
	}
	slices.SortFunc(files, func(a, b journal.File) int { return strings.Compare(a.Path, b.Path) })
	return files
}

func (c *Case) checkFiles(found *strictyaml.Problems) {
	if len(c.Files) > filename.MaxConversationFiles {
		found.Add("$.files", "files has %d entries; the limit is %d", len(c.Files), filename.MaxConversationFiles)
		return
	}
	for i, file := range c.Files {
		at := strictyaml.Index("$.files", i)
		switch err := filename.CheckStored(filename.Files + file.Path); {
		case err != nil:
			found.Add(at, "%v; give a path relative to /files, such as report.csv", err)
		case file.Content != "" && len(file.Base64) > 0:
			found.Add(at, "the file %s has both content and base64; give one of them", file.Path)
		case slices.ContainsFunc(c.Files[:i], func(other File) bool { return other.Path == file.Path }):
			found.Add(at, "the file %s is listed twice", file.Path)
		case slices.ContainsFunc(c.Files, func(other File) bool { return strings.HasPrefix(file.Path, other.Path+"/") }):
			found.Add(at, "%s or a directory above it is listed as a file", path.Dir(file.Path))
		}
	}
}

// addInherited adds the files that a root's entry brings from an earlier Run.
func (r *recorder) addInherited(entry journal.Entry) {
	started, _ := entry.(journal.RunStarted)
	joined, _ := entry.(journal.HistoryJoined)
	for _, file := range slices.Concat(started.Files, joined.Files) {
		recorded := File{Path: strings.TrimPrefix(file.Path, filename.Files), Labels: memories.LabelNames(file.Labels)}
		if file.MediaType != filetree.MediaType(file.Path, file.Data) {
			recorded.MediaType = file.MediaType
		}
		if filetree.IsText(file.Data) {
			recorded.Content = string(file.Data)
		} else {
			recorded.Base64 = file.Data
		}
		if len(file.Data) < file.Size {
			r.note("The content of " + file.Path + " was deleted. Add it under files.")
		}
		r.Files = append(r.Files, recorded)
	}
}

// withoutSavedNote returns a tool's result as it was before its files were saved, because an evaluation saves them again.
func withoutSavedNote(finished journal.ToolCallFinished) journal.ToolCallFinished {
	last := len(finished.Parts) - 1
	if last < 1 || finished.Parts[last].Type != model.PartText {
		return finished
	}
	note := finished.Parts[last].Text
	isNote := strings.HasPrefix(note, "[saved as "+filename.Files) || strings.HasPrefix(note, "[not saved ")
	if result, ok := strings.CutSuffix(finished.Result, "\n"+note); ok && isNote {
		finished.Result = result
		finished.Parts = finished.Parts[:last]
	}
	return finished
}
