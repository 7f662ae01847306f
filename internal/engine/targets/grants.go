package targets

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/tokenrefresh"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/internal/mcp/sessionstore"
	"github.com/psych-systems/psych-go/internal/net/cookies"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
)

// grantOf converts a server's OAuth settings to their message form, with defaults filled in.
func grantOf(server spec.Server) *messages.Grant {
	o := server.OAuth
	config := &messages.Grant{
		Type:                   cmp.Or(o.Grant, spec.GrantClientCredentials),
		ClientId:               o.PreregisteredClientID,
		ClientSecretCredential: o.ClientSecretCredential,
		Issuer:                 o.Issuer,
		Scopes:                 o.Scopes,
		ClientIdMetadataUrl:    o.CIMDURL,
		AllowRegistration:      o.AllowDynamicRegistration == nil || *o.AllowDynamicRegistration,
		ApplicationType:        cmp.Or(o.ApplicationType, "native"),
		ClientName:             cmp.Or(o.ClientName, "psych"),
		RedirectUris:           o.RedirectURIs,
		Dpop:                   o.DPoP,
		AssertionCredential:    o.AssertionCredential,
		Http:                   httpSettingsOf(server),
	}
	if p := o.IdentityProvider; p != nil {
		config.IdpIssuer = p.Issuer
		config.IdpClientId = p.ClientID
		config.IdpClientSecretCredential = p.ClientSecretCredential
		config.IdTokenCredential = p.IDTokenCredential
	}
	if o.TokenEndpointAuthMethod != nil {
		config.TokenEndpointAuthMethod = *o.TokenEndpointAuthMethod
	}
	if o.PrivateKeyCredential != nil {
		config.PrivateKeyCredential = *o.PrivateKeyCredential
	}
	return config
}

type grants struct {
	store         tokenstore.Store
	registrations *oauthgrant.Registrations
	consents      *oauthgrant.Consents
	redirect      grant.AuthorizationRedirect
	// overrides maps an MCP server's canonical URL to the operator's corrections of its OAuth metadata, such as another
	// issuer.
	overrides map[string]grant.Override
	// node is this process's host name and process ID. It identifies the process in the token store while it owns a
	// grant.
	node string
}

func newGrants(options Options) (*grants, error) {
	g := &grants{
		store:         options.TokenStore,
		registrations: oauthgrant.NewRegistrations(options.TokenStore),
		consents:      oauthgrant.NewConsents(options.TokenStore),
		redirect:      options.Redirect,
		overrides:     map[string]grant.Override{},
		node:          nodeName(),
	}
	for url, override := range options.Overrides {
		canonical, err := messages.CanonicalURL(url)
		if err != nil {
			return nil, err
		}
		if err := oauth.ValidateOverride(override); err != nil {
			return nil, failure.New(failure.KindSpecInvalid, "invalid authorization override: "+err.Error(), err)
		}
		g.overrides[canonical] = override
	}
	return g, nil
}

func nodeName() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown-host"
	}
	return fmt.Sprintf("%s/%d", host, os.Getpid())
}

// keyDialer opens the sessions of one pool key. If the key has an OAuth grant, its sessions and its tokenrefresh actor
// share one token manager, which belongs to this keyDialer alone. That is why a session can never send the token of
// another key.
type keyDialer struct {
	*Targets
	key messages.PoolKey
	jar cookies.Jar
	// saved keeps the IDs of this key's MCP sessions in the token store, so that a durable Run can resume its session
	// in another process.
	saved sessionstore.Store
	// connectTimeout is the timeout for opening a session, or for reopening one that the server has dropped.
	connectTimeout time.Duration

	once   sync.Once
	keeper *oauthgrant.Keeper
	// confirmed is when the last successful check of the grant against the token store started, or nil.
	confirmed atomic.Pointer[time.Time]
}

