package oauthgrant

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
)

// HasGrant reports whether a user has a grant for a server, under their latest consent. own holds the user's keys in the
// token store; see [tokenstore.ListOwn]. A consent alone proves nothing, because it outlives a revoked grant.
func (c *Consents) HasGrant(ctx context.Context, own []tokenstore.Key, scope messages.Scope, url string, transport messages.Transport, config *messages.Grant) (bool, error) {
	consent := consentKey(scope, url, transport, config)
	hasRecord := func(prefix string) bool {
		return slices.ContainsFunc(own, func(key tokenstore.Key) bool {
			return key.Owner == consent.Owner && strings.HasPrefix(key.Name, prefix)
		})
	}
	if !hasRecord(consent.Name) || !hasRecord(grantPrefix) {
		return false, nil
	}
	hasLatest := func() (bool, error) {
		id, err := c.Latest(ctx, scope, url, transport, config)
		if err != nil {
			return false, err
		}
		consented := proto.CloneOf(config)
		consented.Consent = id
		key, err := messages.NewPoolKey(scope, url, transport, consented.Identity())
		if err != nil {
			return false, err
		}
		return hasRecord(prefixOf(key)), nil
	}
	if found, err := hasLatest(); found || err != nil {
		return found, err
	}
	// The user may have logged in again in another process since the consent was cached.
	c.forget(consent)
	return hasLatest()
}
