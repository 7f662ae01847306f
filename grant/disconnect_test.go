package grant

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
}

func (s *orderedStore) List(context.Context, tokenstore.Owner) ([]tokenstore.Key, error) {
	return s.listed, nil
}

func (s *orderedStore) Delete(ctx context.Context, key tokenstore.Key, have uint64, guards ...tokenstore.Guard) error {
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
