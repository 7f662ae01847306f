package oauthgrant

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/tokenstore"
)

// identity returns the client's identity at an authorization server. It prefers a client ID metadata document,
// then a preregistered client, then dynamic registration. MCP's "Client Registration Approaches" puts a preregistered
// client first, but that is valid at only one issuer, so here it is the fallback for an issuer without such documents.
func (k *Keeper) identity(ctx context.Context, server oauth.Server, redirectURIs, scopes []string) (client oauth.Identity, registered bool, err error) {
	clientSecret, key, err := credentials(ctx, k.Secrets, k.Key.Scope(), k.Config.GetClientSecretCredential(), k.Config.GetPrivateKeyCredential())
	if err != nil {
		return client, false, err
	}
	requested := k.Config.GetTokenEndpointAuthMethod()
	switch {
	case k.usesMetadataDocument(server):
		method, err := oauth.AuthMethod(requested, false, !key.IsZero(), server)
		return oauth.Identity{ID: k.Config.GetClientIdMetadataUrl(), Key: key, Method: method}, false, err
	case k.Config.GetClientId() != "":
		if server.Issuer != k.Config.GetIssuer() {
			return client, false, failure.New(failure.KindAuthorizationRequired, fmt.Sprintf(
				"the client for server %q is registered with %s, but the authorization server is %s",
				k.Server, k.masked(k.Config.GetIssuer()), k.masked(server.Issuer)), nil)
		}
		method, err := oauth.AuthMethod(requested, !clientSecret.IsZero(), !key.IsZero(), server)
		return oauth.Identity{ID: k.Config.GetClientId(), Secret: clientSecret, Key: key, Method: method}, false, err
	case k.Config.GetType() == jwtBearer:
		return oauth.Identity{Method: methodNone}, false, nil // the assertion identifies the workload
	case k.canRegister(server):
		registration := k.registration(redirectURIs)
		registration.Scopes = scopes
		client, err := k.Registrations.client(ctx, k.whileOwned(ctx, k.Registrations.store), k.oauthClient, k.Key.Scope().Tenant, server, registration, k.Admit)
		if errors.Is(err, tokenstore.ErrAway) {
			err = k.storeFailure(err)
		}
		return client, true, err
	default:
		return client, false, modeltext.Failure(failure.KindAuthorizationRequired, k.lacksClient(server), setClientAdvice, nil)
	}
}

func (k *Keeper) usesMetadataDocument(server oauth.Server) bool {
	return k.Config.GetClientIdMetadataUrl() != "" && server.ClientIDMetadataDocuments
}

func (k *Keeper) canRegister(server oauth.Server) bool {
	return k.Config.GetAllowRegistration() && !k.usesAssertion() && server.RegistrationEndpoint != ""
}

// checkLoginPossible fails if the Spec names no client and none can be registered. No user can log in then, so the error is
// not AuthorizationRequired, for which a Run would wait. As with unusable metadata, a Run continues without an optional
// server, and fails for a required one. If the server has demanded more scopes, the error names them.
func (k *Keeper) checkLoginPossible(server oauth.Server, refusal Refusal) error {
	if k.Config.GetClientId() != "" || k.usesMetadataDocument(server) || k.canRegister(server) {
		return nil
	}
	// If the operator has set both endpoints, discovery succeeds without the issuer's metadata, which may be unavailable only
	// briefly. The issuer may then offer a way to register after all.
	if k.Override.AuthorizationEndpoint != "" && k.Override.TokenEndpoint != "" {
		return nil
	}
	challenge := oauth.TokenChallenge(refusal.Challenge)
	isStepUp := refusal.Status == http.StatusForbidden || challenge.Error() == "insufficient_scope"
	if isStepUp && len(challenge.Scopes()) > 0 {
		what := fmt.Sprintf("additional scopes are required (%s), but %s", strings.Join(challenge.Scopes(), " "), k.lacksClient(server))
		return modeltext.Failure(failure.KindInsufficientScope, what, setClientAdvice, nil)
	}
	return modeltext.Failure(failure.KindMcpProtocolError, k.lacksClient(server), setClientAdvice, nil)
}

const setClientAdvice = "; set preregistered_client_id and issuer"

// lacksClient returns the error message for an authorization server at which the runtime has no client.
func (k *Keeper) lacksClient(server oauth.Server) string {
	return fmt.Sprintf("server %q has no client at %s, which offers no registration method that the Spec allows", k.Server, k.masked(server.Issuer))
}

func (k *Keeper) registration(redirectURIs []string) oauth.Registration {
	requested := oauth.Registration{
		Name:            k.Config.GetClientName(),
		ApplicationType: k.Config.GetApplicationType(),
		GrantTypes:      []string{clientCredentials},
		AuthMethod:      k.Config.GetTokenEndpointAuthMethod(),
	}
	if k.interactive() {
		requested.RedirectURIs = redirectURIs
		requested.GrantTypes = []string{authorizationCode, "refresh_token"}
	}
	return requested
}
