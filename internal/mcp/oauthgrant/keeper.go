package oauthgrant

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
)

// Options configures a [Keeper]. Redirect and Logger may be nil.
type Options struct {
	Key    messages.PoolKey
	Config *messages.Grant
	// Server is the server's name in error messages.
	Server string
	// HTTP is the tenant's egress client.
	HTTP          *http.Client
	Secrets       secret.Resolver
	Store         tokenstore.Store
	Registrations *Registrations
	Consents      *Consents
	// Redirect requests user consent. If it is nil, no consent is requested.
	Redirect grant.AuthorizationRedirect
	// Override holds the operator's settings for the server.
	Override grant.Override
	// Enter is called, if set, before each token exchange so that shutdown can wait for it. An
	// error prevents the exchange.
	Enter func() (leave func(), err error)
	// Admit is called, if set, before the Keeper adds a grant or a client registration to Store. An error prevents
	// that, before any request for them is sent. A stored grant is refreshed regardless.
	Admit func() error
	// OnRevocationFailure is called, if set, when a grant that could not be stored cannot be revoked either.
	OnRevocationFailure func(error)
	// Node optionally names this process in ownership records.
	Node string
	// Timeout limits a request to the authorization server, and therefore how long other
	// owners wait for it. The default is 15 s.
	Timeout time.Duration
	Logger  *zap.Logger
}

// Keeper obtains, stores and refreshes the OAuth grant of one connection, identified by [Options.Key], in one
// process. It is safe for concurrent use.
type Keeper struct {
	Options
	oauthClient *oauth.Client
	proofs      proofState
	// current is the grant whose token is in use, or nil.
	current atomic.Pointer[record]
	// moved is set before current is dropped for a newer consent, so that no request is sent without a token.
	moved atomic.Bool
	// ended is the last grant that was dropped, or nil. It too is set before current is dropped.
	ended atomic.Pointer[record]
	// issuerChange is the response that named or suggested a new authorization server, or nil. A refresh clears it.
	issuerChange atomic.Pointer[Refusal]
	// unread reports that Restore has failed, so the store may have a grant although current is nil.
	unread atomic.Bool
	// foundConsent reports that the store has a consent of the user to this server, with any settings.
	foundConsent atomic.Bool
	// restored is closed when the first call to Restore returns.
	restored chan struct{}
	once     sync.Once
	// exchanging is a semaphore held during an exchange. It guards the fields from id to rediscovered.
	exchanging chan struct{}
	// id distinguishes this Keeper from the grant's other owners.
	id string
	// owned is this Keeper's ownership record, or zero if it has none or knows that it was replaced.
	// wasSuperseded reports that another owner has taken over from this Keeper.
	owned         ownership
	wasSuperseded bool
	// exchanged is the last claim under which a refresh token was sent and may have been consumed. That claim
	// is never released, whatever the outcome of later requests.
	exchanged claim
	// unsaved is an exchange result that could not be stored, or nil. The previous refresh token has been
	// used, so the next renewal stores this result first.
	unsaved *unsaved
	// rejectsScope reports that the authorization server accepted a refresh only without the scope parameter.
	rejectsScope bool
	// sighted records when this Keeper first saw the claim of another owner, so that it can tell when the
	// claim expires. Only the most recent such claim is recorded.
	sighted firstSeen
	// rediscovered is when a failed refresh last caused a discovery, or zero.
	rediscovered time.Time

	// used is the version of the last token that Value returned. accepted is the version of the last token
	// that the MCP server accepted.
	used, accepted atomic.Uint64
}

// Token describes a token without its value.
type Token struct {
	Version uint64
	Issuer  string
	Scopes  []string
	// Tried lists the scopes already requested in step-up authorization, after a 403 response.
	Tried []string
	// TriedUntil is when those scopes may be requested again, or zero if only the user may request them.
	TriedUntil        time.Time
	Obtained, Expires time.Time
	Renewable         bool
	// Adopted reports that another owner obtained the token, and that it was read from the store instead of
	// being requested.
	Adopted bool
}

// Refusal is an MCP server's response that demands a token.
type Refusal struct {
	Status    int
	Challenge []string
}

// NewKeeper returns a Keeper. It performs no I/O.
func NewKeeper(options Options) *Keeper {
	options.Logger = cmp.Or(options.Logger, zap.NewNop())
	if options.Timeout <= 0 {
		options.Timeout = defaultTimeout
	}
	if options.Admit == nil {
		options.Admit = func() error { return nil }
	}
	options.Store = overwritingStore{options.Store}
	return &Keeper{
		Options:    options,
		restored:   make(chan struct{}),
		exchanging: make(chan struct{}, 1),
		id:         rand.Text(),
		oauthClient: &oauth.Client{
			HTTP:     options.HTTP,
			Resource: options.Key.URL(),
			Timeout:  options.Timeout,
			Override: options.Override,
			Logger:   options.Logger,
		},
	}
}