// keeperFor returns the token manager of the key's OAuth grant. The first call creates it from config and server, and
// later calls ignore their arguments. That is safe because the connection actor accepts only targets whose grant
// configuration matches its key.
func (k *keyDialer) keeperFor(config *messages.Grant, server string) *oauthgrant.Keeper {
	k.once.Do(func() {
		override, overridden := k.grants.overrides[k.key.URL()]
		if overridden {
			k.Logger.Warn("using an authorization override",
				zap.String("server", server),
				zap.Stringer("scope", k.key.Scope()),
				zap.Bool("assume_s256", override.AssumeS256),
				zap.Bool("resource", override.Resource != nil),
				zap.String("issuer", override.Issuer),
				zap.Bool("authorization_endpoint", override.AuthorizationEndpoint != ""),
				zap.Bool("token_endpoint", override.TokenEndpoint != ""),
				zap.Bool("authorization_parameters", override.AuthorizationParameters != nil),
				zap.Bool("omit_offline_access", override.OmitOfflineAccess))
		}
		access := serverAccess{k.Targets, policy.UseOfTarget(k.key, &messages.Target{Server: server, Grant: config, Http: config.GetHttp()})}
		k.keeper = oauthgrant.NewKeeper(oauthgrant.Options{
			Key:           k.baseKey(config.GetHttp()),
			Config:        config,
			Server:        server,
			HTTP:          k.grantClient(access, config, override),
			Secrets:       accountSecrets{latestSecrets{access}, config},
			Store:         logUnreadable(k.grants.store, k.Logger),
			Registrations: k.grants.registrations,
			Consents:      k.grants.consents,
			Redirect:      k.grants.redirect,
			Override:      override,
			Admit:         func() error { return k.Quotas.Check(inventory.TokenQuota, k.key.Scope().Tenant) },
			Node:          k.grants.node,
			Timeout:       k.ExchangeTimeout,
			Enter:         k.sessions.enter,
			Logger:        k.Logger,

			OnRevocationFailure: func(err error) { k.reportRevocation(k.key.Scope().Tenant, err) },
		})
	})
	return k.keeper
}

// grantProps returns a function that builds the props of the tokenrefresh actor, which obtains and renews the tokens of
// the key's OAuth grant. That function takes the grant's configuration and the server's alias.
func (k *keyDialer) grantProps(logger *zap.Logger, middleware, delivery []actor.ReceiverMiddleware) func(*messages.Grant, string) *actor.Props {
	return func(config *messages.Grant, server string) *actor.Props {
		return tokenrefresh.Props(tokenrefresh.Deps{
			Keeper:      keeperAdapter{k.keeperFor(config, server)},
			Scopes:      func(challenge []string) []string { return oauth.TokenChallenge(challenge).Scopes() },
			Interactive: config.GetType() == spec.GrantAuthorizationCode,
			Reachable:   k.grants.redirect != nil,
			Server:      server,
			Logger:      logger,
			OnFailure:   func(err error) { k.warnOfTokenFailure(config, server, err) },
			Middleware:  middleware,
			Delivery:    delivery,
		})
	}
}

// token returns the function that a session calls before each request to get its token: an OAuth token, a signed
// identity token or a secret. The function checks the tenant's policy on each call.
func (k *keyDialer) token(target *messages.Target) func(context.Context, string) (mcpwire.Token, error) {
	use := policy.UseOfTarget(k.key, target)
	if target.GetGrant() == nil {
		key := k.baseKey(target.GetHttp())
		if key.CredentialIdentity() == signedIdentity && target.GetCredential() == "" {
			return k.identityTokens(use)
		}
		return k.authorize(key, use)
	}
	keeper := k.keeperFor(target.GetGrant(), target.GetServer())
	return func(ctx context.Context, _ string) (mcpwire.Token, error) {
		if err := k.checkAccount(ctx, serverAccess{k.Targets, use}, target.GetGrant()); err != nil {
			return mcpwire.Token{}, err
		}
		value, version, err := keeper.Value(ctx)
		if denied := k.Planes.Admit(use); denied != nil {
			return mcpwire.Token{}, denied
		}
		return mcpwire.Token{Value: value, Version: version}, err
	}
}

func (k *keyDialer) accepted(target *messages.Target) func(uint64) {
	if target.GetGrant() == nil {
		return nil
	}
	return k.keeperFor(target.GetGrant(), target.GetServer()).Accept
}

// keeperAdapter adapts a [oauthgrant.Keeper] to [tokenrefresh.Keeper].
type keeperAdapter struct{ *oauthgrant.Keeper }

var _ tokenrefresh.Keeper = keeperAdapter{}

// Restore implements [tokenrefresh.Keeper].
func (k keeperAdapter) Restore(ctx context.Context) (tokenrefresh.Token, error) {
	token, err := k.Keeper.Restore(ctx)
	return tokenrefresh.Token(token), err
}

// Renew implements [tokenrefresh.Keeper].
func (k keeperAdapter) Renew(ctx context.Context, have uint64, refusal tokenrefresh.Refusal) (tokenrefresh.Token, error) {
	token, err := k.Keeper.Renew(ctx, have, oauthgrant.Refusal(refusal))
	return tokenrefresh.Token(token), err
}

// Obtain implements [tokenrefresh.Keeper].
func (k keeperAdapter) Obtain(ctx context.Context, wanted []string, refusal tokenrefresh.Refusal, interactive bool) (tokenrefresh.Token, error) {
	token, err := k.Keeper.Obtain(ctx, wanted, oauthgrant.Refusal(refusal), interactive)
	return tokenrefresh.Token(token), err
}
