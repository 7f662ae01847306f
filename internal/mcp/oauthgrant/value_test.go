package oauthgrant

import (
	"context"
	"errors"
	"testing"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func TestValue_FailsAfterConsentMovedTheGrant(t *testing.T) {
	for name, consent := range map[string]func(*fixture, *Keeper) error{
		"this Keeper": func(f *fixture, k *Keeper) error { return k.saveConsent(f.Context(), k.current.Load()) },
		"another process": func(f *fixture, k *Keeper) error {
			_, err := f.store.Swap(f.Context(), consentKey(f.key.Scope(), f.key.URL(), f.key.Transport(), k.Config), 0, []byte("newer"))
			f.check(err)
			_, err = k.Obtain(f.Context(), nil, Refusal{}, false)
			return err
		},
	} {
		f := newFixture(t)
		keeper, _ := f.owner("one")
		if err := consent(f, keeper); !errors.Is(err, messages.ErrStaleKey) {
			t.Fatalf("a consent in %s: %v", name, err)
		}
		if _, _, err := keeper.Value(t.Context()); !errors.Is(err, messages.ErrStaleKey) {
			t.Errorf("after a consent in %s, Value returns %v", name, err)
		}
	}
}

// The error must name the version that the token actor still has, or the actor would report that a newer token is ready.
func TestValue_FailsAfterGrantHasEnded(t *testing.T) {
	f := newFixture(t)
	keeper, token := f.owner("one")
	f.check(f.store.Delete(t.Context(), keyOf(f.key, f.server.URL), 0))
	if _, err := keeper.Renew(t.Context(), token.Version, Refusal{}); err == nil {
		t.Fatal("a deleted grant was renewed")
	}
	_, _, err := keeper.Value(t.Context())
	if spent, ok := errors.AsType[*messages.TokenSpentError](err); !ok || spent.Version != token.Version {
		t.Errorf("Value returns %#v, want version %d to be spent", err, token.Version)
	}
}

// unlistable is a token store whose listings fail while away is set.
type unlistable struct {
	tokenstore.Store
	away bool
}

func (s *unlistable) List(ctx context.Context, owner tokenstore.Owner) ([]tokenstore.Key, error) {
	if s.away {
		return nil, tokenstore.ErrAway
	}
	return s.Store.List(ctx, owner)
}

func TestValue_AllowsNoTokenOnlyIfNoGrantIsStored(t *testing.T) {
	f := newFixture(t)
	for hasGrant, inner := range map[bool]tokenstore.Store{true: f.store, false: memory.New()} {
		store := &unlistable{Store: inner, away: true}
		keeper := NewKeeper(Options{Key: f.key, Config: &messages.Grant{Type: authorizationCode}, Store: store})
		if _, err := keeper.Restore(t.Context()); err == nil {
			t.Fatal("Restore succeeded during the outage")
		}
		if _, _, err := keeper.Value(t.Context()); !errors.Is(err, messages.ErrOwnFault) {
			t.Errorf("during the outage, Value returns %v", err)
		}
		store.away = false
		_, _, err := keeper.Value(t.Context())
		if _, spent := errors.AsType[*messages.TokenSpentError](err); spent != hasGrant || !spent && err != nil {
			t.Errorf("after the outage, with a grant: %v, Value returns %v", hasGrant, err)
		}
	}
}
