package oauthgrant

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
)

// Stored describes a scope's grant for a server in the token store. It holds no secret.
type Stored struct {
	// ID is also the ID of the connection that uses the grant.
	ID    string
	Scope messages.Scope
	// URL is the server's canonical URL. For an unreadable grant it may be a digest.
	URL string
	// Unreadable reports that the grant cannot be decrypted. The fields below are then zero.
	Unreadable bool
	Issuer     string
	Scopes     []string
	// ObtainedAt is when the access token was issued. ValidUntil is its expiry, if known.
	ObtainedAt, ValidUntil time.Time
}

// List returns the newest grant for each principal and server that owner matches, sorted by
// principal and URL.
func List(ctx context.Context, store tokenstore.Store, owner tokenstore.Owner) ([]Stored, error) {
	keys, err := store.List(ctx, owner)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(keys, func(a, b tokenstore.Key) int { return cmp.Compare(a.Name, b.Name) })
	newest := map[tokenstore.Owner]Stored{}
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
	return slices.SortedFunc(maps.Values(newest), func(a, b Stored) int {
		return cmp.Or(cmp.Compare(a.Scope.Principal, b.Scope.Principal), cmp.Compare(a.URL, b.URL))
	}), nil
}

func describe(key tokenstore.Key, value tokenstore.Record) Stored {
	id, _, _ := strings.Cut(strings.TrimPrefix(key.Name, grantPrefix), "/")
	r, err := decode(value)
	stored := Stored{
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
