package evalcase

import (
	"cmp"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// MemoryFile is a file that is in the agent's memory when the Run starts.
type MemoryFile struct {
	// Name is the memory's name. The default is that of the tested Spec's memory.
	Name string `yaml:"name"`
	// Path is relative to /memory, as in MEMORY.md.
	Path    string   `yaml:"path"`
	Content string   `yaml:"content"`
	Labels  []string `yaml:"labels" blank:"ok"`
}

func (c *Case) checkMemory(found *strictyaml.Problems) {
	listed := map[[2]string]bool{}
	for i, file := range c.Memory {
		at := strictyaml.Index("$.memory", i)
		key := [2]string{file.Name, file.Path}
		if err := filename.CheckStored(filename.Memory + file.Path); err != nil {
			found.Add(at, "%v; give a path relative to /memory, such as MEMORY.md", err)
		} else if listed[key] {
			found.Add(at, "the file %s is listed twice", file.Path)
		}
		listed[key] = true
	}
}

// memoryRecorder finds what a tree of Runs learned about its memory before changing it. The journal has no more than
// that: of a file that a Run edited without reading it, only the replaced text is known.
type memoryRecorder struct {
	// rootMemory is the name of the root's memory, which a case omits so that it applies to a renamed Spec too.
	rootMemory string
	known      map[[2]string]bool
}

func memoryName(definition *spec.Spec) string {
	if definition.Memory == nil {
		return ""
	}
	return cmp.Or(definition.Memory.Name, definition.Name)
}

// firstUse reports whether a file is new to the recorder.
func (m *memoryRecorder) firstUse(name, path string) bool {
	known := m.known[[2]string{name, path}]
	m.known[[2]string{name, path}] = true
	return !known
}

func (r *recorder) addMemoryFile(name, path, content string, labels []journal.Label) {
	if name == r.rootMemory {
		name = ""
	}
	r.Memory = append(r.Memory, MemoryFile{name, path, content, memories.LabelNames(labels)})
	r.note("The memory has only the text that the Run was shown, read or edited. Add what else a correct Run needs.")
}

// addShownMemory adds MEMORY.md as a Run knew it in its first turn. log is the state before that turn.
func (r *recorder) addShownMemory(definition *spec.Spec, log *journal.State, shown *journal.MemoryShown) {
	name := memoryName(definition)
	if log.Started.Parent == nil {
		r.rootMemory = name
	}
	if shown == nil {
		shown = &journal.MemoryShown{Text: memories.Seen{Messages: log.Conversation}.LatestText()}
	}
	if content := memories.ShownContent(shown.Text); name != "" && content != "" && r.firstUse(name, memories.Index) {
		r.addMemoryFile(name, memories.Index, content, shown.Labels)
	}
}

// addMemoryCall adds the file that a call shows to have existed.
func (r *recorder) addMemoryCall(definition *spec.Spec, call *journal.Call) {
	name := memoryName(definition)
	succeeded := call.Started != nil && call.Finished != nil && call.Finished.Outcome == journal.OutcomeOK
	if name == "" || !succeeded || !call.Started.Atomic {
		return
	}
	request, _, err := filetree.Parse(call.Started.Name, call.Started.Arguments)
	path, inMemory := strings.CutPrefix(request.Path, filename.Memory)
	showsText := request.Tool != toolkind.ListFiles && request.Grep == ""
	if err != nil || !inMemory || !showsText || !r.firstUse(name, path) {
		return
	}
	switch request.Tool {
	case toolkind.ReadFile:
		r.addMemoryFile(name, path, call.Finished.Result, call.Finished.Labels)
	case toolkind.EditFile, toolkind.DeleteFile:
		r.addMemoryFile(name, path, request.Old, call.Finished.Labels)
	}
}
