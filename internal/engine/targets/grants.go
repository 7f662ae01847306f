package targets

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/actors/tokenrefresh"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/mcp/sessionstore"
	"github.com/psych-systems/psych-go/internal/net/cookies"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/mcpwire"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/oauth"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
)

// configurationOf is a Spec's OAuth settings as messages carry them, defaults
// written out.
func configurationOf(o *spec.OAuth) *messages.Grant {
	config := &messages.Grant{
		Type: cmp.Or(o.Grant, spec.GrantClientCredentials), ClientId: o.PreregisteredClientID,
		ClientSecretCredential: o.ClientSecretCredential, Issuer: o.Issuer, Scopes: o.Scopes,
		ClientIdMetadataUrl: o.CIMDURL, AllowRegistration: o.AllowDynamicRegistration == nil || *o.AllowDynamicRegistration,
		ApplicationType: cmp.Or(o.ApplicationType, "native"), ClientName: cmp.Or(o.ClientName, "psych"),
		RedirectUris: o.RedirectURIs, Dpop: o.DPoP, AssertionCredential: o.AssertionCredential,
	}
	if p := o.IdentityProvider; p != nil {
		config.IdpIssuer, config.IdpClientId = p.Issuer, p.ClientID
		config.IdpClientSecretCredential, config.IdTokenCredential = p.ClientSecretCredential, p.IDTokenCredential
	}
	if o.TokenEndpointAuthMethod != nil {
		config.TokenEndpointAuthMethod = *o.TokenEndpointAuthMethod
	}
	if o.PrivateKeyCredential != nil {
		config.PrivateKeyCredential = *o.PrivateKeyCredential
	}
	return config
}

// grants is what all grants of a process share.
type grants struct {
	store         tokenstore.Store
	registrations *grant.Registrations
	consents      *grant.Consents
	redirect      grant.AuthorizationRedirect
	// overrides is by canonical URL.
	overrides map[string]oauth.Override
	// node is this process among the owners of grants.
	node string
}

func newGrants(options Options) (*grants, error) {
	made := &grants{
		store: options.TokenStore, registrations: grant.NewRegistrations(options.TokenStore), consents: grant.NewConsents(options.TokenStore),
		redirect: options.Redirect, overrides: map[string]oauth.Override{}, node: nodeName(),
	}
	for url, override := range options.Overrides {
		canonical, err := messages.CanonicalURL(url)
		if err != nil {
			return nil, err
		}
		if err := override.Validate(); err != nil {
			return nil, failure.New(failure.KindSpecInvalid, "invalid authorization override: "+err.Error(), err)
		}
		made.overrides[canonical] = override
	}
	return made, nil
}

// nodeName is what a process is called where owners of a grant are told apart.
func nodeName() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown-host"
	}
	return fmt.Sprintf("%s/%d", host, os.Getpid())
}

// keyed is what the sessions of one connection share with the owner of its grant:
// the tokens of that key, and of no other.
type keyed struct {
	*Targets
	key messages.PoolKey
	jar cookies.Jar
	// saved keeps the sessions that durable Runs need.
	saved sessionstore.Store
	// connectTimeout limits opening or renewing a session.
	connectTimeout time.Duration

	once   sync.Once
	keeper *grant.Keeper
}

// keep returns the keeper of the key's grant. The configuration is the key's own,
// which the connection has checked.
func (k *keyed) keep(config *messages.Grant, server string) *grant.Keeper {
	k.once.Do(func() {
		override, overridden := k.grants.overrides[k.key.URL()]
		if overridden {
			k.logger.Warn("using an authorization override", zap.String("server", server),
				zap.Stringer("scope", k.key.Scope()), zap.Bool("assume_s256", override.AssumeS256),
				zap.Bool("resource", override.Resource != nil), zap.String("issuer", override.Issuer),
				zap.Bool("authorization_endpoint", override.AuthorizationEndpoint != ""), zap.Bool("token_endpoint", override.TokenEndpoint != ""),
				zap.Bool("authorization_parameters", override.AuthorizationParameters != nil))
		}
		access := serverAccess{k.Targets, policy.UseOfTarget(k.key, &messages.Target{Server: server, Grant: config, Http: config.GetHttp()})}
		k.keeper = grant.NewKeeper(grant.Options{
			Key: k.baseKey(config.GetHttp()), Config: config, Server: server, HTTP: k.grantClient(access, config, override),
			Secrets: access, Store: logUnreadable(k.grants.store, k.logger), Registrations: k.grants.registrations, Consents: k.grants.consents,
			Redirect: k.grants.redirect, Override: override,
			Node: k.grants.node, Timeout: k.exchangeTimeout, Enter: k.sessions.enter, Logger: k.logger,
		})
	})
	return k.keeper
}

// owner makes the actor that owns the key's grant.
func (k *keyed) owner(middleware, delivery []actor.ReceiverMiddleware) func(*messages.Grant, string) *actor.Props {
	return func(config *messages.Grant, server string) *actor.Props {
		return tokenrefresh.Props(tokenrefresh.Deps{
			Keeper:      keeping{k.keep(config, server)},
			Scopes:      scopesOf,
			Interactive: config.GetType() == spec.GrantAuthorizationCode, Reachable: k.grants.redirect != nil,
			Server: server, Logger: k.logger, Middleware: middleware, Delivery: delivery,
		})
	}
}

func scopesOf(challenge []string) []string {
	return oauth.TokenChallenge(challenge).Scopes()
}

// Dial implements [connection.Dialer].
func (k *keyed) Dial(ctx context.Context, target *messages.Target) (connection.Session, error) {
	return k.open(ctx, target, k)
}

// token is the credential of one request.
func (k *keyed) token(target *messages.Target) func(context.Context, string) (mcpwire.Token, error) {
	use := policy.UseOfTarget(k.key, target)
	if target.GetGrant() == nil {
		return k.authorize(k.baseKey(target.GetHttp()), use)
	}
	keeper := k.keep(target.GetGrant(), target.GetServer())
	return func(ctx context.Context, _ string) (mcpwire.Token, error) {
		value, version, err := keeper.Value(ctx)
		if denied := k.planes.Admit(use); denied != nil {
			return mcpwire.Token{}, denied
		}
		return mcpwire.Token{Value: value, Version: version}, err
	}
}

func (k *keyed) accepted(target *messages.Target) func(uint64) {
	if target.GetGrant() == nil {
		return nil
	}
	return k.keep(target.GetGrant(), target.GetServer()).Accept
}

// keeping is a keeper as the owner of a grant uses it.
type keeping struct{ *grant.Keeper }

var _ tokenrefresh.Keeper = keeping{}

// Restore implements [tokenrefresh.Keeper].
func (k keeping) Restore(ctx context.Context) (tokenrefresh.Token, error) {
	token, err := k.Keeper.Restore(ctx)
	return tokenrefresh.Token(token), err
}

// Renew implements [tokenrefresh.Keeper].
func (k keeping) Renew(ctx context.Context, have uint64, refusal tokenrefresh.Refusal) (tokenrefresh.Token, error) {
	token, err := k.Keeper.Renew(ctx, have, grant.Refusal(refusal))
	return tokenrefresh.Token(token), err
}

// Obtain implements [tokenrefresh.Keeper].
func (k keeping) Obtain(ctx context.Context, wanted []string, refusal tokenrefresh.Refusal, person bool) (tokenrefresh.Token, error) {
	token, err := k.Keeper.Obtain(ctx, wanted, grant.Refusal(refusal), person)
	return tokenrefresh.Token(token), err
}
