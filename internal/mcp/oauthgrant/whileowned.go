package oauthgrant

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/tokenstore"
)

// errDisconnected is the error for a write by background work whose caller has been cancelled and whose grant
// has been deleted or has a new owner.
var errDisconnected = errors.New("the grant was disconnected")

// whileOwned wraps a store for work that continues after its caller is cancelled, such as a code exchange.
// After the cancellation, a write succeeds only if the Keeper still owns the grant. Disconnecting a grant or
// erasing a user's data stops the connection and deletes the ownership record, so work in flight cannot
// recreate the deleted records.
type whileOwned struct {
	tokenstore.Store
	keeper *Keeper
	// callerErr is the Err method of the caller's context.
	callerErr func() error
}

// whileOwned wraps store for work started with ctx. Once the caller's context is done, writes require that k
// still owns the grant.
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
