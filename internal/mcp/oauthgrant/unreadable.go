package oauthgrant

import (
	"context"
	"errors"
	"slices"

	"github.com/psych-systems/psych-go/tokenstore"
)

// overwritingStore is a view of a store in which a record that cannot be decrypted does not exist,
// so that it is obtained again. The record is overwritten only when its replacement is
// ready. A process that was started with the wrong key therefore destroys no consent.
type overwritingStore struct {
	tokenstore.Store
}

func isUnreadable(err error) bool {
	_, unreadable := errors.AsType[*tokenstore.Unreadable](err)
	return unreadable
}

// Load implements [tokenstore.Store].
func (s overwritingStore) Load(ctx context.Context, key tokenstore.Key) (tokenstore.Record, error) {
	stored, err := s.Store.Load(ctx, key)
	if isUnreadable(err) {
		return tokenstore.Record{}, nil
	}
	return stored, err
}

// Swap implements [tokenstore.Store]. An unreadable record satisfies an expected version of 0.
func (s overwritingStore) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	expected := append([]tokenstore.Guard{{Key: key, Version: have}}, guards...)
	for {
		version, err := s.Store.Swap(ctx, key, expected[0].Version, value, expected[1:]...)
		conflict := asConflict(err)
		if conflict == nil || conflict.Actual == 0 {
			return version, err
		}
		absent := slices.Index(expected, tokenstore.Guard{Key: conflict.Key})
		if absent < 0 {
			return 0, err
		}
		if _, loadErr := s.Store.Load(ctx, conflict.Key); !isUnreadable(loadErr) {
			return 0, err
		}
		expected[absent].Version = conflict.Actual
	}
}
