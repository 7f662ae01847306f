package oauthgrant

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

type countingStore struct {
	tokenstore.Store
	swaps atomic.Int64
	// full, if set, selects the keys whose writes fail.
	full atomic.Pointer[func(tokenstore.Key) bool]
}

// Swap implements [tokenstore.Store].
func (c *countingStore) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	c.swaps.Add(1)
	if full := c.full.Load(); full != nil && (*full)(key) {
		return 0, errors.New("the disk is full")
	}
	return c.Store.Swap(ctx, key, have, value, guards...)
}

// fixture is a user's stored grant, its store and its authorization server.
type fixture struct {
	testing.TB
	key   messages.PoolKey
	store *countingStore
	// sent receives the refresh tokens that reach the server, in order.
	sent        chan string
	server      *httptest.Server
	transport   *http.Transport
	unreachable atomic.Bool
}

func newFixture(t testing.TB) *fixture {
	key, err := messages.NewPoolKey(messages.Scope{Tenant: "acme", Principal: "ann"}, "http://127.0.0.1:1/mcp", messages.TransportHTTP, "a grant")
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{TB: t, key: key, store: &countingStore{Store: memory.New()}, sent: make(chan string, 100)}
	issued := 0
	f.transport = nettest.Transport(t)
	f.server = nettest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.sent <- r.FormValue("refresh_token")
		issued++
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"access-%d","refresh_token":"refresh-%d","token_type":"Bearer"}`, issued, issued)
	}))
	t.Cleanup(f.server.Close)
	first := &record{
		server: oauth.Server{Issuer: f.server.URL, TokenEndpoint: f.server.URL + "/token"}, client: oauth.Identity{ID: "psych", Method: methodNone},
		access: secret.NewText("access-0"), refresh: secret.NewText("refresh-0"), obtained: time.Now(), expires: time.Now().Add(time.Hour),
	}
	value, err := first.encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.store.Store.Swap(t.Context(), keyOf(key, f.server.URL), 0, value); err != nil {
		t.Fatal(err)
	}
	return f
}

// RoundTrip implements [http.RoundTripper].
func (f *fixture) RoundTrip(r *http.Request) (*http.Response, error) {
	if f.unreachable.Load() {
		return nil, errors.New("connection refused")
	}
	return f.transport.RoundTrip(r)
}

// owner returns a new Keeper on which Restore has been called, and the token that Restore loaded.
func (f *fixture) owner(node string) (*Keeper, Token) {
	f.Helper()
	keeper := NewKeeper(Options{
		Key: f.key, Config: &messages.Grant{Type: authorizationCode}, Server: "crm", HTTP: &http.Client{Transport: f},
		Store: f.store, Consents: NewConsents(f.store), Node: node,
	})
	token, err := keeper.Restore(f.Context())
	if err != nil {
		f.Fatal(err)
	}
	return keeper, token
}

func (f *fixture) ownership() ownership {
	f.Helper()
	stored, err := f.store.Load(f.Context(), ownershipKey(f.key))
	if err != nil {
		f.Fatal(err)
	}
	found := ownership{version: stored.Version}
	if err := json.Unmarshal(stored.Value, &found); err != nil {
		f.Fatal(err)
	}
	return found
}

// expectSent checks the refresh tokens sent since the last call.
func (f *fixture) expectSent(want ...string) {
	f.Helper()
	var got []string
	for len(f.sent) > 0 {
		got = append(got, <-f.sent)
	}
	if !slices.Equal(got, want) {
		f.Errorf("the refresh tokens %v were sent, want %v", got, want)
	}
}

// A refresh writes only its claim and its token.
func TestRenew_WritesOnlyClaimAndToken(t *testing.T) {
	f := newFixture(t)
	first, token := f.owner("one")
	if got := f.ownership(); got.Epoch != 1 || got.Node != "one" || got.Claim != nil {
		t.Errorf("the first owner is %+v", got)
	}
	for range 3 {
		before := f.store.swaps.Load()
		next, err := first.Renew(t.Context(), token.Version, Refusal{})
		if err != nil || next.Version == token.Version || f.store.swaps.Load() != before+2 {
			t.Errorf("a refresh got %+v (%v) with %d writes", next, err, f.store.swaps.Load()-before)
		}
		token = next
	}
	f.expectSent("refresh-0", "refresh-1", "refresh-2")
}

// A Keeper that has lost ownership gets an error, and sends and stores nothing. If the new owner has stored a
// newer token, the old owner uses that token instead.
func TestRenew_FailsForSupersededOwner(t *testing.T) {
	f := newFixture(t)
	first, held := f.owner("one")
	second, _ := f.owner("two")
	before := f.store.swaps.Load()
	_, err := first.Renew(t.Context(), held.Version, Refusal{})
	superseded, is := errors.AsType[*messages.SupersededError](err)
	if !is || superseded.Epoch != 2 || superseded.Node != "two" || f.store.swaps.Load() != before+1 {
		t.Errorf("the superseded owner got %v, with %d writes", err, f.store.swaps.Load()-before)
	}
	f.expectSent()
	// The superseded Keeper reloads the grant, and regains ownership with its next token request.
	if again, err := first.Restore(t.Context()); err != nil || again.Version != held.Version || f.ownership().Epoch != 2 {
		t.Errorf("Restore = %+v, %v; the owner is %+v", again, err, f.ownership())
	}
	renewed, err := first.Renew(t.Context(), held.Version, Refusal{})
	if err != nil || f.ownership().Epoch != 3 {
		t.Errorf("Renew = %+v, %v; the owner is %+v", renewed, err, f.ownership())
	}
	if taken, err := second.Renew(t.Context(), held.Version, Refusal{}); err != nil || taken.Version != renewed.Version {
		t.Errorf("the second got %+v (%v)", taken, err)
	}
	f.expectSent("refresh-0")
}

// The actor repeats a superseded call without Restore. That call takes the grant back, even if the grant has had yet another
// owner meanwhile.
func TestRenew_SucceedsIfRepeatedAfterItWasSuperseded(t *testing.T) {
	f := newFixture(t)
	first, held := f.owner("one")
	f.owner("two")
	if _, err := first.Renew(t.Context(), held.Version, Refusal{}); err == nil {
		t.Fatal("the superseded owner has refreshed the token")
	}
	f.owner("three")
	if _, err := first.Renew(t.Context(), held.Version, Refusal{}); err != nil || f.ownership().Node != "one" {
		t.Errorf("the repeated call got %v; the owner is %+v", err, f.ownership())
	}
	f.expectSent("refresh-0")
}

// Another owner need not wait for a request that was never sent.
func TestRenew_ReleasesClaimIfRequestWasNotSent(t *testing.T) {
	f := newFixture(t)
	first, held := f.owner("one")
	f.unreachable.Store(true)
	if _, err := first.Renew(t.Context(), held.Version, Refusal{}); failure.KindOf(err) != failure.KindMcpServerUnreachable {
		t.Errorf("Renew with an unreachable server: %v", err)
	}
	f.unreachable.Store(false)
	if got := f.ownership(); got.Claim != nil {
		t.Errorf("the claim is still there: %+v", got.Claim)
	}
	second, _ := f.owner("two")
	if _, err := second.Renew(t.Context(), held.Version, Refusal{}); err != nil {
		t.Errorf("the second got %v", err)
	}
	f.expectSent("refresh-0")
}

// A refresh token claimed by a dead owner is not sent again. The access token is used until it is rejected or
// expires, and then the user must authorize again.
func TestRenew_DoesNotResendTokenOfAbandonedClaim(t *testing.T) {
	f := newFixture(t)
	stored, err := f.store.Load(t.Context(), keyOf(f.key, f.server.URL))
	if err != nil {
		t.Fatal(err)
	}
	gone, err := json.Marshal(ownership{Epoch: 7, ID: "gone", Node: "node-7", Claim: &claim{
		Name: keyOf(f.key, f.server.URL).Name, Version: stored.Version, Lasts: time.Millisecond,
	}})
	if err != nil {
		t.Fatal(err)
	}
	claimed, err := f.store.Store.Swap(t.Context(), ownershipKey(f.key), 0, gone)
	if err != nil {
		t.Fatal(err)
	}
	keeper, held := f.owner("two")
	if _, err := keeper.Renew(t.Context(), held.Version, Refusal{}); failure.KindOf(err) != failure.KindMcpServerUnreachable {
		t.Errorf("a token that is still good: %v", err)
	}
	if value, version, err := keeper.Value(t.Context()); err != nil || version != held.Version || value.IsZero() {
		t.Errorf("the token at version %d is no longer returned (%v)", version, err)
	}
	_, err = keeper.Renew(t.Context(), held.Version, Refusal{Status: http.StatusUnauthorized})
	if failure.KindOf(err) != failure.KindAuthorizationRequired || !strings.Contains(err.Error(), "node-7") || !strings.Contains(err.Error(), "the user must authorize again") {
		t.Errorf("a token that is refused: %v", err)
	}
	f.expectSent()
	if got := f.ownership(); got.version != claimed {
		t.Errorf("the dead owner was replaced by %+v", got)
	}
	// The owner was only slow, and stores its result after all.
	late := stored.Value
	version, err := f.store.Swap(t.Context(), keyOf(f.key, f.server.URL), stored.Version, late, tokenstore.Guard{Key: ownershipKey(f.key), Version: claimed})
	if err != nil {
		t.Fatal(err)
	}
	if token, err := keeper.Renew(t.Context(), held.Version, Refusal{}); err != nil || token.Version != version {
		t.Errorf("the late token is %+v (%v), want version %d", token, err, version)
	}
}

// Every release records a failed refresh by shortening its claim to five seconds. A dead owner's claim is longer.
func TestRenew_ResendsTokenOnlyAfterRecordedFailureAndExpiry(t *testing.T) {
	for _, test := range []struct {
		lasts, age time.Duration
		want       []string
	}{
		{5 * time.Second, time.Hour, []string{"refresh-0"}},
		{5 * time.Second, time.Minute, nil},
		{20 * time.Second, time.Hour, nil},
	} {
		nettest.Virtual(t, func(t testing.TB) {
			f := newFixture(t)
			key := keyOf(f.key, f.server.URL)
			stored, err := f.store.Load(t.Context(), key)
			if err != nil {
				t.Fatal(err)
			}
			former := fmt.Appendf(nil, `{"epoch":7,"id":"former","claim":{"name":%q,"version":%d,"lasts_ns":%d}}`, key.Name, stored.Version, test.lasts)
			if _, err := f.store.Swap(t.Context(), ownershipKey(f.key), 0, former); err != nil {
				t.Fatal(err)
			}
			time.Sleep(test.age)
			keeper, held := f.owner("two")
			_, err = keeper.Renew(t.Context(), held.Version, Refusal{Status: http.StatusUnauthorized})
			if needsLogin := failure.KindOf(err) == failure.KindAuthorizationRequired; needsLogin != (test.want == nil) {
				t.Errorf("a claim of %s, after %s: %v", test.lasts, test.age, err)
			}
			f.expectSent(test.want...)
		})
	}
}

// Forget deletes the ownership record too, so that an exchange in flight stores nothing.
func TestForget_DeletesOwnershipRecord(t *testing.T) {
	f := newFixture(t)
	f.owner("one")
	if _, err := Forget(t.Context(), f.store, NewConsents(f.store), ownerOf(f.key)); err != nil {
		t.Fatal(err)
	}
	if keys, err := f.store.List(t.Context(), ownerOf(f.key)); err != nil || len(keys) != 0 {
		t.Errorf("remaining keys: %v (%v)", keys, err)
	}
}

// A token that could not be stored is stored once the store recovers. The previous refresh token has been used
// and is not sent again.
func TestRenew_StoresUnsavedTokenAfterStoreRecovers(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		f := newFixture(t)
		first, token := f.owner("one")
		tokens := func(key tokenstore.Key) bool { return !isOwnership(key) }
		f.store.full.Store(&tokens)
		for range 2 {
			shortCtx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			if next, err := first.Renew(shortCtx, token.Version, Refusal{}); failure.KindOf(err) != failure.KindMcpServerUnreachable {
				t.Errorf("Renew with a full store = %+v, %v", next, err)
			}
			cancel()
		}
		second, _ := f.owner("two")
		f.store.full.Store(nil)
		next, err := first.Renew(t.Context(), token.Version, Refusal{})
		if err != nil || next.Version == token.Version {
			t.Errorf("the token was not stored: %+v: %v", next, err)
		}
		if value, _, err := first.Value(t.Context()); err != nil || value.Reveal() != "access-1" {
			t.Errorf("the token is %q: %v", value.Reveal(), err)
		}
		f.expectSent("refresh-0")
		if theirs, err := second.Renew(t.Context(), token.Version, Refusal{}); err != nil || theirs.Version != next.Version {
			t.Errorf("another owner has %+v: %v", theirs, err)
		}
		if _, err := second.Renew(t.Context(), next.Version, Refusal{}); err != nil {
			t.Error(err)
		}
		f.expectSent("refresh-1")
	})
}
