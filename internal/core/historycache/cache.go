// Package historycache keeps the history of each active long conversation in memory, both decoded and in its stored
// form. A follow-up then reads and encodes only the messages that are new.
//
// The cache never replaces a check of the store. A reader uses an entry only if a record that it has just read leads
// to the entry's digest, and a writer still supplies every document of the history.
package historycache

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/model"
)

// MinMessages is the length below which a history is cheap enough to read again.
const MinMessages = 32

// Document has the fields of journal.Document. Package journal imports this one.
type Document struct {
	Digest     string
	Body       []byte
	References []string
}

// History is the history with which a Run started. Its slices are shared and must not be modified.
type History struct {
	RunID     string
	StartedAt time.Time
	// Messages is the abridged history. Documents has the stored form of each message.
	Messages  []model.Message
	Documents []Document
}

// Last returns the digest that identifies the history, or "" if it is empty.
func (h History) Last() string {
	if len(h.Documents) == 0 {
		return ""
	}
	return h.Documents[len(h.Documents)-1].Digest
}

// Cache holds the latest history of each conversation, by the conversation's ID.
type Cache = membudget.Cache[string, History]

type contextKey struct{}

// With returns a context whose reads and appends use c.
func With(ctx context.Context, c Cache) context.Context {
	return context.WithValue(ctx, contextKey{}, c)
}

// From returns the context's cache, or the zero Cache.
func From(ctx context.Context) Cache {
	c, _ := ctx.Value(contextKey{}).(Cache)
	return c
}
