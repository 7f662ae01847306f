// Package sessionkey stores the key that signs the gateway's session IDs.
//
// The key is stored as a note (a small write-once value) in the journal store. If a token encryption key is
// configured, the note is sealed (encrypted) with it, and the note's name identifies that token key. An
// unsealed note, which release 0.2.0 or a process without a token key has stored, is replaced by a sealed one.
package sessionkey

import (
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/seal"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

const purpose = "psych-go gateway session key 1"

var unsealedNote = inventory.SessionKey.Name()

// Key is a deployment's session key. It is safe for concurrent use.
type Key struct {
	notes *storeext.Notes
	// tokenKeys is empty if the session key is stored unencrypted. Otherwise the first token key encrypts it,
	// and any of them may decrypt it.
	tokenKeys []seal.Key
	cached    atomic.Pointer[[]byte]
	// deleted means that Seal has deleted the unsealed note.
	deleted atomic.Bool
}

// New returns the Key that is common to all processes that share a store. It performs no I/O. If the store
// cannot hold notes, the key is private to this process.
func New(features storeext.Features, tokenKeys []secret.Text) (*Key, error) {
	k := &Key{notes: features.Notes}
	if !features.Has.KeyMigrator {
		return k, nil
	}
	var err error
	if k.tokenKeys, err = seal.DeriveAll(tokenKeys, purpose); err != nil {
		return nil, err
	}
	return k, nil
}

// Notes returns the notes among which the key is stored.
func (k *Key) Notes() *storeext.Notes { return k.notes }

// Get returns the key, which it creates on first use.
func (k *Key) Get(ctx context.Context) (key []byte, err error) {
	if cached := k.cached.Load(); cached != nil {
		return *cached, nil
	}
	if key, err = k.find(ctx); key == nil && err == nil {
		key, err = k.create(ctx)
	}
	if err == nil && len(k.tokenKeys) > 0 {
		key, err = k.putSealed(ctx, key)
	}
	if err != nil {
		return nil, err
	}
	k.cached.Store(&key)
	return key, nil
}

// Seal encrypts a stored session key with the current token key, deletes the unencrypted copy, and then calls
// scrub. It can be called again after an error.
func (k *Key) Seal(ctx context.Context, scrub func(context.Context) error) error {
	if len(k.tokenKeys) == 0 {
		return nil
	}
	key, err := k.find(ctx)
	if key == nil || err != nil {
		return err
	}
	if _, err := k.putSealed(ctx, key); err != nil {
		return err
	}
	unsealed, err := k.notes.Note(ctx, messages.Scope{}, unsealedNote)
	if unsealed != nil {
		k.deleted.Store(true)
		err = k.notes.DeleteNote(ctx, messages.Scope{}, unsealedNote)
	}
	if err == nil && k.deleted.Load() {
		err = scrub(ctx)
	}
	return err
}

// find returns the stored key, or nil.
func (k *Key) find(ctx context.Context) ([]byte, error) {
	// The unsealed note is read first, because it is deleted only after the sealed one is stored.
	unsealed, err := k.notes.Note(ctx, messages.Scope{}, unsealedNote)
	if err != nil {
		return nil, err
	}
	for _, tokenKey := range k.tokenKeys {
		switch sealed, err := k.notes.Note(ctx, messages.Scope{}, sealedNote(tokenKey)); {
		case err != nil:
			return nil, err
		case sealed != nil:
			return open(tokenKey, sealed)
		}
	}
	return unsealed, nil
}

// create returns a new key. If there is no token key, it also stores the key unsealed.
func (k *Key) create(ctx context.Context) ([]byte, error) {
	key := []byte(rand.Text())
	if len(k.tokenKeys) > 0 {
		return key, nil
	}
	return k.put(ctx, unsealedNote, key)
}

// putSealed stores key sealed with the current token key, unless such a note already exists. It returns the
// key that is stored.
func (k *Key) putSealed(ctx context.Context, key []byte) ([]byte, error) {
	current := k.tokenKeys[0]
	sealed, err := k.put(ctx, sealedNote(current), current.Seal(key))
	if err != nil {
		return nil, err
	}
	return open(current, sealed)
}

// put stores a note unless it already exists, and returns the stored value. If processes race, the first write
// wins.
func (k *Key) put(ctx context.Context, name string, value []byte) ([]byte, error) {
	putErr := k.notes.PutNote(ctx, messages.Scope{}, name, value, 0)
	stored, err := k.notes.Note(ctx, messages.Scope{}, name)
	if stored == nil {
		return nil, errors.Join(errors.New("cannot store the gateway's session key"), putErr, err)
	}
	return stored, nil
}

func sealedNote(tokenKey seal.Key) string { return inventory.SealedSessionKey.Name(tokenKey.ID()) }

func open(tokenKey seal.Key, sealed []byte) ([]byte, error) {
	if key, ok := tokenKey.Open(sealed); ok {
		return key, nil
	}
	return nil, errors.New("the gateway's session key is corrupt; delete the note " + sealedNote(tokenKey) + " from the journal store")
}
