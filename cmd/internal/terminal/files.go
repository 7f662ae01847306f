package terminal

import (
	"fmt"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/journal"
)

// noteChanges records a call's changes to /files, without their contents.
func (s *Transcript) noteChanges(changes []journal.File) {
	for _, file := range changes {
		s.produced[file.Path] = fmt.Sprintf("%s, %s", file.MediaType, units.Plural(file.Size, "byte"))
		if file.Deleted || filename.RootOf(file.Path) != filename.Files {
			delete(s.produced, file.Path)
		}
	}
}

// results lists the files that the Run has produced. It does not shorten a path, because the user may need to copy it.
func (s *Transcript) results() (lines []string) {
	for _, path := range slices.Sorted(maps.Keys(s.produced)) {
		lines = append(lines, s.label(s.paint.Good, "result")+visible.Line(path+" "+s.produced[path]))
	}
	return lines
}
