package targets

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// revisionHeader is the name of the entry, among the headers in a server's HTTP settings, that holds the MCP protocol
// revision which the Spec prefers. The settings are part of the pool key, so Specs that prefer different revisions get
// different connections.
//
// The entry is never sent as a configured header, because the session sets this header to the revision that it
// negotiated. It cannot clash with a user's header either, because a Spec may not use this name.
const revisionHeader = "Mcp-Protocol-Version"

// preferredRevision returns the revision that a target's Spec prefers, or "".
func preferredRevision(target *messages.Target) string {
	for _, header := range target.GetHttp().GetHeaders() {
		if header.GetName() == revisionHeader {
			return header.GetValue()
		}
	}
	return ""
}

// httpSettingsOf returns a server's custom HTTP settings: where its credential is sent, its extra headers, its client
// certificate, its preferred revision and its extensions. It returns nil if all have their defaults. Settings become
// part of the pool key, so returning nil keeps the pool key of an ordinary server unchanged, and its stored grants
// valid.
func httpSettingsOf(server spec.Server) *messages.HTTPSettings {
	header, scheme := server.CredentialPlacement()
	sendsBearer := header == "Authorization" && scheme == "Bearer"
	hasExtras := len(server.Headers) > 0 || server.ClientCertificate != "" || server.LegacyProtocol || server.Apps
	if sendsBearer && !hasExtras {
		return nil
	}
	settings := &messages.HTTPSettings{
		CredentialHeader:  header,
		CredentialScheme:  scheme,
		ClientCertificate: server.ClientCertificate,
		ClientKey:         server.ClientKey,
		Apps:              server.Apps,
	}
	for name, value := range server.Headers {
		settings.Headers = append(settings.Headers, &messages.HTTPHeader{
			Name:       http.CanonicalHeaderKey(name),
			Value:      value.Value,
			Credential: value.Credential,
		})
	}
	if server.LegacyProtocol {
		settings.Headers = append(settings.Headers, &messages.HTTPHeader{Name: revisionHeader, Value: initializeRevision})
	}
	slices.SortFunc(settings.GetHeaders(), func(a, b *messages.HTTPHeader) int { return strings.Compare(a.GetName(), b.GetName()) })
	return settings
}

// httpSecrets is a server's HTTP settings with their secrets resolved. The zero value means no settings.
type httpSecrets struct {
	settings *messages.HTTPSettings
	values   map[string]secret.Text
	// identity is a digest of the settings and of the identities of their secrets. It is appended to the credential
	// identity in the pool key, so that changing a header or rotating its secret leads to a new connection.
	identity string
}

// resolveHTTP reads the current value of every secret that a server's HTTP settings name, such as those of its headers
// and its client certificate. It returns the zero value if settings is nil.
func (a serverAccess) resolveHTTP(ctx context.Context, scope messages.Scope, settings *messages.HTTPSettings) (httpSecrets, error) {
	if settings == nil {
		return httpSecrets{}, nil
	}
	values := map[string]secret.Text{}
	hash := sha256.New()
	for _, name := range settings.Credentials() {
		credential, err := a.Resolve(ctx, scope, name)
		if err != nil {
			return httpSecrets{}, err
		}
		values[name] = credential.Value
		hash.Write(stable.Format("%q", credential.Identity))
	}
	return httpSecrets{settings, values, fmt.Sprintf("%s%x", settings.IdentityTag(), hash.Sum(nil)[:16])}, nil
}

func (s httpSecrets) headers() *mcpwire.Headers {
	headers := &mcpwire.Headers{TokenHeader: s.settings.GetCredentialHeader(), TokenScheme: s.settings.GetCredentialScheme()}
	for _, header := range s.settings.GetHeaders() {
		if header.GetName() == revisionHeader {
			continue
		}
		value, isSecret := s.values[header.GetCredential()]
		if !isSecret {
			value = secret.NewText(header.GetValue())
		}
		headers.Extra = append(headers.Extra, mcpwire.Header{Name: header.GetName(), Value: value, Literal: !isSecret})
	}
	return headers
}

// baseKey returns the pool key without the suffix that the HTTP settings add to its credential identity; see
// httpSecrets.identity. OAuth grants are stored under this key. So rotating a header's secret or a client certificate
// opens a new connection, but the user does not have to consent again.
func (k *keyDialer) baseKey(settings *messages.HTTPSettings) messages.PoolKey {
	if settings == nil {
		return k.key
	}
	identity, _, _ := strings.Cut(k.key.CredentialIdentity(), settings.IdentityTag())
	key, _ := messages.NewPoolKey(k.key.Scope(), k.key.URL(), k.key.Transport(), identity) // the parts come from a valid key
	return key
}

// currentHTTP reads the current secrets of a target's HTTP settings. It fails with [messages.ErrStaleKey] if one has
// changed since the pool key was computed, because the new value belongs to another connection.
func (k *keyDialer) currentHTTP(ctx context.Context, target *messages.Target) (httpSecrets, error) {
	access := serverAccess{k.Targets, policy.UseOfTarget(k.key, target)}
	return matchKey(ctx, k.Targets, k.key, func() (httpSecrets, error) {
		resolved, err := access.resolveHTTP(ctx, k.key.Scope(), target.GetHttp())
		if err == nil && !strings.HasSuffix(k.key.CredentialIdentity(), resolved.identity) {
			return httpSecrets{}, messages.ErrStaleKey
		}
		return resolved, err
	})
}

// credentials returns the function that a session calls before each request to get its token, together with the extra
// headers from the server's HTTP settings.
func (k *keyDialer) credentials(target *messages.Target) func(context.Context, string) (mcpwire.Token, error) {
	tokenOf := k.token(target)
	if target.GetHttp() == nil {
		return tokenOf
	}
	return func(ctx context.Context, credential string) (mcpwire.Token, error) {
		resolved, err := k.currentHTTP(ctx, target)
		if err != nil {
			return mcpwire.Token{}, err
		}
		token, err := tokenOf(ctx, credential)
		token.Headers = resolved.headers()
		return token, err
	}
}
