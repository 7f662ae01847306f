package gate

import (
	"slices"

	"github.com/psych-systems/psych-go/journal"
)

// Attachments is what a label lists, beside the patterns of tools, to cover the files and images of a user's message.
const Attachments = "@attachments"

// anAttachment is the value of [journal.Label.Tool] for a label that came from one.
const anAttachment = "an attachment"

// MessageLabels returns the labels that a user's message brings. typedFrom is as in [journal.RunStarted].
func (r Rules) MessageLabels(runID string, typedFrom, attachments int) (labels []journal.Label) {
	if typedFrom > 0 {
		return r.QuotedLabels(runID) // those are all labels
	}
	if attachments == 0 {
		return nil
	}
	for _, name := range r.attachmentLabels() {
		labels = append(labels, journal.Label{Name: name, RunID: runID, Tool: anAttachment})
	}
	return labels
}

// attachmentLabels returns the sorted names of the labels that list [Attachments].
func (r Rules) attachmentLabels() (names []string) {
	for _, name := range r.Process.labels {
		if slices.Contains(r.Process.settings.Labels[name], Attachments) {
			names = append(names, name)
		}
	}
	return names
}

// LabelledTools returns the patterns of tools in a label's list.
func LabelledTools(list []string) []string {
	if !slices.Contains(list, Attachments) {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), func(entry string) bool { return entry == Attachments })
}
