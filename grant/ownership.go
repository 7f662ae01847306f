package grant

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

// ownership is who keeps a grant, as the owners of all processes know it. Each change
// of it is a compare-and-swap, and each token is stored under the guard of the version
// that its owner wrote: an owner that another has followed writes nothing any more.
type ownership struct {
	// version is the store's; 0 where nobody has owned the grant yet.
	version uint64
	// Epoch counts the owners.
	Epoch uint64 `json:"epoch"`
	// ID tells keepers apart, also those of one process.
	ID string `json:"id"`
	// Node is where the owner is, for whoever looks after it.
	Node string `json:"node,omitempty"`
	// Claim is the exchange that was begun last; nil for none.
	Claim *claim `json:"claim,omitempty"`
}

// claim says that a grant's record of one version is being exchanged for the next. It
// is settled as soon as there is another version.
type claim struct {
	Name    string `json:"name"`
	Version uint64 `json:"version"`
	// Lasts is how long the exchange may take. Whoever else wants to exchange counts it
	// from when it has first seen the claim, so that no two clocks are compared.
	Lasts time.Duration `json:"lasts_ns"`
}

// sighting is when an ownership was first seen here.
type sighting struct {
	version uint64
	at      time.Time
}

const ownerPrefix = "owner/"

// ownershipKey is where the ownership of a pool key's grant is stored.
func ownershipKey(key messages.PoolKey) tokenstore.Key {
	return tokenstore.Key{Owner: ownerOf(key), Name: ownerPrefix + key.Digest()}
}

// isOwnership reports whether a key is an ownership's.
func isOwnership(key tokenstore.Key) bool { return strings.HasPrefix(key.Name, ownerPrefix) }

// newest reads who owns the grant now.
func (k *Keeper) newest(ctx context.Context) (ownership, error) {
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

// follow writes this keeper's ownership in the place of one that was read, with the
// next epoch where that was another's. Caller has the exchange.
func (k *Keeper) follow(ctx context.Context, before ownership, claimed *claim, guards ...tokenstore.Guard) error {
	if before.version == 0 && askerOf(ctx).Err() != nil { // the record may have been erased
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

// begin has this keeper be the newest owner, so that whoever was it before stops. It
// leaves an owner alone that is exchanging, whose answer would be lost; and an owner
// that was followed becomes the newest again only with a claim, lest two chase each
// other.
func (k *Keeper) begin(ctx context.Context) {
	select {
	case k.exchanging <- struct{}{}:
	default:
		return // an exchange of before a restart is under way, and has seen to it
	}
	defer func() { <-k.exchanging }()
	if k.owned.version != 0 || k.followed {
		return
	}
	before, err := k.newest(ctx)
	if err == nil {
		var open bool
		if open, err = k.isOpen(ctx, before); open {
			return
		}
	}
	if err == nil {
		err = k.follow(ctx, before, nil)
	}
	if err != nil {
		k.Logger.Info("cannot take ownership of a grant yet", zap.String("server", k.Server), zap.Error(err))
	}
}

// superseded finds out what became of a write that met another ownership than this
// keeper's own. It is nil where that is a write of its own whose answer was lost.
func (k *Keeper) superseded(ctx context.Context) error {
	newest, err := k.newest(ctx)
	switch {
	case err != nil:
		return k.unstored(err)
	case newest.ID == k.id:
		k.owned = newest
		return nil
	}
	k.owned, k.followed = ownership{}, true
	return &messages.SupersededError{Epoch: newest.Epoch, Node: newest.Node}
}

// guard is what a write of this keeper is conditional on.
func (k *Keeper) guard() tokenstore.Guard {
	return tokenstore.Guard{Key: ownershipKey(k.Key), Version: k.owned.version}
}

// met is the conflict that a write ended in; nil for none.
func met(err error) *tokenstore.Conflict {
	conflict, _ := errors.AsType[*tokenstore.Conflict](err)
	return conflict
}
