package grant

import (
	"context"
	"net/url"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

// AuthorizationRedirect sends a user to the consent page and receives the callback.
// Implementations must be safe for concurrent use.
type AuthorizationRedirect interface {
	// Begin starts one flow. It fails if the user cannot be reached.
	Begin(ctx context.Context, about Authorization) (Redirection, error)
}

// Authorization describes a request for a user's consent.
type Authorization struct {
	Scope messages.Scope
	// Server is the Spec's name of the server, and URL its canonical URL.
	Server, URL string
	// Issuer is the authorization server whose page is shown.
	Issuer string
	// RedirectURIs come from the Spec. If there are none, the implementation chooses.
	RedirectURIs []string
	// Until is the flow's deadline.
	Until time.Time
}

// Redirection is one consent flow. A multi-user implementation must deliver only callbacks
// from the browser or terminal that started it.
type Redirection interface {
	// RedirectURI returns the callback URL.
	RedirectURI() string
	// Visit shows the authorization URL to the user. The URL is confidential and must not be
	// logged or recorded.
	Visit(ctx context.Context, authorizationURL string) error
	// Callback waits for the next request to the redirect URI and returns its query. It is
	// called again if the state does not match.
	Callback(ctx context.Context) (url.Values, error)
	// Finish is called once with the flow's result, which is nil on success.
	Finish(outcome error)
}
