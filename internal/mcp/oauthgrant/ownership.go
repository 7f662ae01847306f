package oauthgrant

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
)

// ownership is the stored record of which Keeper owns a grant. Every change is a compare-and-swap, and every
// token write is guarded by the version that its owner wrote, so a superseded owner cannot write.
type ownership struct {
	// version is the record's version in the store, or 0 if the grant has never had an owner.
	version uint64
	// Epoch increases with each new owner.
	Epoch uint64 `json:"epoch"`
	// ID identifies the Keeper, even among those of one process.
	ID string `json:"id"`
	// Node names the owner's process, for operators.
	Node string `json:"node,omitempty"`
	// Claim is the most recently started exchange, or nil.
	Claim *claim `json:"claim,omitempty"`
}

// claim records that the owner is requesting a token to replace one version of a grant's record. The claim
// ends as soon as the record's version changes.
type claim struct {
	Name    string `json:"name"`
	Version uint64 `json:"version"`
	// Lasts is how long the exchange may take. Other owners measure it from when they first see the claim, so
	// clocks are never compared.
	Lasts time.Duration `json:"lasts_ns"`
}

// hasFailed reports whether the claim's owner has recorded that its request failed, so that no result can follow. The
// owner does so by shortening the claim, as all releases do.
func (c *claim) hasFailed() bool { return c.Lasts == retryWindow }

// firstSeen records when this process first saw a version of the ownership record.
type firstSeen struct {
	version uint64
	at      time.Time
}

const ownerPrefix = "owner/"

func ownershipKey(key messages.PoolKey) tokenstore.Key {
	return tokenstore.Key{Owner: ownerOf(key), Name: ownerPrefix + key.Digest()}
}

func isOwnership(key tokenstore.Key) bool { return strings.HasPrefix(key.Name, ownerPrefix) }

func (k *Keeper) loadOwnership(ctx context.Context) (ownership, error) {
	stored, err := k.Store.Load(ctx, ownershipKey(k.Key))
	if err != nil || stored.Version == 0 {
		return ownership{}, err
	}
	found := ownership{version: stored.Version}
	if err := json.Unmarshal(stored.Value, &found); err != nil {
		return ownership{}, fmt.Errorf("cannot decode a grant's ownership record: %w", err)
	}
	return found, nil
}

// writeOwnership replaces the stored ownership record (before) with one that names this Keeper, and increments
// the epoch if the owner changes. The caller must hold k.exchanging.
func (k *Keeper) writeOwnership(ctx context.Context, before ownership, claimed *claim, guards ...tokenstore.Guard) error {
	if before.version == 0 && callerContext(ctx).Err() != nil { // the record may have been erased
		return errDisconnected
	}
	next := ownership{Epoch: before.Epoch, ID: k.id, Node: k.Node, Claim: claimed}
	if before.ID != k.id {
		next.Epoch++
	}
	value, err := json.Marshal(next)
	if err != nil {
		return err
	}
	if next.version, err = k.Store.Swap(ctx, ownershipKey(k.Key), before.version, value, guards...); err != nil {
		return err
	}
	k.owned = next
	return nil
}

// takeOwnership makes this Keeper the owner, so that the previous owner can no longer write. It does not
// displace an owner that has a token request in flight, because the response would be lost. A superseded
// Keeper regains ownership only by calling claim, so that two Keepers do not keep displacing each other.
func (k *Keeper) takeOwnership(ctx context.Context) {
	select {
	case k.exchanging <- struct{}{}:
	default:
		return // an exchange from before a restart is in flight, and takes ownership itself
	}
	defer func() { <-k.exchanging }()
	if k.owned.version != 0 || k.wasSuperseded {
		return
	}
	before, err := k.loadOwnership(ctx)
	if err == nil {
		var open bool
		if open, err = k.hasOpenClaim(ctx, before); open {
			return
		}
	}
	if err == nil && before.version == 0 {
		err = k.Admit() // claim creates the record if a stored grant needs it
	}
	if err == nil {
		err = k.writeOwnership(ctx, before, nil)
	}
	if err != nil {
		k.Logger.Info("cannot take ownership of a grant yet", zap.String("server", k.Server), zap.Error(err))
	}
}

// superseded reloads the ownership record after a conflicting write, and returns messages.SupersededError if
// another Keeper owns the grant. It returns nil if the conflict came from this Keeper's own write whose
// response was lost.
func (k *Keeper) superseded(ctx context.Context) error {
	newest, err := k.loadOwnership(ctx)
	switch {
	case err != nil:
		return k.storeFailure(err)
	case newest.ID == k.id:
		k.owned = newest
		return nil
	}
	k.owned = ownership{}
	k.wasSuperseded = true
	return &messages.SupersededError{Epoch: newest.Epoch, Node: newest.Node}
}

// guard returns a write precondition that holds only while this Keeper owns the grant.
func (k *Keeper) guard() tokenstore.Guard {
	return tokenstore.Guard{Key: ownershipKey(k.Key), Version: k.owned.version}
}

func asConflict(err error) *tokenstore.Conflict {
	conflict, _ := errors.AsType[*tokenstore.Conflict](err)
	return conflict
}
