package policy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// ErrServerClosed is wrapped by the error for a server of which the tenant permits no tool.
// A Run treats such a server as one without tools. Every other denial fails the Run.
var ErrServerClosed = errors.New("the tenant's policy closes the server")

// ErrAliasReserved is wrapped by the error for an alias that is reserved for another URL.
var ErrAliasReserved = errors.New("the alias is reserved for another URL")

// Use describes one use of an MCP server.
type Use struct {
	Tenant string
	// Server is the server's alias in the Spec. For a use without a Spec, such as a probe of a URL, it is ""
	// or a label that is not a valid alias, and the use is checked by its URL alone.
	Server string
	// URL is the server's canonical URL, or its launcher's address.
	URL string
	// Credential names the server's credential; "" means none.
	Credential string
	// Secrets names all other secrets: those of headers, the client certificate and OAuth.
	// Empty names are ignored.
	Secrets []string
	// ProviderSecrets names the Secrets that are also sent to the identity provider at
	// ProviderURL.
	ProviderSecrets [2]string
	ProviderURL     string

	// isHostServer is set by [Planes.Admit] if the server runs in this process.
	isHostServer bool
}

// UseOfServer returns a tenant's use of a server in a Spec. It fails if the URL is invalid.
func UseOfServer(tenant string, server spec.Server) (Use, error) {
	url, err := messages.CanonicalAddress(server.Address())
	use := Use{Tenant: tenant, Server: server.Name, URL: url, Credential: server.Credential}
	if server.ClientCertificate != "" {
		use.Secrets = []string{server.ClientCertificate, server.ClientKey}
	}
	for _, header := range server.Headers {
		use.Secrets = append(use.Secrets, header.Credential)
	}
	slices.Sort(use.Secrets) // for a stable error message
	if oauth := server.OAuth; oauth != nil {
		use.Secrets = append(use.Secrets, oauth.Credentials()...)
		if provider := oauth.IdentityProvider; provider != nil {
			use.ProviderURL = provider.Issuer
			use.ProviderSecrets = [2]string{provider.IDTokenCredential, provider.ClientSecretCredential}
		}
	}
	return use, err
}

// UseOfTarget returns the use that a message makes of the connection with the given key.
func UseOfTarget(key messages.PoolKey, target *messages.Target) Use {
	use := Use{
		Tenant:     key.Scope().Tenant,
		Server:     target.GetServer(),
		URL:        key.URL(),
		Credential: target.GetCredential(),
		Secrets:    target.GetHttp().Credentials(),
	}
	if grant := target.GetGrant(); grant != nil {
		use.Secrets = append(use.Secrets, grant.Credentials()...)
		use.ProviderURL = grant.GetIdpIssuer()
		use.ProviderSecrets = [2]string{grant.GetIdTokenCredential(), grant.GetIdpClientSecretCredential()}
	}
	return use
}

// Check returns [failure.AccessDenied] if the tenant forbids a use. No request may then be
// sent to the server or to its authorization server. Errors omit URLs, whose query may be
// confidential.
func (p *Policy) Check(use Use) error {
	r := p.rulesOf(use.Tenant)
	if err := r.checkTenant(use.Tenant); err != nil {
		return err
	}
	if url, reserved := r.servers[use.Server]; reserved && url != use.URL {
		return denied(ErrAliasReserved, "the tenant reserves the server alias %q for another URL", use.Server)
	}
	if !r.opensAlias(use.Server) && (spec.AliasFault(use.Server) == "" || !r.opensURL(use.URL)) {
		return deniedBySetting(ErrServerClosed, fmt.Sprintf("server %q is closed for tenant %q", use.Server, use.Tenant),
			": the tenant's allow setting permits none of its tools")
	}
	if err := r.checkLauncher(use); err != nil {
		return err
	}
	err := r.checkSecret(use, use.Credential, use.URL, "server")
	for _, name := range use.Secrets {
		err = cmp.Or(err, r.checkSecret(use, name, use.URL, "server"))
	}
	if use.ProviderURL != "" {
		url, _ := messages.CanonicalURL(use.ProviderURL) // an invalid URL matches no binding
		for _, name := range use.ProviderSecrets {
			err = cmp.Or(err, r.checkSecret(use, name, url, "identity provider"))
		}
	}
	return err
}

