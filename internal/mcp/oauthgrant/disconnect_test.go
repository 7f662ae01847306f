package oauthgrant

import (
	"context"
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/tokenstore"
)

// orderedStore lists its keys in a fixed order, and records the order of deletions.
type orderedStore struct {
	tokenstore.Store
	listed, deleted []tokenstore.Key
	// beforeDelete, if not nil, runs before the first deletion.
	beforeDelete func()
}

func (s *orderedStore) List(context.Context, tokenstore.Owner) ([]tokenstore.Key, error) {
	return s.listed, nil
}

func (s *orderedStore) Delete(ctx context.Context, key tokenstore.Key, have uint64, guards ...tokenstore.Guard) error {
	if s.beforeDelete != nil && len(s.deleted) == 0 {
		s.beforeDelete()
	}
	s.deleted = append(s.deleted, key)
	return s.Store.Delete(ctx, key, have, guards...)
}

// While the grant exists, only the claim in its ownership record keeps another process from resending a refresh token.
func TestForget_DeletesTheGrantBeforeItsClaim(t *testing.T) {
	f := newFixture(t)
	f.owner("one")
	grantKey := keyOf(f.key, f.server.URL)
	store := &orderedStore{Store: f.store, listed: []tokenstore.Key{ownershipKey(f.key), grantKey}}
	if _, err := Forget(t.Context(), store, NewConsents(store), ownerOf(f.key)); err != nil {
		t.Fatal(err)
	}
	if want := []tokenstore.Key{grantKey, ownershipKey(f.key)}; !slices.Equal(store.deleted, want) {
		t.Errorf("deleted %v, want %v", store.deleted, want)
	}
}

func TestForget_ReturnsATokenThatIsStoredMeanwhile(t *testing.T) {
	f := newFixture(t)
	keeper, token := f.owner("one")
	store := &orderedStore{Store: f.store, listed: []tokenstore.Key{ownershipKey(f.key), keyOf(f.key, f.server.URL)}}
	store.beforeDelete = func() {
		var err error
		if token, err = keeper.Renew(t.Context(), token.Version, Refusal{}); err != nil {
			t.Fatal(err)
		}
	}
	forgotten, err := Forget(t.Context(), store, NewConsents(store), ownerOf(f.key))
	hasNewToken := slices.ContainsFunc(forgotten, func(one Forgotten) bool { return one.record.version == token.Version })
	if err != nil || !hasNewToken {
		t.Errorf("Forget returned %d grants, without version %d (%v)", len(forgotten), token.Version, err)
	}
	if keys, err := f.store.List(t.Context(), ownerOf(f.key)); err != nil || len(keys) != 0 {
		t.Errorf("remaining keys: %v (%v)", keys, err)
	}
}
