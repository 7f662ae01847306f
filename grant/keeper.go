package grant

import (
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
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/oauth"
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
	Redirect AuthorizationRedirect
	// Override holds the operator's settings for the server.
	Override oauth.Override
	// Enter is called, if set, before each token exchange so that shutdown can wait for it. An
	// error prevents the exchange.
	Enter func() (leave func(), err error)
	// Node optionally names this process in ownership records.
	Node string
	// Timeout limits a request to the authorization server, and therefore how long other
	// owners wait for it. The default is 15 s.
	Timeout time.Duration
	Logger  *zap.Logger
}

// Keeper manages the grant of one pool key in one process. It is safe for concurrent use.
type Keeper struct {
	Options
	steps  *oauth.Client
	proofs proofState
	// present is the grant whose token is handed out; nil when there is none.
	present atomic.Pointer[record]
	// restored is closed once it is known whether a grant was stored.
	restored chan struct{}
	once     sync.Once
	// exchanging is held by the one exchange that there is at a time. It guards what
	// follows.
	exchanging chan struct{}
	// id is this keeper's among all owners of the grant.
	id string
	// owned is the ownership that was written here and was the newest when this was last
	// known; zero for none. followed says that another's came after one of this keeper.
	owned    ownership
	followed bool
	// exchanged is the last claim whose refresh token may have been used: it is not given
	// back any more, whatever becomes of the requests that follow.
	exchanged claim
	// unsaved is what an exchange obtained and the store did not take; nil for nothing. The
	// refresh token before it has been used, so it is stored before anything else is done.
	unsaved *unsaved
	// sighted is the ownership of another that was last waited for.
	sighted sighting

	// used and accepted are the versions of the last token that was handed out, and of
	// the last that a server took.
	used, accepted atomic.Uint64
}

// Token describes a token without its value.
type Token struct {
	Version uint64
	Issuer  string
	Scopes  []string
	// Tried lists the scopes already requested in a step-up.
	Tried             []string
	Obtained, Expires time.Time
	Renewable         bool
}

// Refusal is a response that demands a token.
type Refusal struct {
	Status    int
	Challenge []string
}

// NewKeeper returns a Keeper. It performs no I/O.
func NewKeeper(options Options) *Keeper {
	if options.Logger == nil {
		options.Logger = zap.NewNop()
	}
	if options.Timeout <= 0 {
		options.Timeout = exchangeTime
	}
	options.Store = replacing{options.Store}
	return &Keeper{
		Options: options, restored: make(chan struct{}), exchanging: make(chan struct{}, 1), id: rand.Text(),
		steps: &oauth.Client{
			HTTP: options.HTTP, Resource: options.Key.URL(), Timeout: options.Timeout,
			Override: options.Override, Logger: options.Logger,
		},
	}
}

// interactive says that the grant begins with a person's consent.
func (k *Keeper) interactive() bool { return k.Config.GetType() == authorizationCode }

// The grants, as messages name them.
const (
	authorizationCode = "authorization_code"
	clientCredentials = "client_credentials"
	jwtBearer         = "jwt_bearer"
	tokenExchange     = "token_exchange"
)

// Value returns the current token and its version, or zero values if there is none. It
// waits for [Keeper.Restore]. It returns [messages.TokenSpentError] if the token has
// expired.
func (k *Keeper) Value(ctx context.Context) (secret.Text, uint64, error) {
	select {
	case <-k.restored:
	default:
		select {
		case <-k.restored:
		case <-ctx.Done():
			return secret.Text{}, 0, ctx.Err()
		}
	}
	present := k.present.Load()
	switch {
	case present == nil:
		return secret.Text{}, 0, nil
	case present.spent(time.Now()):
		return secret.Text{}, 0, &messages.TokenSpentError{Version: present.version}
	}
	k.used.Store(present.version)
	return present.access, present.version, nil
}

// Accept records that the server accepted a token. Versions other than the current one are
// ignored.
func (k *Keeper) Accept(version uint64) {
	if present := k.present.Load(); present != nil && present.version == version && k.accepted.Load() != version {
		k.accepted.Store(version)
	}
}

// Used reports whether [Keeper.Value] has returned this version.
func (k *Keeper) Used(version uint64) bool { return k.used.Load() == version }

// Accepted reports whether the server accepted this version.
func (k *Keeper) Accepted(version uint64) bool { return k.accepted.Load() == version }

// Restore takes ownership of the grant and loads its stored token, if any. The previous
// owner finds out on its next write.
func (k *Keeper) Restore(ctx context.Context) (Token, error) {
	defer k.once.Do(func() { close(k.restored) })
	k.begin(ctx)
	keys, err := k.Store.List(ctx, ownerOf(k.Key))
	if err != nil {
		return Token{}, k.unstored(err)
	}
	var latest *record
	for _, key := range keys {
		if key.Owner != ownerOf(k.Key) || !strings.HasPrefix(key.Name, prefixOf(k.Key)) {
			continue
		}
		found, err := k.load(ctx, key)
		if err != nil {
			return Token{}, k.unstored(err)
		}
		if found != nil && (latest == nil || found.obtained.After(latest.obtained)) {
			latest = found
		}
	}
	if latest == nil {
		return Token{}, nil
	}
	return k.hold(latest), nil
}