func (k *Keeper) interactive() bool { return k.Config.GetType() == authorizationCode }

// Grant types, as they appear in messages.Grant.
const (
	authorizationCode = "authorization_code"
	clientCredentials = "client_credentials"
	jwtBearer         = "jwt_bearer"
	tokenExchange     = "token_exchange"
)

// Value returns the current token and its version, or zero values if there has been no grant yet. It waits for
// [Keeper.Restore]. It returns [messages.TokenSpentError] if the token has expired, the grant has ended or it has yet to be
// restored, and [messages.ErrStaleKey] if a newer consent has replaced the grant.
func (k *Keeper) Value(ctx context.Context) (secret.Text, uint64, error) {
	if err := k.awaitRestore(ctx); err != nil {
		return secret.Text{}, 0, err
	}
	unread := k.unread.Load() // first, because Restore sets current before it resets this
	current := k.current.Load()
	switch {
	case current == nil:
		return secret.Text{}, 0, k.checkAnonymous(ctx, unread)
	case current.expired(time.Now()):
		return secret.Text{}, 0, &messages.TokenSpentError{Version: current.version}
	}
	k.used.Store(current.version)
	return current.access, current.version, nil
}

// awaitRestore waits for the first call to [Keeper.Restore]. Once that has returned, it succeeds even if ctx is done.
func (k *Keeper) awaitRestore(ctx context.Context) error {
	select {
	case <-k.restored:
		return nil
	default:
	}
	select {
	case <-k.restored:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// checkAnonymous fails unless a request may be sent without a token. A server with public tools would execute it, and a
// search, for example, would silently omit the user's own documents.
func (k *Keeper) checkAnonymous(ctx context.Context, unread bool) error {
	switch ended := k.ended.Load(); {
	case k.moved.Load():
		return messages.ErrStaleKey
	case ended != nil:
		return &messages.TokenSpentError{Version: ended.version}
	case !unread:
		return nil
	}
	stored, err := k.loadLatest(ctx)
	if stored != nil {
		return &messages.TokenSpentError{} // the request for a token repeats Restore
	}
	k.unread.Store(err != nil)
	return err
}

// Accept records that the server accepted a token. Versions other than the current one are
// ignored.
func (k *Keeper) Accept(version uint64) {
	if current := k.current.Load(); current != nil && current.version == version && k.accepted.Load() != version {
		k.accepted.Store(version)
	}
}

// UndoAccept reverts [Keeper.Accept], for a response whose status accepted a token but whose content rejected it.
func (k *Keeper) UndoAccept(version uint64) { k.accepted.CompareAndSwap(version, 0) }

// Used reports whether [Keeper.Value] has returned this version.
func (k *Keeper) Used(version uint64) bool { return k.used.Load() == version }

// Accepted reports whether the server accepted this version.
func (k *Keeper) Accepted(version uint64) bool { return k.accepted.Load() == version }

// Restore takes ownership of the grant and loads its stored token, if any. The previous owner detects the
// change when its next write fails.
func (k *Keeper) Restore(ctx context.Context) (Token, error) {
	defer k.once.Do(func() { close(k.restored) })
	k.takeOwnership(ctx)
	latest, err := k.loadLatest(ctx)
	defer k.unread.Store(err != nil)
	if latest == nil {
		return Token{}, err
	}
	return k.setCurrent(latest), nil
}

// loadLatest returns the newest stored grant from any issuer, or nil.
func (k *Keeper) loadLatest(ctx context.Context) (*record, error) {
	keys, err := k.Store.List(ctx, ownerOf(k.Key))
	if err != nil {
		return nil, k.storeFailure(err)
	}
	var latest *record
	for _, key := range keys {
		if key.Owner == ownerOf(k.Key) && isConsent(key) {
			k.foundConsent.Store(true)
		}
		if key.Owner != ownerOf(k.Key) || !strings.HasPrefix(key.Name, prefixOf(k.Key)) {
			continue
		}
		found, err := k.load(ctx, key)
		if err != nil {
			return nil, k.storeFailure(err)
		}
		if found != nil && (latest == nil || found.obtained.After(latest.obtained)) {
			latest = found
		}
	}
	return latest, nil
}

func (k *Keeper) load(ctx context.Context, key tokenstore.Key) (*record, error) {
	stored, err := k.Store.Load(ctx, key)
	if err != nil || stored.Version == 0 {
		return nil, err
	}
	return decode(stored)
}

// storeFailure wraps a token store error as a transient failure.
func (k *Keeper) storeFailure(err error) error {
	if errors.Is(err, tokenstore.ErrAway) {
		err = messages.OwnFault(err)
	}
	return failure.New(failure.KindMcpServerUnreachable,
		fmt.Sprintf("cannot access the grant for server %q in the token store", k.Server), err)
}

func (k *Keeper) setCurrent(r *record) Token {
	k.proofs.key.Store(r.proofKey)
	k.current.Store(r)
	return Token{
		Version:    r.version,
		Issuer:     r.server.Issuer,
		Scopes:     r.scopes,
		Tried:      r.tried,
		TriedUntil: k.triedUntil(r),
		Obtained:   r.obtained,
		Expires:    r.expires,
		Renewable:  !k.interactive() || !r.refresh.IsZero(),
	}
}

// adopt makes a grant that another owner has stored the current one.
func (k *Keeper) adopt(r *record) Token {
	token := k.setCurrent(r)
	token.Adopted = true
	return token
}

func (k *Keeper) clearCurrent() {
	k.ended.Store(k.lastGrant())
	k.current.Store(nil)
}

// lastGrant returns the current grant, or else the one that has ended, or nil.
func (k *Keeper) lastGrant() *record { return cmp.Or(k.current.Load(), k.ended.Load()) }

// unsaved is a grant that has not been stored yet, and the grant that it replaces.
type unsaved struct{ next, before *record }

// save stores the new grant (next) in place of the previous one (before, which may be nil), and makes it the
// current grant. If another owner has written in the meantime, save calls resolveConflict. The caller must
// hold the claim.
func (k *Keeper) save(ctx context.Context, next, before *record) (Token, error) {
	value, err := next.encode()
	if err != nil {
		return Token{}, k.storeFailure(err)
	}
	key := keyOf(k.Key, next.server.Issuer)
	have := uint64(0)
	if before != nil && before.server.Issuer == next.server.Issuer {
		have = before.version
	}
	k.unsaved = nil
	version, err := k.persist(ctx, k.Store, key, have, value, k.guard())
	if asConflict(err) != nil {
		return k.resolveConflict(ctx, key, have, next, err)
	}
	if err != nil {
		if have != 0 {
			k.unsaved = &unsaved{next, before}
		}
		return Token{}, k.storeFailure(err)
	}
	next.version = version
	token := k.setCurrent(next)
	if before != nil && have == 0 {
		// The issuer has changed, so the previous grant is obsolete.
		if err := k.Store.Delete(ctx, keyOf(k.Key, before.server.Issuer), before.version); err != nil {
			k.Logger.Info("cannot delete a replaced grant", zap.String("server", k.Server), zap.Error(err))
		}
	}
	return token, nil
}

const storeRetryDelay = 100 * time.Millisecond

// persist stores a value, retrying until ctx is done, because a rotated refresh token cannot be obtained
// again.
func (k *Keeper) persist(ctx context.Context, store tokenstore.Store, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	for {
		version, err := store.Swap(ctx, key, have, value, guards...)
		if err == nil || asConflict(err) != nil || errors.Is(err, errDisconnected) {
			return version, err
		}
		k.Logger.Error("cannot store a token", zap.String("server", k.Server), zap.Error(err))
		select {
		case <-time.After(storeRetryDelay):
		case <-ctx.Done():
			return 0, err
		}
	}
}

// resolveConflict handles a version conflict in storing this Keeper's new grant. If another owner has stored a
// newer grant, that one becomes current. Otherwise resolveConflict revokes the grant that could not be stored
// and returns an error.
func (k *Keeper) resolveConflict(ctx context.Context, key tokenstore.Key, have uint64, ours *record, conflict error) (Token, error) {
	theirs, err := k.load(ctx, key)
	switch {
	case err != nil:
		return Token{}, k.storeFailure(err)
	case theirs != nil && theirs.version != have:
		return k.adopt(theirs), nil
	}
	superseded := k.superseded(ctx)
	k.revoke(ctx, ours)
	switch {
	case theirs == nil:
		k.clearCurrent()
		return Token{}, k.deletedFailure(ctx)
	case superseded != nil:
		return Token{}, superseded // the new owner has claimed the stored grant
	default:
		return Token{}, k.storeFailure(conflict)
	}
}

// deletedFailure returns the error for a grant that is no longer stored, because it was disconnected or
// replaced by another consent.
func (k *Keeper) deletedFailure(ctx context.Context) error {
	if k.interactive() {
		if moved, err := k.consentChanged(ctx); moved || err != nil {
			return err
		}
	}
	return failure.New(failure.KindAuthorizationRequired,
		fmt.Sprintf("the grant for server %q was deleted; authorize again", k.Server), nil)
}

// consentChanged reports whether the user has consented again since this Keeper's pool key was created. If so,
// it drops the current grant and returns [messages.ErrStaleKey].
func (k *Keeper) consentChanged(ctx context.Context) (bool, error) {
	key := consentKey(k.Key.Scope(), k.Key.URL(), k.Key.Transport(), k.Config)
	stored, err := k.Store.Load(ctx, key)
	if err != nil {
		return false, k.storeFailure(err)
	}
	if string(stored.Value) == k.Config.GetConsent() {
		return false, nil
	}
	k.Consents.forget(key)
	k.moved.Store(true)
	k.clearCurrent()
	return true, messages.ErrStaleKey
}
