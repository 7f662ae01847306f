package oauthgrant

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
)

// List returns the newest grant for each principal and server that owner matches, sorted by
// principal and URL.
func List(ctx context.Context, store tokenstore.Store, owner tokenstore.Owner) ([]grant.Stored, error) {
	keys, err := store.List(ctx, owner)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(keys, func(a, b tokenstore.Key) int { return cmp.Compare(a.Name, b.Name) })
	newest := map[tokenstore.Owner]grant.Stored{}
	for _, key := range keys {
		if !isGrant(key) {
			continue
		}
		value, err := store.Load(ctx, key)
		if err != nil && !isUnreadable(err) {
			return nil, err
		}
		if err == nil && value.Version == 0 {
			continue // deleted since it was listed
		}
		stored := describe(key, value)
		if other, found := newest[key.Owner]; !found || stored.ObtainedAt.After(other.ObtainedAt) {
			newest[key.Owner] = stored
		}
	}
	return slices.SortedFunc(maps.Values(newest), func(a, b grant.Stored) int {
		return cmp.Or(cmp.Compare(a.Scope.Principal, b.Scope.Principal), cmp.Compare(a.URL, b.URL))
	}), nil
}

func describe(key tokenstore.Key, value tokenstore.Record) grant.Stored {
	id, _, _ := strings.Cut(strings.TrimPrefix(key.Name, grantPrefix), "/")
	r, err := decode(value)
	stored := grant.Stored{
		ID:         id,
		Scope:      messages.Scope{Tenant: key.Tenant, Principal: key.Principal},
		URL:        key.URL,
		Unreadable: err != nil,
	}
	if err == nil {
		stored.Issuer = r.server.Issuer
		stored.Scopes = r.scopes
		stored.ObtainedAt = r.obtained
		stored.ValidUntil = r.expires
	}
	return stored
}
