package evalcase

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
)

// The values of [Case.ChangedFiles]. A file that is left with blank text is Emptied.
const (
	Written = "written"
	Emptied = "emptied"
	Deleted = "deleted"
)

// AddFileChange applies a successful call to changes, which holds the net change of each file. It disregards calls that
// change no file. A file that a Run creates and deletes again has no change.
func (c *Case) AddFileChange(changes map[string]string, tool string, arguments []byte, result string) {
	if !c.Executes(tool) {
		return
	}
	name := gjson.GetBytes(arguments, "path").Str
	content := gjson.GetBytes(arguments, "content")
	switch {
	case tool == toolkind.WriteFile && content.Exists() && strings.TrimSpace(content.Str) == "",
		tool == toolkind.EditFile && strings.Contains(result, filetree.EmptiedNote):
		changes[name] = Emptied
	case tool == toolkind.WriteFile, tool == toolkind.EditFile:
		changes[name] = Written
	case tool == toolkind.DeleteFile && changes[name] != "" && !c.StartsWithFile(name):
		delete(changes, name)
	case tool == toolkind.DeleteFile:
		changes[name] = Deleted
	}
}

// StartsWithFile reports whether the case supplies the file with an absolute path.
func (c *Case) StartsWithFile(name string) bool {
	return slices.ContainsFunc(c.Files, func(file File) bool { return filename.Files+file.Path == name }) ||
		slices.ContainsFunc(c.Attachments, func(part Part) bool { return filename.Files+part.Name == name }) ||
		slices.ContainsFunc(c.Memory, func(file MemoryFile) bool { return filename.Memory+file.Path == name })
}

// MatchesPath reports whether a key of [Case.ChangedFiles], such as /files/*.csv, covers a path.
func MatchesPath(pattern, name string) bool {
	matches, _ := path.Match(patternEscaper.Replace(pattern), name) // only * is special, so the pattern is valid
	return matches
}

var patternEscaper = strings.NewReplacer(`\`, `\\`, "[", `\[`, "?", `\?`)

func (c *Case) checkChangedFiles(found *strictyaml.Problems) {
	for _, name := range slices.Sorted(maps.Keys(c.ChangedFiles)) {
		at := strictyaml.Join("$.changed_files", name)
		if root := filename.RootOf(name); root != filename.Files && root != filename.Memory {
			found.Add(at, "the path %.120q must start with /files/ or /memory/", name)
		} else if change := c.ChangedFiles[name]; change != Written && change != Emptied && change != Deleted {
			found.Add(at, "a file's change must be written, emptied or deleted, not %.40q", change)
		}
	}
}
