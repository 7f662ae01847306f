package imagescale

import (
	"context"
	"strconv"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/seal"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// maxGrowth limits a stored copy's size, relative to its original. Scaling blurs a screenshot, which then compresses less well.
const maxGrowth = 4

// Copy is the place in the store for one user's scaled copy of an image. Every request of a chat has all of its images, so
// without the copies, each process would scale them all again after a restart or a pause.
//
// A copy is encrypted with a key that derives from the original's bytes. Deleting the last Run that has the original
// therefore makes the copy unreadable, although it is removed only when it expires.
//
// A copy only saves work, so errors of the store are ignored. The zero Copy stores nothing.
type Copy struct {
	notes    journal.NoteStore
	owner    messages.Scope
	name     string
	key      seal.Key
	maxBytes int
}

// FindCopy returns the place for the result of [Image.Scale] with the given edge. notes may be nil.
func FindCopy(notes journal.NoteStore, owner messages.Scope, original Image, edge int) Copy {
	if notes == nil || owner.Tenant == "" {
		return Copy{}
	}
	key, err := seal.Derive(secret.NewText(string(original.data)), "scaled image")
	if err != nil {
		return Copy{}
	}
	return Copy{
		notes:    notes,
		owner:    owner,
		name:     inventory.ScaledImage.Name(key.ID(), strconv.Itoa(edge)),
		key:      key,
		maxBytes: maxGrowth * len(original.data),
	}
}

// Load returns the stored copy, or nil.
func (c Copy) Load(ctx context.Context) []byte {
	if c.notes == nil {
		return nil
	}
	sealed, _ := c.notes.Note(ctx, c.owner, c.name)
	data, _ := c.key.Open(sealed, c.name)
	return data
}

// Store stores the copy, unless it is much larger than the original.
func (c Copy) Store(ctx context.Context, data []byte) {
	if c.notes != nil && len(data) <= c.maxBytes {
		_ = c.notes.PutNote(ctx, c.owner, c.name, c.key.Seal(data, c.name), inventory.ScaledImage.Lifetime)
	}
}
