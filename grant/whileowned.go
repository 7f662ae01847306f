package grant

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/tokenstore"
)

// errDisconnected rejects a write by work that has outlived both its caller and its grant.
var errDisconnected = errors.New("the grant was disconnected")

// whileOwned is a store for work that continues after its caller has gone, such as a code exchange.
// From then on, a write requires that the keeper still owns the grant. A disconnection or an erasure
// stops the connection and deletes the ownership record, so work in flight cannot restore anything.
type whileOwned struct {
	tokenstore.Store
	keeper *Keeper
	// callerErr is the Err method of the caller's context.
	callerErr func() error
}

// whileOwned returns the store for work that ctx has requested.
func (k *Keeper) whileOwned(ctx context.Context, store tokenstore.Store) tokenstore.Store {
	return whileOwned{store, k, callerContext(ctx).Err}
}

// Swap implements [tokenstore.Store].
func (s whileOwned) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	if s.callerErr() == nil {
		return s.Store.Swap(ctx, key, have, value, guards...)
	}
	for {
		owner, err := s.keeper.loadOwnership(ctx)
		if err != nil {
			return 0, err
		}
		if owner.ID != s.keeper.id {
			return 0, errDisconnected
		}
		owned := tokenstore.Guard{Key: ownershipKey(s.keeper.Key), Version: owner.version}
		version, err := s.Store.Swap(ctx, key, have, value, append([]tokenstore.Guard{owned}, guards...)...)
		if conflict := asConflict(err); conflict == nil || conflict.Key != owned.Key {
			return version, err
		}
	}
}
