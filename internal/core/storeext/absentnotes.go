package storeext

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/journal"
)

// ErrNoteExists is the error of an append that has found a note of [WithAbsentNotes]. The append has written nothing.
var ErrNoteExists = errors.New("the store has a note that the append requires to be absent")

type absentNotesKey struct{}

// WithAbsentNotes returns a context whose appends fail with [ErrNoteExists] if one of the notes exists. Only their Scopes and
// names matter. A caller that expects no such note thereby saves the round trip for reading it. It requires
// [Notes.AreCheckedByAppends].
func WithAbsentNotes(ctx context.Context, notes []journal.Note) context.Context {
	if len(notes) == 0 {
		return ctx
	}
	return context.WithValue(ctx, absentNotesKey{}, notes)
}

// AbsentNotes returns the notes that were passed to [WithAbsentNotes].
func AbsentNotes(ctx context.Context) []journal.Note {
	notes, _ := ctx.Value(absentNotesKey{}).([]journal.Note)
	return notes
}

// Transparent is embedded by a wrapper whose Append passes on its context and returns the wrapped store's error.
type Transparent struct{}

// IsTransparent marks the wrapper.
func (Transparent) IsTransparent() {}

type transparentWrapper interface {
	IsTransparent()
	Unwrap() journal.Store
}

// AreCheckedByAppends reports whether the store obeys [WithAbsentNotes]. Only a built-in SQL store does, and only if each of
// its wrappers is [Transparent]. Any other wrapper might pass on another context.
func (n *Notes) AreCheckedByAppends() bool {
	store := n.store
	for {
		wrapper, ok := store.(transparentWrapper)
		if !ok {
			break
		}
		store = wrapper.Unwrap()
	}
	_, isProvider := store.(provider)
	return n.inSQL && isProvider && !EmbedsBuiltIn(store)
}
