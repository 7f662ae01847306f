package oauthgrant

import (
	"context"

	"github.com/psych-systems/psych-go/messages"
)

// Confirm checks that the grant in use, or the lack of one, is what the token store has now. Another process may have
// disconnected the grant, or completed a login.
//
// It returns [messages.ErrStaleKey] if the user's consent has changed. For a grant that needs no user, it returns
// [messages.TokenSpentError] if the store has another token or none, and the caller must then request a token.
func (k *Keeper) Confirm(ctx context.Context) error {
	if err := k.awaitRestore(ctx); err != nil {
		return err
	}
	if k.interactive() {
		return k.confirmConsent(ctx)
	}
	return k.confirmToken(ctx)
}

func (k *Keeper) confirmConsent(ctx context.Context) error {
	// A first login with other OAuth settings leaves this grant's consent unchanged, but still ends anonymous writes.
	// Listing the user's records finds a login of either kind.
	if !k.HasLoggedIn() {
		if _, err := k.loadLatest(ctx); err != nil {
			return err
		}
		if !k.HasLoggedIn() {
			return nil
		}
	}
	_, err := k.consentChanged(ctx)
	return err
}

func (k *Keeper) confirmToken(ctx context.Context) error {
	current := k.current.Load()
	if current == nil {
		return k.confirmNoToken(ctx)
	}
	stored, err := k.load(ctx, keyOf(k.Key, current.server.Issuer))
	if err != nil {
		return k.storeFailure(err)
	}
	// A custom store may reuse the version of a deleted record, so compare the tokens.
	if stored == nil || stored.access.Reveal() != current.access.Reveal() {
		return &messages.TokenSpentError{Version: current.version}
	}
	return nil
}

// confirmNoToken fails if another process has obtained a grant that this Keeper does not have yet.
func (k *Keeper) confirmNoToken(ctx context.Context) error {
	if k.ended.Load() != nil {
		return nil // Value already demands a token
	}
	stored, err := k.loadLatest(ctx)
	if stored == nil {
		return err
	}
	// The request for a token has no challenge from the server, so it takes the issuer and the scopes from this grant.
	k.ended.CompareAndSwap(nil, stored)
	return &messages.TokenSpentError{}
}