// checkSecret checks that a secret may be used for the recipient at a canonical URL.
func (r *rules) checkSecret(use Use, name, url, recipient string) error {
	if name == "" {
		return nil
	}
	if r.modelSecrets[name] {
		return denied(nil, "credential %s cannot be used for server %q: it is a model key of tenant %q", secretname.Quote(name), use.Server, use.Tenant)
	}
	if signsWebhooks(r.webhooks, name) {
		return denied(nil, "credential %s cannot be used for server %q: it signs the webhooks of tenant %q", secretname.Quote(name), use.Server, use.Tenant)
	}
	if urls, bound := r.binding(name); bound && !hasSorted(urls, url) {
		return deniedBySetting(nil, fmt.Sprintf("credential %s cannot be used for server %q", secretname.Quote(name), use.Server),
			fmt.Sprintf(": the credentials setting of tenant %q does not list the %s's URL for it", use.Tenant, recipient))
	}
	return nil
}

func (r *rules) opensAlias(alias string) bool {
	_, open := r.tools[alias]
	return open || r.tools == nil
}

// opensURL reports whether the tenant may send requests to a URL, for a use that has no alias. If the URL is
// reserved for some aliases, one of them must permit tools. Otherwise it is enough that any unreserved alias
// permits tools, because a Spec could use that alias for the URL.
func (r *rules) opensURL(url string) bool {
	reserved := false
	for alias, at := range r.servers {
		if at == url && r.opensAlias(alias) {
			return true
		}
		reserved = reserved || Endpoint(at) == Endpoint(url)
	}
	for alias := range r.tools {
		if r.servers[alias] == "" {
			return !reserved
		}
	}
	return false
}

// binding returns the URLs that a credential is limited to, and whether it is limited.
func (r *rules) binding(name string) (urls []string, bound bool) {
	if urls, bound = r.bindings[name]; !bound {
		urls, bound = r.bindings[Unlisted]
	}
	return urls, bound
}

// CheckSpec returns [failure.AccessDenied] if a tenant may not use the named Spec.
func (p *Policy) CheckSpec(tenant, name string) error {
	if !p.rulesOf(tenant).specs.Permits(name) {
		what := fmt.Sprintf("tenant %q may not use the Spec %q", tenant, name)
		var cause error
		if p.hasNeverListed(tenant, name) {
			cause = gate.ErrSpecNeverListed
		}
		return cmp.Or(p.CheckTenant(tenant), deniedBySetting(cause, what, ": the tenant's specs setting does not list it"))
	}
	return nil
}

// CheckModel returns [failure.AccessDenied] if a tenant may not use a model endpoint, where
// "" is the default one. Otherwise it returns the name of the tenant's own key, or "".
func (p *Policy) CheckModel(tenant, endpoint string) (credential string, err error) {
	r := p.rulesOf(tenant)
	endpoint = cmp.Or(endpoint, DefaultModel)
	if !r.models.Permits(endpoint) {
		what := fmt.Sprintf("tenant %q may not use the model endpoint %q", tenant, endpoint)
		return "", cmp.Or(r.checkTenant(tenant), deniedBySetting(nil, what, ": the tenant's models setting does not list it"))
	}
	return r.modelCredentials[endpoint], nil
}

func denied(cause error, format string, args ...any) error {
	return failure.New(failure.KindAccessDenied, fmt.Sprintf(format, args...), cause)
}

// deniedBySetting returns the denial what+advice, where advice names the setting that caused it. A model reads only what.
func deniedBySetting(cause error, what, advice string) error {
	return modeltext.Failure(failure.KindAccessDenied, what, advice, cause)
}