func (k *Keeper) load(ctx context.Context, key tokenstore.Key) (*record, error) {
	stored, err := k.Store.Load(ctx, key)
	if err != nil || stored.Version == 0 {
		return nil, err
	}
	return decode(stored)
}

// unstored is a store that fails, which may pass.
func (k *Keeper) unstored(err error) error {
	if errors.Is(err, tokenstore.ErrAway) {
		err = messages.OwnFault(err)
	}
	return failure.New(failure.KindMcpServerUnreachable,
		fmt.Sprintf("cannot access the grant for server %q in the token store", k.Server), err)
}

// hold makes a stored grant the present one.
func (k *Keeper) hold(r *record) Token {
	k.proofs.key.Store(r.proofKey)
	k.present.Store(r)
	return Token{
		Version: r.version, Issuer: r.server.Issuer, Scopes: r.scopes, Tried: r.tried, Obtained: r.obtained, Expires: r.expires,
		Renewable: !k.interactive() || !r.refresh.IsZero(),
	}
}

// drop lets go of the present grant.
func (k *Keeper) drop() { k.present.Store(nil) }

// unsaved is a grant that is not stored, and the one that it follows.
type unsaved struct{ next, before *record }

// save stores a grant over the one that it follows, nil for none, and makes it the
// present one. Where another owner has written meanwhile, its grant is the one, and
// ours is given back. Caller has claimed it.
func (k *Keeper) save(ctx context.Context, next, before *record) (Token, error) {
	value, err := next.encode()
	if err != nil {
		return Token{}, k.unstored(err)
	}
	key, have := keyOf(k.Key, next.server.Issuer), uint64(0)
	if before != nil && before.server.Issuer == next.server.Issuer {
		have = before.version
	}
	k.unsaved = nil
	version, err := k.persist(ctx, k.Store, key, have, value, k.guard())
	if met(err) != nil {
		return k.yield(ctx, key, have, next, err)
	}
	if err != nil {
		if have != 0 {
			k.unsaved = &unsaved{next, before}
		}
		return Token{}, k.unstored(err)
	}
	next.version = version
	token := k.hold(next)
	if before != nil && have == 0 {
		// The grant of the authorization server before is of no use any more.
		if err := k.Store.Delete(ctx, keyOf(k.Key, before.server.Issuer), before.version); err != nil {
			k.Logger.Info("cannot delete a replaced grant", zap.String("server", k.Server), zap.Error(err))
		}
	}
	return token, nil
}

// storePause is between two attempts to store what cannot be had a second time.
const storePause = 100 * time.Millisecond

// persist stores a value, again and again until ctx ends: a refresh token that was
// rotated and is not stored is lost.
func (k *Keeper) persist(ctx context.Context, store tokenstore.Store, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	for {
		version, err := store.Swap(ctx, key, have, value, guards...)
		if err == nil || met(err) != nil || errors.Is(err, errDisconnected) {
			return version, err
		}
		k.Logger.Error("cannot store a token", zap.String("server", k.Server), zap.Error(err))
		select {
		case <-time.After(storePause):
		case <-ctx.Done():
			return 0, err
		}
	}
}

// yield takes over what another owner has stored, and gives back what was obtained
// for nothing.
func (k *Keeper) yield(ctx context.Context, key tokenstore.Key, have uint64, ours *record, conflict error) (Token, error) {
	theirs, err := k.load(ctx, key)
	switch {
	case err != nil:
		return Token{}, k.unstored(err)
	case theirs != nil && theirs.version != have:
		return k.hold(theirs), nil
	}
	superseded := k.superseded(ctx)
	k.revoke(ctx, ours)
	switch {
	case theirs == nil:
		k.drop()
		return Token{}, k.forgotten(ctx)
	case superseded != nil:
		return Token{}, superseded // it has claimed what is stored
	default:
		return Token{}, k.unstored(conflict)
	}
}

// forgotten is a grant that is not stored any more: it was disconnected, or another
// consent has taken its place.
func (k *Keeper) forgotten(ctx context.Context) error {
	if k.interactive() {
		if moved, err := k.moved(ctx); moved || err != nil {
			return err
		}
	}
	return failure.New(failure.KindAuthorizationRequired,
		fmt.Sprintf("the grant for server %q was deleted; authorize again", k.Server), nil)
}

// moved says with [messages.ErrStaleKey] that the grant stands on another consent
// than the key's.
func (k *Keeper) moved(ctx context.Context) (bool, error) {
	key := consentKey(k.Key.Scope(), k.Key.URL(), k.Key.Transport(), k.Config)
	stored, err := k.Store.Load(ctx, key)
	if err != nil {
		return false, k.unstored(err)
	}
	if string(stored.Value) == k.Config.GetConsent() {
		return false, nil
	}
	k.Consents.forget(key)
	k.drop()
	return true, messages.ErrStaleKey
}
