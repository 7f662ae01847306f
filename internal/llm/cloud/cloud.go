// Package cloud authenticates model requests with a cloud identity, in a layer between the model clients and
// egress. It caches credentials, refreshes them and keeps them out of errors.
//
// The packages model/bedrock, model/vertex and model/azure each supply a [Platform]. Only they import the
// vendors' credential libraries.
package cloud

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/secret"
)

// Identity is a cloud identity for a model endpoint. It is opaque, because the root package exports it.
type Identity struct {
	platformFor func(Target) (Platform, error)
}

// NewIdentity returns an Identity that calls platformFor once for each endpoint.
func NewIdentity(platformFor func(Target) (Platform, error)) *Identity { return &Identity{platformFor} }

// Target describes a model endpoint.
type Target struct {
	BaseURL *url.URL
	// Messages is true if the endpoint uses Anthropic's Messages API.
	Messages bool
}

// Platform is one vendor's behaviour at one endpoint.
type Platform struct {
	// Vendor names the vendor in errors, and Advice tells the operator where credentials come from.
	Vendor, Advice string
	// Fetch obtains a new credential, bypassing any cache. It sends its requests with client. Its error is
	// shown to tenants only if it is a [failure.Failure].
	Fetch func(ctx context.Context, client *http.Client) (*Credential, error)
	// Rejected reports whether a response rejects the credential. If it is nil, only status 401 does.
	Rejected func(*http.Response) bool
	// AdaptRequest and AdaptResponse, if not nil, translate between the client's API and the vendor's variant
	// of it. AdaptRequest replaces GetBody and ContentLength to change the body.
	AdaptRequest  func(*http.Request) error
	AdaptResponse func(*http.Response)
}

// Credential is a token or a signing key.
type Credential struct {
	// Secrets lists the values to redact from errors. The first is the one that requests carry.
	Secrets []secret.Text
	// Expires is zero if the credential has no known expiry.
	Expires time.Time
	// Authorize adds the credential to a request. It reads the body only through GetBody.
	Authorize func(*http.Request) error
}

// Bearer returns a credential that sends an OAuth access token along with header, which may be nil.
func Bearer(token string, expires time.Time, header map[string]string) *Credential {
	return &Credential{
		Secrets: []secret.Text{secret.NewText(token)},
		Expires: expires,
		Authorize: func(request *http.Request) error {
			for name, value := range header {
				if request.Header.Get(name) == "" {
					request.Header.Set(name, value)
				}
			}
			request.Header.Set("Authorization", "Bearer "+token)
			return nil
		},
	}
}

// Attach changes an endpoint's options so that its requests use identity. It opens no connection. It fails
// with [failure.SpecInvalid] if the endpoint does not suit the identity.
func Attach(identity *Identity, options *endpoint.Options, messages bool, out *egress.Egress) error {
	base, err := url.Parse(options.BaseURL)
	switch {
	case err != nil:
		return Invalid("the model's base URL cannot be parsed")
	case identity.platformFor == nil:
		return Invalid("the cloud identity is empty; create it with package bedrock, vertex or azure")
	case options.Key != nil:
		return Invalid("a model endpoint cannot have both a key and a cloud identity")
	case base.Scheme != "https" && !isLoopback(base.Hostname()):
		return Invalid("a cloud identity requires an https base URL, except on loopback")
	}
	platform, err := identity.platformFor(Target{BaseURL: base, Messages: messages})
	if err != nil {
		return err
	}
	logger := cmp.Or(options.Logger, zap.NewNop())
	source := &source{platform: platform, out: out, logger: logger.With(zap.String("endpoint", base.Host))}
	credentials := newCache(source.fetch)
	// The client calls Key before each attempt, unless the tenant has its own key. It reports and retries
	// Key's errors, and redacts its result from errors within a stream.
	options.Key = func(ctx context.Context) (secret.Text, error) {
		credential, err := credentials.get(ctx)
		if err != nil {
			return secret.Text{}, err
		}
		return credential.Secrets[0], nil
	}
	options.Client = &http.Client{Transport: &transport{
		platform:    platform,
		credentials: credentials,
		keyHeader:   options.CredentialHeader,
		next:        options.Client.Transport,
	}}
	return nil
}

// Invalid returns an error in the operator's settings.
func Invalid(format string, args ...any) error {
	return failure.New(failure.KindSpecInvalid, fmt.Sprintf(format, args...), nil)
}

func isLoopback(host string) bool {
	address, _ := netip.ParseAddr(host) // a name yields the zero address
	return address.IsLoopback() || strings.EqualFold(host, "localhost")
}
