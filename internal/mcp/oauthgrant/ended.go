package oauthgrant

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"strings"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/tokenstore"
)

// A consent record outlives its grant: only a new login replaces it, and only an erasure deletes it. A consent without
// a grant therefore shows that the user has logged in, and that the grant has ended.

// endedPrefix starts the ID of a consent that was disconnected.
const endedPrefix = "ended-"

// HasLoggedIn reports whether the user has ever logged in to the server, even with other OAuth settings, and even if
// that grant has ended. Call it after [Keeper.Value], which waits until the token store has been read.
func (k *Keeper) HasLoggedIn() bool {
	return k.interactive() && (k.Config.GetConsent() != "" || k.foundConsent.Load())
}

// endConsent gives a consent a new ID, under which no grant is stored. The pool key changes with it, so processes that
// still hold the deleted grant in memory stop using its token. A consent that cannot be decrypted is deleted instead.
func endConsent(ctx context.Context, store tokenstore.Store, key tokenstore.Key) error {
	for {
		stored, err := store.Load(ctx, key)
		switch {
		case isUnreadable(err):
			return store.Delete(ctx, key, 0)
		case err != nil:
			return err
		case stored.Version == 0, strings.HasPrefix(string(stored.Value), endedPrefix):
			return nil
		}
		_, err = store.Swap(ctx, key, stored.Version, []byte(endedPrefix+rand.Text()))
		if asConflict(err) == nil {
			return err
		}
	}
}

// endedGrant is what the next login needs to know of a user's grant that has ended. That login may start without a
// challenge, and some servers name their authorization server and scopes nowhere else. It holds no secret.
type endedGrant struct {
	Server   oauth.Server `json:"server"`
	Resource string       `json:"resource"`
	Scopes   []string     `json:"scopes,omitempty"`
}

func endedKey(owner tokenstore.Owner) tokenstore.Key {
	return tokenstore.Key{Owner: owner, Name: "ended/grant"}
}

// saveEnded stores the [endedGrant] of r, which is about to be deleted from grantKey. It stores nothing if r has changed
// or has been erased meanwhile.
func saveEnded(ctx context.Context, store tokenstore.Store, grantKey tokenstore.Key, r *record) error {
	value, err := json.Marshal(endedGrant{Server: r.server, Resource: r.resource, Scopes: r.requested})
	if err != nil {
		return err
	}
	store = overwritingStore{store}
	key := endedKey(grantKey.Owner)
	before, err := store.Load(ctx, key)
	if err != nil {
		return err
	}
	_, err = store.Swap(ctx, key, before.Version, value, tokenstore.Guard{Key: grantKey, Version: r.version})
	if asConflict(err) == nil {
		return err
	}
	return nil
}

// previousGrant returns the server, resource and scopes of the current grant, or else of the one that has ended, in
// this process or another. It returns nil if they are unknown.
func (k *Keeper) previousGrant(ctx context.Context) (*endedGrant, error) {
	if last := k.lastGrant(); last != nil {
		return &endedGrant{Server: last.server, Resource: last.resource, Scopes: last.requested}, nil
	}
	if !k.HasLoggedIn() {
		return nil, nil
	}
	stored, err := k.Store.Load(ctx, endedKey(ownerOf(k.Key)))
	if err != nil {
		return nil, k.storeFailure(err)
	}
	if stored.Version == 0 {
		return nil, nil
	}
	var ended endedGrant
	if err := json.Unmarshal(stored.Value, &ended); err != nil {
		return nil, k.storeFailure(err)
	}
	if issuer := k.Config.GetIssuer(); issuer != "" && issuer != ended.Server.Issuer {
		return nil, nil
	}
	if k.Config.GetConsent() == "" { // the grant had other settings, whose scopes this Spec may not need
		ended.Scopes = nil
	}
	return &ended, nil
}

// deleteEnded deletes the [endedGrant] after a new login.
func (k *Keeper) deleteEnded(ctx context.Context) {
	if err := k.Store.Delete(ctx, endedKey(ownerOf(k.Key)), 0); err != nil {
		k.Logger.Info("cannot delete the record of an ended grant", zap.String("server", k.Server), zap.Error(err))
	}
}
