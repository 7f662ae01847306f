package spec

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/narrow"
)

// Memory selects the files that an agent keeps between conversations. They belong to the Run's Scope and a name.
type Memory struct {
	// Name lets several Specs share a memory. The default is the Spec's name, but a sub-agent has memory only with an
	// explicit name.
	Name string `yaml:"name"`
}

// FileRoots returns the directories that the Spec's file tools can use, such as ["/files/", "/memory/"].
func (s Spec) FileRoots() (roots []string) {
	if s.Files {
		roots = append(roots, filename.Files)
	}
	if s.Memory != nil {
		roots = append(roots, filename.Memory)
	}
	if len(s.Skills) > 0 {
		roots = append(roots, filename.Skills)
	}
	return roots
}

// SavesFiles returns [Spec.Files] without copying the Spec.
func (v Version) SavesFiles() bool { return v.spec != nil && v.spec.Files }

// fileTools returns the names of the file and skill tools that the Spec grants, sorted.
func (s Spec) fileTools() (names []string) {
	for _, root := range s.FileRoots() {
		names = append(names, toolkind.ListFiles, toolkind.ReadFile)
		if root == filename.Skills {
			names = append(names, toolkind.LoadSkill)
		} else {
			names = append(names, toolkind.WriteFile, toolkind.EditFile, toolkind.DeleteFile)
		}
	}
	if s.FileTools != nil {
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(s.FileTools, name) })
	}
	return sorted(names)
}

// narrowFileTools removes the file tools that the grant does not permit. If none is left, it removes the roots too.
func (s *Spec) narrowFileTools(grant narrow.Grant) {
	granted := s.fileTools()
	switch left := slices.DeleteFunc(slices.Clone(granted), func(name string) bool { return !grant.Permits(name) }); {
	case len(left) == 0:
		s.Files = false
		s.Memory = nil
		s.Skills = nil
		s.FileTools = nil
		s.MCPServers = slices.Clone(s.MCPServers)
		for i := range s.MCPServers {
			s.MCPServers[i].SendFiles = false
		}
	case len(left) < len(granted):
		s.FileTools = left
	}
}

// withoutOwnMemory returns s without a memory that has no explicit name, as a sub-agent executes it.
func (s Spec) withoutOwnMemory() Spec {
	if s.Memory == nil || s.Memory.Name != "" {
		return s
	}
	s.Memory = nil
	if s.FileTools != nil {
		s.FileTools = s.fileTools()
		s.narrowFileTools(narrow.All())
	}
	return s
}

func (s Spec) validateFiles(found *strictyaml.Problems) {
	for i, server := range s.MCPServers {
		if server.SendFiles && !s.Files {
			found.Add(strictyaml.Index("$.mcp_servers", i)+".send_files", "send_files needs a directory to send from; add files: true to the Spec")
		}
	}
	if s.Memory != nil && s.Memory.Name != "" && !namePattern.MatchString(s.Memory.Name) {
		found.Add("$.memory.name", "the memory's name %.80q %s", s.Memory.Name, nameRule)
	}
	if s.FileTools != nil && len(s.FileTools) == 0 {
		found.Add("$.file_tools", "file_tools lists no tools; omit it to offer all that files, memory and skills provide")
	}
	granted := s.fileTools()
	for i, name := range s.FileTools {
		if !slices.Contains(granted, name) {
			found.Add(strictyaml.Index("$.file_tools", i), "%.80q is not a tool that this Spec's files, memory or skills provide, such as read_file", name)
		}
	}
}

func (s Spec) putFiles(o object) {
	put(o, "files", s.Files, false)
	putList(o, "skills", canonicalSkills(s.Skills))
	putList(o, "file_tools", s.FileTools)
	if s.Memory != nil && s.Memory.Name != "" {
		o["memory"] = object{"name": s.Memory.Name}
	} else if s.Memory != nil {
		o["memory"] = true
	}
}
