package storeext

import (
	"context"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// RunOrNoteFinder looks for a Run and a note with one query.
type RunOrNoteFinder interface {
	// FindRunOrNote reports whether the Run exists, and whether the note does. Both results describe the same moment.
	FindRunOrNote(ctx context.Context, runID string, scope messages.Scope, name string) (hasRun, hasNote bool, err error)
}

// RunOrNoteFinderOf returns the finder of a built-in SQL store. It returns nil for any other store, and if a wrapper
// handles the notes itself.
func RunOrNoteFinderOf(store journal.Store) RunOrNoteFinder {
	notes := Find[journal.NoteStore](store)
	p, isBuiltIn := notes.(provider)
	if !isBuiltIn || any(p.provided().outer) != any(notes) {
		return nil
	}
	finder, _ := p.provided().methods.(RunOrNoteFinder)
	return finder
}
