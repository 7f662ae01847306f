// Package idempotency gives a request with an Idempotency-Key at most one effect, whichever processes receive its repeats.
//
// The first request writes a note that cannot be overwritten, and every repeat reads it. [Key.Do] suits any operation.
// [Agree] suits one that detects its own repeats once all requests use the same parameters, and also survives a crash.
//
// These notes hold no content of a request or its response, so a deletion has no copy to find.
package idempotency

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
)

// Sealer encrypts the digest of a request. Without it, a reader of the database could test guesses of a secret that the
// request's body contains.
type Sealer interface {
	SealDigest(digest []byte) []byte
	OpenDigest(sealed []byte) []byte
}

// Key is one caller's idempotency key for one operation.
type Key struct {
	Notes  *storeext.Notes
	Sealer Sealer
	Caller access.Caller
	// Operation is the request's method and path, such as "POST /v1/runs/run_4kq/approve".
	Operation, Value string
}

func (k Key) name(kind *inventory.Note, suffix ...string) string {
	sum := sha256.Sum256(stable.Format("%q %q", k.Operation, k.Value))
	return kind.Name(append([]string{hex.EncodeToString(sum[:16])}, suffix...)...)
}

// read returns the note with a name, or nil.
func read[T any](ctx context.Context, k Key, name string) (*T, error) {
	data, err := k.Notes.Note(ctx, k.Caller.Scope, name)
	if data == nil || err != nil {
		return nil, runstore.Failure(err)
	}
	note := new(T)
	return note, runstore.Failure(json.Unmarshal(data, note))
}

// write stores a note, unless the name has one.
func (k Key) write(ctx context.Context, name string, note any) error {
	data, err := json.Marshal(note)
	if err == nil {
		err = k.Notes.PutNote(ctx, k.Caller.Scope, name, data, inventory.RequestKey.Lifetime)
	}
	return runstore.Failure(err)
}

// propose stores a note unless the key has one, and returns the stored note. It returns nil if that was deleted meanwhile.
func propose[T any](ctx context.Context, k Key, note T) (*T, error) {
	name := k.name(inventory.RequestKey)
	if err := k.write(ctx, name, note); err != nil {
		return nil, err
	}
	return read[T](ctx, k, name)
}

func (k Key) checkSame(sealed, digest []byte) error {
	if bytes.Equal(k.Sealer.OpenDigest(sealed), digest) {
		return nil
	}
	return failure.New(failure.KindInvalidArguments,
		fmt.Sprintf("idempotency key %.80q was used for a different request; use a new key for each request", k.Value), errcode.KeyReused)
}

// Agree returns the value that the first request with this key proposed. digest identifies the request's content, and
// must be that of the first request.
func Agree[T any](ctx context.Context, k Key, digest []byte, proposed T) (T, error) {
	type agreement struct {
		Digest []byte `json:"digest"`
		Value  T      `json:"value"`
	}
	first, err := propose(ctx, k, agreement{k.Sealer.SealDigest(digest), proposed})
	if first == nil || err != nil { // only an erasure deletes the note
		return proposed, err
	}
	return first.Value, k.checkSame(first.Digest, digest)
}
