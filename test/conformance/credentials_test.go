package conformance_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// metadataDocument is the client ID that the Client ID Metadata Document scenarios expect. It is never
// fetched.
const metadataDocument = "https://conformance-test.local/client-metadata.json"

// The Spec's names for the suite's secrets.
const (
	clientSecret = "client_secret"
	privateKey   = "private_key"
	workloadJWT  = "workload_jwt"
	idToken      = "id_token"
)

// credentials is what the suite registered for its client, if anything.
type credentials struct {
	ClientID     string `json:"client_id"`
	ClientSecret string `json:"client_secret"`
	PrivateKey   string `json:"private_key_pem"`
	Issuer       string `json:"issuer"`
	WorkloadJWT  string `json:"valid_jwt"`
	IDToken      string `json:"idp_id_token"`
	IDPIssuer    string `json:"idp_issuer"`
	IDPClientID  string `json:"idp_client_id"`
}

func newCredentials(scenario string) (credentials, error) {
	var given credentials
	if scenario == "" {
		return given, nil
	}
	if err := json.Unmarshal([]byte(scenario), &given); err != nil {
		return given, fmt.Errorf("the suite's context cannot be read: %w", err)
	}
	return given, nil
}

// Resolve implements [secret.Resolver].
func (c credentials) Resolve(_ context.Context, _ messages.Scope, name string) (secret.Credential, error) {
	values := map[string]string{clientSecret: c.ClientSecret, privateKey: c.PrivateKey, workloadJWT: c.WorkloadJWT, idToken: c.IDToken}
	return secret.Credential{Value: secret.NewText(values[name]), Identity: name}, nil
}

// authorization returns the server's OAuth settings, or nil if the scenario does not use OAuth.
func (c credentials) authorization(ctx context.Context, scenario, server string) (*spec.OAuth, error) {
	if !isAuthorization(scenario) {
		return nil, nil //nolint:nilnil // nil means no OAuth
	}
	settings := &spec.OAuth{Grant: spec.GrantAuthorizationCode, CIMDURL: metadataDocument, DPoP: strings.HasPrefix(scenario, "auth/dpop")}
	if c.ClientID == "" {
		return settings, nil
	}
	settings.CIMDURL = ""
	settings.PreregisteredClientID = c.ClientID
	settings.Issuer = c.Issuer
	if strings.HasPrefix(scenario, "auth/client-credentials-") {
		settings.Grant = spec.GrantClientCredentials
	}
	if c.WorkloadJWT != "" {
		settings.Grant, settings.AssertionCredential = spec.GrantJWTBearer, workloadJWT
	}
	if c.IDToken != "" {
		settings.Grant = spec.GrantTokenExchange
		settings.IdentityProvider = &spec.IdentityProvider{Issuer: c.IDPIssuer, ClientID: c.IDPClientID, IDTokenCredential: idToken}
	}
	if c.ClientSecret != "" {
		settings.ClientSecretCredential = clientSecret
	}
	if c.PrivateKey != "" {
		name, method := privateKey, "private_key_jwt"
		settings.PrivateKeyCredential, settings.TokenEndpointAuthMethod = &name, &method
	}
	if settings.Issuer != "" {
		return settings, nil
	}
	// A preregistered client normally knows its issuer, but the suite omits it.
	issuer, err := issuerOf(ctx, server)
	settings.Issuer = issuer
	return settings, err
}

// issuerOf returns the authorization server in a server's resource metadata.
func issuerOf(ctx context.Context, server string) (string, error) {
	at, err := url.Parse(server)
	if err != nil {
		return "", err
	}
	at.Path = "/.well-known/oauth-protected-resource" + at.Path
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	var resource struct {
		AuthorizationServers []string `json:"authorization_servers"`
	}
	if err := json.NewDecoder(response.Body).Decode(&resource); err != nil {
		return "", err
	}
	if len(resource.AuthorizationServers) == 0 {
		return "", fmt.Errorf("%s names no authorization server", at)
	}
	return resource.AuthorizationServers[0], nil
}

// isAuthorization reports whether a scenario is about OAuth.
func isAuthorization(scenario string) bool { return strings.HasPrefix(scenario, "auth/") }
