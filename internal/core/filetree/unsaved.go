package filetree

import (
	"cmp"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// NoRoom is the reason for a file that exceeds [ConversationLimits].
const NoRoom = "the directory is full, or the file is too large"

// Unsaved returns a warning with the reason why for each image or file among parts whose content is not among the saved files.
func Unsaved(parts []model.Part, saved []journal.File, why string) (warnings []model.Warning) {
	for _, part := range parts {
		if part.Type != model.PartImage && part.Type != model.PartFile {
			continue
		}
		if !slices.ContainsFunc(saved, func(file journal.File) bool { return file.Digest == part.Digest }) {
			warnings = append(warnings, notSaved(cmp.Or(part.Name, part.MediaType), why))
		}
	}
	return warnings
}

func notSaved(name, why string) model.Warning {
	return warning.FileNotSaved.New(name, "the file %q was not saved in %s: %s", name, filename.Files, why)
}
